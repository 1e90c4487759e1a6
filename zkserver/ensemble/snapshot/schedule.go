package snapshot

import "github.com/mwqueue/mw/zkserver/ensemble/membership"

// A schedule says when the next snapshot is due: when the log has grown by either limit.
type schedule struct {
	maxEntries, maxBytes int64
	dueEntries, dueBytes int64  // the limits for the next one
	entries, bytes       int64  // since the last one
	required             uint64 // a new member needs a snapshot of this entry or a later one; 0 if none does
}

// rearm counts from here on. A random part of up to a half is taken off the limits, so that
// members do not all write at the same time. A large state is written less often than a
// small one, so that snapshots do not become most of what is written.
func (t *Store) rearm() {
	bytes := max(t.maxBytes, t.size.Load()/2)
	t.entries, t.bytes = 0, 0
	t.dueEntries = t.maxEntries - randomBelow(t.maxEntries/2+1)
	t.dueBytes = bytes - randomBelow(bytes/2+1)
}

// Applied counts an entry, and captures the machine if a snapshot is due and none is being
// written. A request goes first: under load the next one may always be due.
func (t *Store) Applied(p Position, bytes int, m Machine) {
	t.entries++
	t.bytes += int64(max(bytes, 512)) // the least a group takes in the log
	due := (t.entries >= t.dueEntries || t.bytes >= t.dueBytes) && t.asking.Load() == 0
	if !due && !t.isRequired() || t.busy.Load() {
		return
	}
	t.busy.Store(true)
	t.Work <- t.capture(p, m)
	t.rearm()
}

// Require says that a member was added by entry index. If it needs a snapshot, that must
// have it among the members.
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

// Retry captures the machine if a request waits, or a required snapshot is still missing. It is
// called when Idle has a token.
func (t *Store) Retry(p Position, m Machine) {
	if r := t.postponed; r != nil {
		t.postponed = nil
		t.Serve(*r, p, m)
	}
	if t.isRequired() {
		t.Applied(p, 0, m)
	}
}

// Tick is called once a second, always by the same goroutine.
func (t *Store) Tick() {
	if t.retryIn.Load() > 0 && t.retryIn.Add(-1) == 0 {
		wake(t.Idle)
	}
}

func (t *Store) capture(p Position, m Machine) capture {
	return capture{Position: p, state: m.Capture(), members: t.Members()}
}

// randomBelow draws a number from 0 to n-1.
func randomBelow(n int64) int64 { return int64(membership.NewID() % uint64(n)) }
