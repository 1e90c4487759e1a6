package snapshot

import (
	"context"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// A schedule tracks when the next snapshot is due. A snapshot is due once the log has grown by a
// limit in entries or a limit in bytes.
type schedule struct {
	maxEntries, maxBytes int64
	dueEntries, dueBytes int64  // the limits for the next snapshot, with jitter
	entries, bytes       int64  // log growth since the last snapshot
	required             uint64 // minimum snapshot index that a new member needs, or 0
}

// rearm resets the log growth counters and sets the limits for the next snapshot. It reduces the
// limits by a random jitter of up to 50%, so that members do not all take snapshots at the same
// time. The byte limit grows with the size of the last snapshot, so that snapshots do not dominate
// disk writes.
func (t *Store) rearm() {
	bytes := max(t.maxBytes, t.size.Load()/2)
	t.entries, t.bytes = 0, 0
	t.dueEntries = t.maxEntries - randomBelow(t.maxEntries/2+1)
	t.dueBytes = bytes - randomBelow(bytes/2+1)
}

// Applied counts an applied entry. It captures the state machine if a snapshot is due and no
// snapshot is being written. Pending [Store.Request] calls take priority. They would otherwise
// starve, because under load a scheduled snapshot may always be due.
func (t *Store) Applied(p Position, bytes int, m Machine) {
	t.entries++
	t.bytes += int64(max(bytes, 512)) // a write group takes at least 512 bytes in the log
	due := (t.entries >= t.dueEntries || t.bytes >= t.dueBytes) && t.requesters.Load() == 0
	if !due && !t.isRequired() || t.busy.Load() {
		return
	}
	t.busy.Store(true)
	t.Work <- t.capture(p, m)
	t.rearm()
}

// Require requests a snapshot at the given index or later. The entry at that index added a member,
// and the new member needs a snapshot that lists it.
func (t *Store) Require(index uint64) {
	if t.log != nil {
		t.log.Require(index)
		t.required = index
	}
}

func (t *Store) isRequired() bool {
	if t.required != 0 && t.required <= t.log.SnapshotIndex() {
		t.required = 0
	}
	return t.required != 0 && t.retryIn.Load() == 0
}

// Retry captures the state machine if [Store.Serve] postponed a request, or if the snapshot that
// [Store.Require] requested is still missing. Call it when the Idle channel is signaled.
func (t *Store) Retry(p Position, m Machine) {
	if r := t.postponed; r != nil {
		t.postponed = nil
		t.Serve(*r, p, m)
	}
	if t.isRequired() {
		t.Applied(p, 0, m)
	}
}

// Tick counts down the retry backoff. It must be called once per second, always from the same
// goroutine.
func (t *Store) Tick() {
	if t.retryIn.Load() > 0 && t.retryIn.Add(-1) == 0 {
		async.Wake(t.Idle)
	}
}

func (t *Store) capture(p Position, m Machine) capture {
	return capture{Position: p, state: m.Capture(), members: t.Members()}
}

// randomBelow returns a random number in [0, n).
func randomBelow(n int64) int64 { return int64(membership.NewID() % uint64(n)) }

// A request asks for a snapshot of the applied state, provided that the log has grown by minBytes
// since the last snapshot. The done channel has capacity 1.
type request struct {
	done     chan<- result
	minBytes int64
}

type result struct {
	id  wal.SnapshotID
	err error
}

// Request takes a snapshot and returns once it is written. It does nothing if the log has grown by
// less than minBytes since the last snapshot.
func (t *Store) Request(ctx context.Context, minBytes int64) (wal.SnapshotID, error) {
	t.requesters.Add(1)
	defer t.requesters.Add(-1)
	done := make(chan result, 1)
	select {
	case t.requests <- request{done, minBytes}:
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

// Requests returns the channel of pending requests, or nil while a snapshot is being written.
func (t *Store) Requests() <-chan request {
	if t.busy.Load() || t.postponed != nil {
		return nil
	}
	return t.requests
}

// Serve captures the state machine for a request, unless the newest snapshot is up to date. If
// another snapshot has started since the caller called [Store.Requests], Serve postpones the
// request until [Store.Retry].
func (t *Store) Serve(r request, p Position, m Machine) {
	if t.busy.Load() {
		t.postponed = &r
		return
	}
	if p.Index == t.log.SnapshotIndex() || t.bytes < r.minBytes {
		r.done <- result{id: wal.SnapshotID{Index: p.Index, Term: p.Term}}
		return
	}
	t.busy.Store(true)
	c := t.capture(p, m)
	c.request = r
	t.Work <- c
	t.rearm()
}
