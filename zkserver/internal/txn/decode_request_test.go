package txn

import (
	"bytes"
	"slices"
	"testing"

	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

func TestPathOfSingleWrite(t *testing.T) {
	set := requestFrame(wire.OpSetData, &wire.SetDataRequest{Path: "/set"})
	tests := []struct {
		name  string
		frame []byte
		want  string
	}{
		{name: "create", frame: requestFrame(wire.OpCreate, &wire.CreateRequest{Path: "/new"}), want: "/new"},
		{name: "create2", frame: requestFrame(wire.OpCreate2, &wire.CreateRequest{Path: "/new"}), want: "/new"},
		{name: "delete", frame: requestFrame(wire.OpDelete, &wire.DeleteRequest{Path: "/old"}), want: "/old"},
		{name: "set", frame: set, want: "/set"},
		{name: "truncated path", frame: set[:requestHeader+6]},
		{name: "another request", frame: requestFrame(wire.OpSync, &wire.PathRequest{Path: "/"})},
		{name: "no frame"},
	}
	for _, tt := range tests {
		if got := Path(tt.frame); string(got) != tt.want {
			t.Errorf("%s: Path = %q, want %q", tt.name, got, tt.want)
		}
	}
}

func FuzzPath(f *testing.F) {
	f.Add(requestFrame(wire.OpSetData, &wire.SetDataRequest{Path: "/a"}))
	f.Fuzz(func(t *testing.T, frame []byte) {
		if path := Path(frame); path != nil && !bytes.HasPrefix(frame[requestHeader+4:], path) {
			t.Errorf("Path of %q = %q", frame, path)
		}
	})
}

// FuzzMulti checks that decoding a multi one operation at a time gives the same result code as
// decoding it whole. Members of every version must return the same code.
func FuzzMulti(f *testing.F) {
	check := wire.MultiOp{Op: wire.OpCheck, Request: &wire.CheckRequest{Path: "/a"}}
	read := wire.MultiOp{Op: wire.OpGetData, Request: &wire.PathWatchRequest{Path: "/a"}}
	for _, ops := range [][]wire.MultiOp{
		nil,
		{
			{Op: wire.OpCreate, Request: &wire.CreateRequest{Path: "/a", ACL: x509ACL("b")}},
			{Op: wire.OpCreateTTL, Request: &wire.CreateTTLRequest{Path: "/a", Flags: wire.FlagPersistentSequentialTTL, TTL: 1}},
			{Op: wire.OpSetData, Request: &wire.SetDataRequest{Path: "/a", Data: []byte("x")}},
			{Op: wire.OpDelete, Request: &wire.DeleteRequest{Path: "/a"}},
		},
		{check, read, check},
		slices.Repeat([]wire.MultiOp{check}, MaxMultiOps),
		append(slices.Repeat([]wire.MultiOp{check}, MaxMultiOps+1), read),
	} {
		body := (&wire.MultiRequest{Ops: ops}).Append(nil)
		f.Add(body)
		f.Add(body[:len(body)-1])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var whole wire.MultiRequest
		d, want := wire.NewDecoder(body), wire.OK
		switch whole.Decode(&d); {
		case d.Err() == nil && len(whole.Ops) > MaxMultiOps:
			want = wire.BadArguments
		case d.Err() != nil || !whole.Fits(wire.OpMulti):
			want = wire.MarshallingError
		}
		if got := MultiExceeds(body, 3); d.Err() == nil && got != (len(whole.Ops) > 3) {
			t.Errorf("%d operations exceed 3 = %v", len(whole.Ops), got)
		}
		d = wire.NewDecoder(body)
		got, code := Decode(wire.OpMulti, &d, 0)
		if code != want {
			t.Fatalf("code %v, want %v", code, want)
		}
		if all, _ := got.Op.(tree.Multi); code == wire.OK && len(all.Ops) != len(whole.Ops) {
			t.Errorf("%d operations, want %d", len(all.Ops), len(whole.Ops))
		}
	})
}
