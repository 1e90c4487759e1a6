package client

import (
	"fmt"
	"slices"
	"testing"

	"github.com/mwqueue/mw/zkserver/wire"
)

func TestWatchTriggering(t *testing.T) {
	tests := []struct {
		name  string
		asked watchChange
		code  wire.Code
		event wire.EventType
		path  string
		want  [2]bool // for each of the two events, whether it matches a watch
	}{
		{"exists on a missing znode", watchChange{op: wire.OpExists, path: "/a"}, wire.NoNode, wire.EventCreated, "/a", [2]bool{true, false}},
		{"get on a missing znode sets no watch", watchChange{op: wire.OpGetData, path: "/a"}, wire.NoNode, wire.EventCreated, "/a", [2]bool{}},
		{"child watch fires on deletion", watchChange{op: wire.OpGetChildren2, path: "/a"}, wire.OK, wire.EventDeleted, "/a", [2]bool{true, false}},
		{"data watch ignores child changes", watchChange{op: wire.OpGetData, path: "/a"}, wire.OK, wire.EventChildrenChanged, "/a", [2]bool{}},
		{"persistent stays", watchChange{op: wire.OpAddWatch, path: "/a"}, wire.OK, wire.EventDataChanged, "/a", [2]bool{true, true}},
		{"persistent ignores descendants", watchChange{op: wire.OpAddWatch, path: "/a"}, wire.OK, wire.EventDataChanged, "/a/b", [2]bool{}},
		{"recursive covers descendants", watchChange{op: wire.OpAddWatch, path: "/a", kind: wire.AddPersistentRecursive}, wire.OK, wire.EventCreated, "/a/b/c", [2]bool{true, true}},
		{"recursive from the root", watchChange{op: wire.OpAddWatch, path: "/", kind: wire.AddPersistentRecursive}, wire.OK, wire.EventCreated, "/a", [2]bool{true, true}},
		{"recursive ignores siblings with the same prefix", watchChange{op: wire.OpAddWatch, path: "/a", kind: wire.AddPersistentRecursive}, wire.OK, wire.EventCreated, "/ab", [2]bool{}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := make(watches)
			w.apply(tt.asked, tt.code)
			e := wire.WatcherEvent{Type: tt.event, Path: tt.path}
			if got := [2]bool{w.trigger(e), w.trigger(e)}; got != tt.want {
				t.Errorf("heard %v, want %v", got, tt.want)
			}
		})
	}
}

func TestRemoveWatchesReturnsEventTypes(t *testing.T) {
	w := make(watches)
	for _, op := range []wire.Op{wire.OpGetData, wire.OpGetChildren, wire.OpAddWatch} {
		w.apply(watchChange{op: op, path: "/a"}, wire.OK)
	}
	steps := []struct {
		kind int32
		want []wire.EventType
	}{
		{wire.WatchChildren, []wire.EventType{wire.EventChildWatchRemoved}},
		{wire.WatchChildren, nil},
		{wire.WatchAny, []wire.EventType{wire.EventDataWatchRemoved, wire.EventPersistentWatchRemoved}},
		{wire.WatchAny, nil},
	}
	for i, s := range steps {
		if got := w.apply(watchChange{op: wire.OpRemoveWatches, path: "/a", kind: s.kind}, wire.OK); !slices.Equal(got, s.want) {
			t.Errorf("step %d: gone %v, want %v", i, got, s.want)
		}
	}
}

// 10,000 watches are restored in frames that stay below the server's size limit.
func TestWatchesRestoredInChunks(t *testing.T) {
	w := make(watches)
	for i := range 10_000 {
		w.apply(watchChange{op: wire.OpGetData, path: fmt.Sprintf("/a/very/long/path/%040d", i)}, wire.OK)
	}
	w.apply(watchChange{op: wire.OpAddWatch, path: "/p"}, wire.OK)
	total, kinds := 0, map[wire.Op]int{}
	for _, r := range w.restoreRequests(7) {
		if n := len(r.body.Append(nil)); n > 2*maxRestoreBytes {
			t.Errorf("a setWatches of %d bytes", n)
		}
		kinds[r.op]++
		switch b := r.body.(type) {
		case *wire.SetWatchesRequest:
			total += len(b.Data)
		case *wire.SetWatches2Request:
			total += len(b.Data) + len(b.Persistent)
		}
	}
	if total != 10_001 || kinds[wire.OpSetWatches2] != 1 || kinds[wire.OpSetWatches] < 4 {
		t.Errorf("%d paths in %v", total, kinds)
	}
}

// FuzzReceive checks that no frame from a server makes the read loop panic.
func FuzzReceive(f *testing.F) {
	header := func(xid int32, code wire.Code, body ...byte) []byte {
		return append((&wire.ReplyHeader{Xid: xid, Zxid: 9, Err: code}).Append(nil), body...)
	}
	f.Add(header(1, wire.OK), byte(0))
	f.Add(header(wire.XidPing, wire.OK), byte(1))
	f.Add(header(wire.XidAuth, wire.AuthFailed), byte(2))
	f.Add((&wire.WatcherEvent{Type: wire.EventDeleted, Path: "/a"}).Append(header(wire.XidWatch, wire.OK)), byte(3))
	ops := []wire.Op{wire.OpGetData, wire.OpAuth, wire.OpMulti, wire.OpGetChildren2, wire.OpRemoveWatches}
	f.Fuzz(func(t *testing.T, frame []byte, which byte) {
		c, err := New(Config{Servers: []string{"a:1"}})
		if err != nil {
			t.Fatal(err)
		}
		cn := newConnection(c, nil)
		op := ops[int(which)%len(ops)]
		answers := 0
		c.slots <- struct{}{}
		cn.queue(&Call{Op: op, Request: wire.NewRequest(op), Reply: wire.NewReply(op), Done: func(*Call) { answers++ }})
		_ = cn.receive(frame)
		cn.failAll(ErrConnectionLost)
		if answers != 1 || len(c.slots) != 0 {
			t.Errorf("%d answers, %d slots taken", answers, len(c.slots))
		}
	})
}

func TestRemovePersistentWatchesByType(t *testing.T) {
	w := make(watches)
	w.apply(watchChange{op: wire.OpGetData, path: "/a"}, wire.OK)
	w.apply(watchChange{op: wire.OpAddWatch, path: "/a"}, wire.OK)
	w.apply(watchChange{op: wire.OpAddWatch, path: "/a", kind: wire.AddPersistentRecursive}, wire.OK)
	for _, kind := range []int32{watchPersistent, watchRecursive, wire.WatchData} {
		if !w.has("/a", kind) || len(w.remove("/a", kind)) != 1 || w.has("/a", kind) {
			t.Errorf("type %d was not removed on its own", kind)
		}
	}
}

func TestEventDoesNotAdvanceLastZxid(t *testing.T) {
	c, err := New(Config{Servers: []string{"a:1"}})
	if err != nil {
		t.Fatal(err)
	}
	header, event := wire.ReplyHeader{Xid: wire.XidWatch, Zxid: 9}, wire.WatcherEvent{Type: wire.EventDeleted, Path: "/a"}
	if err := newConnection(c, nil).receive(event.Append(header.Append(nil))); err != nil || c.zxid.Load() != 0 {
		t.Errorf("last zxid %d, error %v; want 0 and no error", c.zxid.Load(), err)
	}
}
