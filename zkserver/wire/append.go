package wire

import (
	"encoding/binary"
	"slices"
)

// AppendInt32 appends v as 4 bytes.
func AppendInt32(b []byte, v int32) []byte { return binary.BigEndian.AppendUint32(b, uint32(v)) }

// AppendInt64 appends v as 8 bytes.
func AppendInt64(b []byte, v int64) []byte { return binary.BigEndian.AppendUint64(b, uint64(v)) }

// AppendBool appends v as 1 byte.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// AppendBytes appends v and its length. A nil v is written as null (-1), which
// is not the same as empty: a znode created with null data reads back as null.
func AppendBytes(b, v []byte) []byte {
	if v == nil {
		return AppendInt32(b, -1)
	}
	return append(AppendInt32(b, int32(len(v))), v...)
}

// AppendString appends v and its length. It never writes null: some clients
// cannot read a null string.
func AppendString(b []byte, v string) []byte {
	return append(AppendInt32(b, int32(len(v))), v...)
}

// AppendStrings appends the count of v and each string. It never writes null:
// some clients cannot read a null vector.
func AppendStrings(b []byte, v []string) []byte {
	size := 4
	for _, s := range v {
		size += 4 + len(s)
	}
	b = AppendInt32(slices.Grow(b, size), int32(len(v)))
	for _, s := range v {
		b = AppendString(b, s)
	}
	return b
}
