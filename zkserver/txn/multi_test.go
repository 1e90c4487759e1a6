package txn

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// FuzzMulti: a multi that is decoded op by op is judged as one that is decoded whole. All members must
// answer alike, whatever their version.
func FuzzMulti(f *testing.F) {
	check := wire.MultiOp{Op: wire.OpCheck, Request: &wire.CheckRequest{Path: "/a"}}
	read := wire.MultiOp{Op: wire.OpGetData, Request: &wire.PathWatchRequest{Path: "/a"}}
	for _, ops := range [][]wire.MultiOp{
		nil,
		{
			{Op: wire.OpCreate, Request: &wire.CreateRequest{Path: "/a", ACL: named("b")}},
			{Op: wire.OpCreateTTL, Request: &wire.CreateTTLRequest{Path: "/a", Flags: wire.FlagPersistentSequentialTTL, TTL: 1}},
			{Op: wire.OpSetData, Request: &wire.SetDataRequest{Path: "/a", Data: []byte("x")}},
			{Op: wire.OpDelete, Request: &wire.DeleteRequest{Path: "/a"}},
		},
		{check, read, check},
		slices.Repeat([]wire.MultiOp{check}, maxMultiOps),
		append(slices.Repeat([]wire.MultiOp{check}, maxMultiOps+1), read),
	} {
		body := (&wire.MultiRequest{Ops: ops}).Append(nil)
		f.Add(body)
		f.Add(body[:len(body)-1])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var whole wire.MultiRequest
		d, want := wire.NewDecoder(body), wire.OK
		switch whole.Decode(&d); {
		case d.Err() == nil && len(whole.Ops) > maxMultiOps:
			want = wire.BadArguments
		case d.Err() != nil || !whole.Fits(wire.OpMulti):
			want = wire.MarshallingError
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
