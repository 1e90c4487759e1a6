package wire_test

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/mwqueue/mw/zkserver/wire"
)

// TestDecoderErrorIsSticky checks that nothing is read after an error, even if bytes remain.
func TestDecoderErrorIsSticky(t *testing.T) {
	d := wire.NewDecoder([]byte{0, 0, 0, 9, 1, 2, 3, 4, 5, 6, 7, 8})
	if got := d.Bytes(); got != nil {
		t.Errorf("Bytes = %x, want nil", got)
	}
	if !errors.Is(d.Err(), wire.ErrShort) {
		t.Errorf("Err = %v, want %v", d.Err(), wire.ErrShort)
	}
	if d.Int32() != 0 || d.Int64() != 0 || d.Bool() || d.String() != "" || d.Path() != "" || d.Strings() != nil {
		t.Error("a read succeeded after an error")
	}
	if !errors.Is(d.Err(), wire.ErrShort) {
		t.Errorf("Err after more calls = %v, want the first", d.Err())
	}
}

func TestLengths(t *testing.T) {
	bytesOf := func(d *wire.Decoder) any { return d.Bytes() }
	stringsOf := func(d *wire.Decoder) any { return d.Strings() }
	pathOf := func(d *wire.Decoder) any { return d.Path() }
	tests := []struct {
		name string
		in   string
		read func(*wire.Decoder) any
		want error
	}{
		{"null buffer", "\xff\xff\xff\xff", bytesOf, nil},
		{"empty buffer", "\x00\x00\x00\x00", bytesOf, nil},
		{"negative buffer", "\xff\xff\xff\xfe", bytesOf, wire.ErrLength},
		{"least negative buffer", "\x80\x00\x00\x00", bytesOf, wire.ErrLength},
		{"buffer longer than the input", "\x00\x00\x00\x02a", bytesOf, wire.ErrShort},
		{"null path", "\xff\xff\xff\xff", pathOf, wire.ErrNull},
		{"empty path", "\x00\x00\x00\x00", pathOf, nil},
		{"null vector", "\xff\xff\xff\xff", stringsOf, nil},
		{"negative vector", "\xff\xff\xff\xfe", stringsOf, nil},
		{"vector longer than the input", "\x00\x00\x00\x02\x00\x00\x00\x00", stringsOf, wire.ErrShort},
		{"longest vector", "\x7f\xff\xff\xff\x00\x00\x00\x00", stringsOf, wire.ErrShort},
		{"vector with a cut string", "\x00\x00\x00\x01\x00\x00\x00\x01", stringsOf, wire.ErrShort},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			d := wire.NewDecoder([]byte(tt.in))
			got := tt.read(&d)
			if !errors.Is(d.Err(), tt.want) {
				t.Errorf("got %v, error %v; want error %v", got, d.Err(), tt.want)
			}
		})
	}
}

// TestNullDataIsNotEmptyData checks that null and empty data stay distinct in a round trip.
func TestNullDataIsNotEmptyData(t *testing.T) {
	for _, data := range [][]byte{nil, {}} {
		var got wire.SetDataRequest
		if err := wire.Decode((&wire.SetDataRequest{Path: "/a", Data: data}).Append(nil), &got); err != nil {
			t.Fatal(err)
		}
		if (got.Data == nil) != (data == nil) {
			t.Errorf("data %#v came back as %#v", data, got.Data)
		}
	}
}

// TestOnlyBuffersAreEncodedAsNull protects go-zookeeper, which cannot read a null string or vector.
func TestOnlyBuffersAreEncodedAsNull(t *testing.T) {
	null := wire.AppendInt32(nil, -1)
	for name, r := range records() {
		switch r.(type) {
		case *wire.MultiRequest, *wire.MultiResponse:
			continue // the terminating header contains two unrelated -1 values
		}
		b := r.Append(nil)
		got := 0
		for bytes.Contains(b, null) {
			b = bytes.Replace(b, null, nil, 1)
			got++
		}
		want := map[string]int{ // number of buffer fields
			"*wire.ConnectRequest": 1, "*wire.ConnectResponse": 1, "*wire.CreateRequest": 1, "*wire.CreateTTLRequest": 1,
			"*wire.SetDataRequest": 1, "*wire.GetDataResponse": 1, "*wire.AuthRequest": 1, "*wire.SASLRequest": 1,
			"*wire.SASLResponse": 1, "*wire.ReconfigRequest": 3,
		}[name]
		if got != want {
			t.Errorf("the zero %s has %d nulls, want %d", name, got, want)
		}
	}
}

// TestBytesCannotGrowIntoTheInput checks that appending to a decoded buffer does not overwrite the
// following input.
func TestBytesCannotGrowIntoTheInput(t *testing.T) {
	in := []byte{0, 0, 0, 1, 'a', 0, 0, 0, 1, 'b'}
	d := wire.NewDecoder(in)
	first := d.Bytes()
	_ = append(first, 0xee)
	if got := d.Bytes(); string(got) != "b" {
		t.Errorf("second buffer = %q, want b", got)
	}
	if &first[0] != &in[4] {
		t.Error("Bytes copied")
	}
}

// TestDecodeAllocationIsBounded decodes inputs with huge declared lengths, and inputs with as many
// elements as their size allows.
func TestDecodeAllocationIsBounded(t *testing.T) {
	const size = 1 << 20
	claim := slices.Concat([]byte{0x7f, 0xff, 0xff, 0xff}, make([]byte, size))
	many := func(head []byte, element string) []byte {
		return append(slices.Clone(head), bytes.Repeat([]byte(element), size/len(element))...)
	}
	inputs := map[string][]byte{
		"claims":  claim,
		"strings": many(wire.AppendInt32(make([]byte, 8), size/4), "\x00\x00\x00\x00"),
		"acls":    many(wire.AppendInt32(make([]byte, 8), size/12), "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"),
		"ids":     many(wire.AppendInt32(nil, size/8), "\x00\x00\x00\x00\x00\x00\x00\x00"),
		"reads":   many(nil, "\x00\x00\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"),
		"deletes": many(nil, "\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"),
		"results": many(nil, "\x00\x00\x00\x02\x00\x00\x00\x00\x00"),
	}
	for input, b := range inputs {
		for name, r := range records() {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_ = wire.Decode(b, r)
			runtime.ReadMemStats(&after)
			if used := after.TotalAlloc - before.TotalAlloc; used > 16*size {
				t.Errorf("%s from 1 MiB of %s allocated %d MiB", name, input, used>>20)
			}
		}
	}
}

// TestCodecDoesNotAllocate checks that only the strings of a decoded record are allocated.
func TestCodecDoesNotAllocate(t *testing.T) {
	in := (&wire.SetDataRequest{Path: "/app/one", Data: make([]byte, 1000), Version: 3}).Append(nil)
	if got := testing.AllocsPerRun(100, func() {
		d := wire.NewDecoder(in)
		var r wire.SetDataRequest
		r.Decode(&d)
		if d.Err() != nil {
			t.Fatal(d.Err())
		}
	}); got > 1 {
		t.Errorf("decode of setData: %v allocations, want 1, the path", got)
	}

	out := make([]byte, 0, 4096)
	if got := testing.AllocsPerRun(100, func() {
		b, start := wire.BeginFrame(out)
		b = (&wire.ReplyHeader{Xid: 1}).Append(b)
		b = (&wire.GetDataResponse{Data: in}).Append(b)
		_ = wire.EndFrame(b, start)
	}); got != 0 {
		t.Errorf("encode of a getData reply: %v allocations, want 0", got)
	}
}

// Observed on Apache ZooKeeper 3.8.0: setWatches with a null vector is rejected, but a count of -2
// is treated as an empty vector.
func TestANegativeCountOtherThanNullIsEmpty(t *testing.T) {
	for count, want := range map[int32][]string{-1: nil, -2: {}, -1 << 31: {}} {
		d := wire.NewDecoder(wire.AppendInt32(nil, count))
		got := d.Strings()
		if d.Err() != nil || len(got) != 0 || (got == nil) != (want == nil) {
			t.Errorf("count %d: %#v, %v, want %#v", count, got, d.Err(), want)
		}
	}
}

// records returns one empty record of every type, by its name.
func records() map[string]wire.Record {
	all := map[string]wire.Record{}
	add := func(rs ...wire.Record) {
		for _, r := range rs {
			if r != nil {
				all[fmt.Sprintf("%T", r)] = r
			}
		}
	}
	for op := wire.Op(-20); op < 200; op++ {
		add(wire.NewRequest(op), wire.NewReply(op))
	}
	add(wire.NewRequest(wire.OpGetNewChildren), wire.NewReply(wire.OpGetNewChildren))
	add(new(wire.ConnectRequest), new(wire.ConnectResponse), new(wire.RequestHeader), new(wire.ReplyHeader),
		new(wire.MultiHeader), new(wire.WatcherEvent), new(wire.Stat), new(wire.ACL), new(wire.ID))
	return all
}

// TestRecordsRoundTrip encodes and decodes random records.
func TestRecordsRoundTrip(t *testing.T) {
	for name, r := range records() {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(t *rapid.T) {
				want := fresh(r)
				fill(t, reflect.ValueOf(want).Elem())
				b := want.Append(nil)
				got := fresh(r)
				d := wire.NewDecoder(b)
				got.Decode(&d)
				if d.Err() != nil || d.Len() != 0 {
					t.Fatalf("decode %x: %v, %d bytes left", b, d.Err(), d.Len())
				}
				if diff := cmp.Diff(want, got); diff != "" {
					t.Fatalf("want -, got +\n%s", diff)
				}
			})
		})
	}
}

// TestAppendPreservesPrefix appends to slices with and without spare capacity.
func TestAppendPreservesPrefix(t *testing.T) {
	for name, r := range records() {
		want := "head" + string(r.Append(nil))
		if got := string(r.Append([]byte("head"))); got != want {
			t.Errorf("%s appended to head: %q, want %q", name, got, want)
		}
		if got := string(r.Append(append(make([]byte, 0, 4096), "head"...))); got != want {
			t.Errorf("%s appended with room: %q, want %q", name, got, want)
		}
	}
}

// TestTruncatedRecordsFailToDecode checks that truncated random records fail to decode. Removing
// only a record's optional trailing byte does not count as truncation.
func TestTruncatedRecordsFailToDecode(t *testing.T) {
	for name, r := range records() {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(t *rapid.T) {
				r := fresh(r)
				fill(t, reflect.ValueOf(r).Elem())
				b := r.Append(nil)
				if c, ok := r.(*wire.ConnectRequest); ok && c.HasReadOnly {
					b = b[:len(b)-1]
				}
				if c, ok := r.(*wire.ConnectResponse); ok && c.HasReadOnly {
					b = b[:len(b)-1]
				}
				if len(b) == 0 {
					return
				}
				n := rapid.IntRange(0, len(b)-1).Draw(t, "n")
				if err := wire.Decode(b[:n], fresh(r)); err == nil {
					t.Fatalf("%d of %d bytes decode: %x", n, len(b), b[:n])
				}
			})
		})
	}
}

func fresh(r wire.Record) wire.Record {
	return reflect.New(reflect.TypeOf(r).Elem()).Interface().(wire.Record)
}

// fill sets v to a random value that survives a round trip: vectors are not nil, and dependent
// fields are consistent.
func fill(t *rapid.T, v reflect.Value) {
	switch p := v.Addr().Interface().(type) {
	case *wire.MultiRequest:
		p.Ops = rapid.SliceOfN(rapid.Custom(multiOp), 1, 5).Draw(t, "ops")
		return
	case *wire.MultiResponse:
		p.Results = rapid.SliceOfN(rapid.Custom(multiResult), 1, 5).Draw(t, "results")
		return
	case *[]byte:
		*p = rapid.OneOf(rapid.Just[[]byte](nil), rapid.SliceOf(rapid.Byte())).Draw(t, "bytes")
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			fill(t, v.Field(i))
		}
		if has := v.FieldByName("HasReadOnly"); has.IsValid() && !has.Bool() {
			v.FieldByName("ReadOnly").SetBool(false)
		}
	case reflect.Slice:
		n := rapid.IntRange(0, 4).Draw(t, "count")
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fill(t, v.Index(i))
		}
	case reflect.String:
		v.SetString(rapid.String().Draw(t, "string"))
	case reflect.Int32:
		v.SetInt(int64(rapid.Int32().Draw(t, "int32")))
	case reflect.Int64:
		v.SetInt(rapid.Int64().Draw(t, "int64"))
	case reflect.Bool:
		v.SetBool(rapid.Bool().Draw(t, "bool"))
	default:
		t.Fatalf("no values for %v", v.Type())
	}
}

func multiOp(t *rapid.T) wire.MultiOp {
	op := rapid.SampledFrom([]wire.Op{wire.OpCreate, wire.OpCreate2, wire.OpCreateContainer, wire.OpCreateTTL,
		wire.OpDelete, wire.OpSetData, wire.OpCheck, wire.OpGetData, wire.OpGetChildren}).Draw(t, "op")
	r := wire.NewRequest(op)
	fill(t, reflect.ValueOf(r).Elem())
	return wire.MultiOp{Op: op, Request: r}
}

func multiResult(t *rapid.T) wire.MultiResult {
	op := rapid.SampledFrom([]wire.Op{wire.OpCreate, wire.OpCreate2, wire.OpDelete, wire.OpSetData, wire.OpCheck,
		wire.OpGetData, wire.OpGetChildren, wire.OpError}).Draw(t, "op")
	r := wire.NewReply(op)
	fill(t, reflect.ValueOf(r).Elem())
	return wire.MultiResult{Op: op, Reply: r}
}
