package wire

import (
	"encoding/binary"
	"errors"
	"slices"
)

// A Record is a message body that can be encoded and decoded. A pointer to any record type in this
// package implements it.
type Record interface {
	// Decode fills the record from d. If d.Err is not nil afterwards, the record is invalid. The
	// record's byte slices alias d's input, and its strings are copies.
	Decode(d *Decoder)

	// Append writes the record to the end of b and returns the longer slice.
	Append(b []byte) []byte
}

// Decode fills r from the front of b and returns the first error. Trailing bytes are ignored, as in
// Apache ZooKeeper.
func Decode(b []byte, r Record) error {
	d := NewDecoder(b)
	r.Decode(&d)
	return d.Err()
}

// Empty is the record for messages without a body, such as the "ping", "closeSession" and "whoAmI"
// requests, and the replies to "delete" and "check".
type Empty struct{}

func (*Empty) Decode(*Decoder) {}

func (*Empty) Append(b []byte) []byte { return b }

// These errors report why a record cannot be decoded. A server replies to all of them with
// [MarshallingError] and keeps the connection open. If the record is an [AuthRequest] or a
// [ConnectRequest], however, Apache ZooKeeper closes the connection.
var (
	ErrShort   = errors.New("wire: record is cut short")
	ErrLength  = errors.New("wire: impossible length")
	ErrNull    = errors.New("wire: null where a value is needed")
	ErrMultiOp = errors.New("wire: op cannot be part of a multi")
)

// A Decoder reads record fields from the front of a byte slice.
//
// Errors are sticky: after the first error, every call returns the zero value, and [Decoder.Err]
// returns that error. A caller can therefore decode all fields of a record and check for an error
// once, at the end.
type Decoder struct {
	rest []byte
	err  error
}

// NewDecoder returns a Decoder that reads b. Slices returned by [Decoder.Bytes] alias b.
func NewDecoder(b []byte) Decoder { return Decoder{rest: b} }

// Err returns the first decoding error, or nil.
func (d *Decoder) Err() error { return d.err }

// Len returns the number of unread bytes. Trailing bytes after a record are not an error, as in
// Apache ZooKeeper.
func (d *Decoder) Len() int { return len(d.rest) }

// Rest returns the unread bytes. The result aliases the input.
func (d *Decoder) Rest() []byte { return d.rest }

// Int32 reads 4 bytes.
func (d *Decoder) Int32() int32 {
	if len(d.rest) < 4 {
		d.fail(ErrShort)
		return 0
	}
	v := int32(binary.BigEndian.Uint32(d.rest))
	d.rest = d.rest[4:]
	return v
}

// Int64 reads 8 bytes.
func (d *Decoder) Int64() int64 {
	if len(d.rest) < 8 {
		d.fail(ErrShort)
		return 0
	}
	v := int64(binary.BigEndian.Uint64(d.rest))
	d.rest = d.rest[8:]
	return v
}

// Bool reads 1 byte. As in Java, any nonzero value is true.
func (d *Decoder) Bool() bool {
	if len(d.rest) < 1 {
		d.fail(ErrShort)
		return false
	}
	v := d.rest[0] != 0
	d.rest = d.rest[1:]
	return v
}

// Bytes reads a buffer. It returns nil for a null buffer or on an error. The result aliases the
// input, but its capacity is limited so that append cannot overwrite the following bytes.
func (d *Decoder) Bytes() []byte {
	n := int(d.Int32())
	switch {
	case d.err != nil || n == -1:
		return nil
	case n < 0:
		d.fail(ErrLength)
		return nil
	case n > len(d.rest):
		d.fail(ErrShort)
		return nil
	}
	v := d.rest[:n:n]
	d.rest = d.rest[n:]
	return v
}

// String reads a string. A null string decodes as "".
func (d *Decoder) String() string { return string(d.Bytes()) }

// internedString is like [Decoder.String], but does not allocate if the decoded string equals the
// given common value.
func (d *Decoder) internedString(usual string) string {
	if b := d.Bytes(); string(b) != usual {
		return string(b)
	}
	return usual
}

// Path reads a path, which is a string that must not be null. ZooKeeper accepts "" for the root in
// some requests, but rejects null with [MarshallingError].
func (d *Decoder) Path() string {
	b := d.Bytes()
	if b == nil {
		d.fail(ErrNull) // has no effect if d.Bytes has already failed
	}
	return string(b)
}

// Strings reads a vector of strings. It returns nil for a null vector or on an error.
func (d *Decoder) Strings() []string {
	n := d.count(4)
	if n < 0 {
		return nil
	}
	v := make([]string, n)
	for i := range v {
		v[i] = d.String()
	}
	if d.err != nil {
		return nil
	}
	return v
}

// count reads the length of a vector. The size parameter is the minimum encoded size of one
// element. It returns -1 for a null vector or on an error. As in Apache ZooKeeper, other negative
// lengths mean an empty vector. A length that cannot fit in the remaining input is an error, so
// that callers never allocate memory for a bogus length.
func (d *Decoder) count(size int) int {
	n := int(d.Int32())
	switch {
	case d.err != nil || n == -1:
		return -1
	case n < 0:
		return 0
	case n > len(d.rest)/size:
		d.fail(ErrShort)
		return -1
	}
	return n
}

// fail records err if it is the first error. It discards the remaining input, so that later reads
// also fail.
func (d *Decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
	d.rest = nil
}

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
