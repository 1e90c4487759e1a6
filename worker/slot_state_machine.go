package worker

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/internal/gpu"
)

// maxSlotWait is how long an assignment waits for a slot before it is handed back, so that another
// worker can run it. Assignments have to wait because the master assigns about 100 ms of work
// beyond a worker's free slots.
const maxSlotWait = 250 * time.Millisecond

// slots is the state machine for one instance's assignments. It reads no clock, does no I/O and
// starts no goroutine. Each method takes an event and returns the actions to perform.
//
//	listed ─► unread ──► queued ──► running ─► closing ─► forgotten
//	             │          │          └► stopping ─►─────────┤
//	             └──────────┴──────────────────► closing ─►───┘
//
// A listing may be older than the instance's own reads and writes, so each listing carries the zxid
// at which it was taken. If a forgotten assignment is still listed, and the listing is newer than
// the report that deleted it, the task was assigned again. If the order is unknown, the assignment
// is reread. As a result, a stale listing never starts an assignment twice.
//
// slots is not safe for concurrent use; the event loop owns it.
type slots struct {
	size     int
	busy     int // occupied slots, including attempts of earlier instances
	lending  int // attempts that are counted in busy, but have lent their slots or are parked
	draining bool
	paused   bool        // a reload is pending
	evicted  bool        // the drain deadline has passed: the worker stays registered but starts nothing
	isolated *assignment // the suspected poison task that is running in isolation, if any
	gpus     *gpu.Pool   // shared with the attempts of earlier instances
	gpuLocks *gpuLocks   // the locker of gpus
	stopping int         // number of assignments in the stopping phase

	assignments map[task.ID]*assignment
	queue       []*assignment // assignments waiting for a slot, in creation order
	late        []*assignment // queued assignments that only report a result, and so do not wait for a slot
	oldest      time.Time     // no assignment in the queue was enqueued before this time

	lists    int               // number of assignment listings received
	zxid     int64             // zxid of the newest listing
	reported map[task.ID]int64 // the zxid of each task's report, if the report is newer than the newest listing
}

// assignment is the instance's local state for one assignment znode.
type assignment struct {
	task     task.ID // a task ID, or a unit name such as "task-0000000042.100-199"
	phase    phase
	attempt  *attempt  // nil until the assignment reaches the queued phase
	since    time.Time // when the assignment was queued
	listed   int       // number of the newest listing that contains the assignment
	relisted bool      // a listing arrived after the read began and contains it, so the read may be stale
	reread   bool      // added again because of a listing that may be stale, so the znode may not exist

	cancelled    bool // renamed to task.CancelPath; the report finishes the task
	gpusReleased bool // the attempt has ended or is parked

	// These fields are set by the attempt's goroutine.
	launched   atomic.Bool // the guard has received the command
	announcing atomic.Bool // a share has yet to publish its agent's address

	// The copies of the attempt set these totals over its nodes, for its record.
	nodeSlots, raisedMemory atomic.Int64
}

// displayID returns the ID by which users refer to the assignment's task or elements.
func (a *assignment) displayID() task.ID {
	var shape *task.Array
	if a.attempt != nil && a.attempt.unit != nil { // A unit's spec never changes, because each element has a copy.
		shape = a.attempt.spec.Array
	}
	return placement.DisplayID(a.task, shape)
}

type phase uint8

const (
	unread   phase = iota // the znode is being read
	queued                // waiting for a slot
	running               // occupies a slot
	stopping              // deleted while running; the attempt is being killed and will not be reported
	closing               // the report or hand-back is being written
)

// listActions holds the actions that the event loop must perform after a new listing of
// assignments.
type listActions struct {
	read []*assignment // read each assignment, then call slots.found or slots.gone
	stop []*assignment // kill each attempt without reporting it

	cancel    []*assignment // kill each attempt and report it as cancelled
	unstarted []*assignment // report each task as cancelled before it started
}

func newSlots(size, busy int) *slots {
	return &slots{size: size, busy: busy, assignments: make(map[task.ID]*assignment), reported: make(map[task.ID]int64)}
}

// list applies a listing of the assignment znodes. The tasks parameter holds all listed tasks, and
// the cancelled parameter holds the cancelled ones among them. pzxid is the zxid of the listing's
// last change; assignments that were created later are left alone. zxid is the server's zxid when
// the listing was taken, or 0 if unknown.
func (s *slots) list(tasks, cancelled []task.ID, pzxid, zxid int64) listActions {
	s.lists++
	s.zxid = zxid
	maps.DeleteFunc(s.reported, func(_ task.ID, at int64) bool { return at <= zxid || zxid == 0 })
	var c listActions
	for _, id := range tasks {
		a := s.assignments[id]
		if _, isOld := s.reported[id]; a == nil && isOld {
			continue
		}
		if a == nil {
			c.read = append(c.read, s.add(id))
			continue
		}
		a.listed, a.relisted = s.lists, true
	}
	for _, id := range cancelled {
		if a := s.assignments[id]; a != nil && !a.cancelled && (a.attempt == nil || a.attempt.fence <= pzxid) {
			a.cancelled = true
			switch a.phase {
			case queued:
				c.unstarted = append(c.unstarted, s.unqueue(func(q *assignment) bool { return q == a })...)
			case running:
				c.cancel = append(c.cancel, a)
			}
		}
	}
	for _, a := range s.assignments {
		if a.listed == s.lists || a.attempt != nil && a.attempt.fence > pzxid {
			continue
		}
		switch a.phase {
		case unread, queued:
			s.forget(a)
		case running:
			a.phase = stopping
			s.stopping++
			c.stop = append(c.stop, a)
		}
	}
	slices.SortFunc(c.read, func(a, b *assignment) int { return task.CompareIDs(a.task, b.task) })
	return c
}

// add starts tracking an assignment from the newest listing.
func (s *slots) add(id task.ID) *assignment {
	a := &assignment{task: id, phase: unread, listed: s.lists}
	s.assignments[id] = a
	return a
}

// addAgain tracks a forgotten assignment again, because the newest listing still contains it.
func (s *slots) addAgain(id task.ID) *assignment {
	a := s.add(id)
	a.reread = true
	return a
}

func (s *slots) forget(a *assignment) {
	if s.assignments[a.task] == a {
		delete(s.assignments, a.task)
	}
	if a.phase == queued {
		s.queue = slices.DeleteFunc(s.queue, func(q *assignment) bool { return q == a })
	}
}

// found queues the attempt that was read from an assignment. It does nothing if the assignment is
// missing from the newest listing. It returns true if the task is cancelled; the caller must then
// report the cancellation.
func (s *slots) found(a *assignment, attempt *attempt, now time.Time) (unstarted bool) {
	if s.assignments[a.task] != a || a.phase != unread {
		return false
	}
	a.phase, a.attempt, a.since = queued, attempt, now
	if a.cancelled = a.cancelled || attempt.cancelled; a.cancelled {
		a.phase = closing
		return true
	}
	if attempt.late != nil {
		s.late = append(s.late, a)
		return false
	}
	if len(s.queue) == 0 {
		s.oldest = now
	}
	i, _ := slices.BinarySearchFunc(s.queue, a, compareAge)
	s.queue = slices.Insert(s.queue, i, a)
	return false
}

// compareAge orders assignments by creation zxid, and then by task ID.
func compareAge(a, b *assignment) int {
	return cmp.Or(cmp.Compare(a.attempt.fence, b.attempt.fence), task.CompareIDs(a.task, b.task))
}

// gone handles an assignment that did not exist when it was read. If a listing that arrived during
// the read contains the assignment, it is returned to be read again, because no further listing may
// arrive.
func (s *slots) gone(a *assignment) (again *assignment) {
	if s.assignments[a.task] != a || a.phase != unread {
		return nil
	}
	s.forget(a)
	if !a.relisted {
		return nil
	}
	return s.addAgain(a.task)
}

// start returns the assignments to start now. A suspected poison task runs in isolation, so that no
// other task is blamed if it kills the worker or the guard. An assignment whose GPUs are still held
// by an exiting command is skipped and does not block the queue.
func (s *slots) start() (ready []*assignment) {
	for _, a := range s.late {
		if s.assignments[a.task] == a {
			a.phase = running
			s.busy++
			ready = append(ready, a)
		}
	}
	s.late = nil
	next := 0
	for !s.draining && !s.paused && !s.evicted && s.busy-s.lending < s.size && (s.isolated == nil || s.busy == s.lending) && next < len(s.queue) {
		a := s.queue[next]
		suspect := a.attempt.assigned.Suspect()
		if suspect && s.busy > s.lending {
			break
		}
		gpus, ok := takeGPUs(s.gpus, a.attempt.spec.Needs)
		if !ok && a.attempt.spec.Nodes > 1 {
			gpus, ok = s.gpuLocks.takeAsNode(s.gpus, a.attempt.spec.Needs)
		}
		if !ok {
			next++
			continue
		}
		a.attempt.gpus = gpus
		if suspect {
			s.isolated = a
		}
		copy(s.queue[1:], s.queue[:next]) // shift the few skipped entries, not the long tail
		s.queue[0], s.queue = nil, s.queue[1:]
		a.phase = running
		s.busy++
		ready = append(ready, a)
	}
	return ready
}

// overdue dequeues and returns the assignments that have waited too long for a slot. The caller
// must hand each one back and then call [slots.closed].
func (s *slots) overdue(now time.Time) []*assignment {
	if now.Sub(s.oldest) < maxSlotWait {
		return nil
	}
	back := s.unqueue(func(a *assignment) bool { return now.Sub(a.since) >= maxSlotWait })
	s.oldest = now
	for _, a := range s.queue {
		if a.since.Before(s.oldest) {
			s.oldest = a.since
		}
	}
	return back
}

// unqueue removes the matching assignments from the queue and returns them to be handed back.
func (s *slots) unqueue(match func(*assignment) bool) (back []*assignment) {
	s.queue = slices.DeleteFunc(s.queue, func(a *assignment) bool {
		if !match(a) {
			return false
		}
		a.phase = closing
		back = append(back, a)
		return true
	})
	return back
}

// due returns the time at which to call [slots.overdue] next; ok is false if the queue is empty.
// The time may be early, but never late. The method takes constant time, because it is called after
// every task and the queue can be long.
func (s *slots) due() (at time.Time, ok bool) { return s.oldest.Add(maxSlotWait), len(s.queue) > 0 }

// ended frees the slot of a finished attempt and returns whether to report the attempt. If so, the
// caller must call [slots.closed] after writing the report. If not, this method calls
// [slots.closed] itself and passes on the result.
func (s *slots) ended(a *assignment) (report bool, again *assignment) {
	s.release()
	if s.isolated == a {
		s.isolated = nil
	}
	if a.phase == stopping {
		s.stopping--
		return false, s.closed(a, 0)
	}
	a.phase = closing
	return true, nil
}

// release frees a slot that an attempt of an earlier instance held.
func (s *slots) release() { s.busy-- }

// closed handles the deletion of an assignment. zxid is the zxid of the report that deleted it, or
// 0 if that zxid is unknown or another client deleted the assignment. If the task may have been
// assigned again, the method returns an assignment to be read.
func (s *slots) closed(a *assignment, zxid int64) (again *assignment) {
	s.forget(a)
	if s.zxid > 0 && s.zxid < zxid { // a newer listing will show any reassignment
		s.reported[a.task] = zxid
		return nil
	}
	if a.listed < s.lists {
		return nil
	}
	return s.addAgain(a.task)
}

// drain stops starting attempts and returns the assignments to hand back immediately. Assignments
// that arrive later are handed back only after maxSlotWait, so that the master does not reassign
// tasks to this worker in a tight loop.
//
// An assignment that is being reread is left alone. Listings omit the instance's own deletions, so
// only the read can show that the znode is gone. A hand-back would be rejected and repeated.
func (s *slots) drain() []*assignment {
	s.draining = true
	back := s.unqueue(func(*assignment) bool { return true })
	for _, a := range s.assignments {
		if a.phase == unread && !a.reread {
			a.phase = closing
			back = append(back, a)
		}
	}
	return back
}
