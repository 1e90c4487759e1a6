package snapshot

import (
	"context"

	"github.com/mwqueue/mw/zkserver/wal"
)

// A request is for a snapshot of what is applied now, if the log has grown by least bytes
// since the last one. done has room for the one answer.
type request struct {
	done  chan<- result
	least int64
}

type result struct {
	id  wal.SnapshotID
	err error
}

// Request has a snapshot taken and returns when it is written. If the log has grown by less
// than least bytes since the last one, it does nothing.
func (t *Store) Request(ctx context.Context, least int64) (wal.SnapshotID, error) {
	t.asking.Add(1)
	defer t.asking.Add(-1)
	done := make(chan result, 1)
	select {
	case t.requests <- request{done, least}:
	case <-ctx.Done():
		return wal.SnapshotID{}, context.Cause(ctx)
	}
	select {
	case a := <-done:
		return a.id, a.err
	case <-ctx.Done():
		return wal.SnapshotID{}, context.Cause(ctx)
	}
}

// Requests gives those that can be served now: none while a snapshot is being written.
func (t *Store) Requests() <-chan request {
	if t.busy.Load() || t.postponed != nil {
		return nil
	}
	return t.requests
}

// Serve captures the machine for a request, unless the newest snapshot is as new. If another
// snapshot was begun since Requests was called, the request waits for Retry.
func (t *Store) Serve(r request, p Position, m Machine) {
	if t.busy.Load() {
		t.postponed = &r
		return
	}
	if p.Index == t.log.SnapshotIndex() || t.bytes < r.least {
		r.done <- result{id: wal.SnapshotID{Index: p.Index, Term: p.Term}}
		return
	}
	t.busy.Store(true)
	c := t.capture(p, m)
	c.request = r
	t.Work <- c
	t.rearm()
}
