package coordinator_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestGetEachReturnsOneResultPerPath(t *testing.T) {
	t.Parallel()
	s := newService(t).connect(t)
	a, b := create(t, s, "/tasks/a", coordinator.Persistent), create(t, s, "/tasks/b", coordinator.Persistent)
	paths := []string{a, "/tasks/no", "no path", b}
	got := s.GetEach(timeoutCtx(t, 10*time.Second), paths)
	if len(got) != len(paths) {
		t.Fatalf("got %d results for %d paths", len(got), len(paths))
	}
	for i, want := range []error{nil, coordinator.ErrNoNode, coordinator.ErrInvalidPath, nil} {
		if !errors.Is(got[i].Err, want) || want == nil && (string(got[i].Bytes) != "data" || got[i].Stat.DataLength != 4) {
			t.Errorf("%s: %q, %+v, %v, want %v", paths[i], got[i].Bytes, got[i].Stat, got[i].Err, want)
		}
	}
	if got, want := got[1].Err.Error(), "get /tasks/no: coordinator: no such znode"; got != want {
		t.Errorf("error is %q, want %q", got, want)
	}
	must(t, s.Close())
	for i, got := range s.GetEach(timeoutCtx(t, 10*time.Second), paths[:2]) {
		if !errors.Is(got.Err, coordinator.ErrClosed) {
			t.Errorf("%s after Close: %v", paths[i], got.Err)
		}
	}
}

// The connection breaks in the middle of the replies.
func TestGetEachRetriesAfterConnectionLoss(t *testing.T) {
	t.Parallel()
	v := newService(t)
	proxy := zktest.NewProxy(t, v.addr)
	s := v.via(proxy).connect(t)
	var paths []string
	for n := range 40 {
		path, err := s.Create(t.Context(), "/tasks/task-", fmt.Append(nil, "data of ", n), coordinator.Sequential)
		must(t, err)
		paths = append(paths, path)
	}
	for cut := 10; cut < 4000; cut += 997 { // the 40 replies total 4,100 bytes
		proxy.CutAfter(zktest.Replies, cut)
		for n, got := range s.GetEach(timeoutCtx(t, 10*time.Second), paths) {
			if want := fmt.Sprint("data of ", n); got.Err != nil || string(got.Bytes) != want {
				t.Errorf("cut after %d bytes: %q, %v, want %q", cut, got.Bytes, got.Err, want)
			}
		}
	}
}

// The zxids of a listing and a write in one session show whether the listing includes the write.
func TestZxidOrdersReadsAndWrites(t *testing.T) {
	t.Parallel()
	s := newService(t).connect(t)
	ctx := timeoutCtx(t, 10*time.Second)
	list := func() int64 { return s.ReadEach(ctx, []coordinator.Read{coordinator.ReadChildren("/tasks")})[0].Zxid }
	before := list()
	done, err := s.Multi(ctx, coordinator.CreateOp("/tasks/a", nil, coordinator.Persistent))
	must(t, err)
	if after := list(); before >= done[0].Zxid || after < done[0].Zxid {
		t.Errorf("write zxid = %#x, but listings before and after it have %#x and %#x", done[0].Zxid, before, after)
	}
}
