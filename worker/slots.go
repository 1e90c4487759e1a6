package worker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/gpu"
)

// slotPatience is how long an assignment waits for a slot before it is handed back:
// another worker may have one. The master assigns a little more than the free slots,
// as much as a worker is likely to finish within 100 ms.
const slotPatience = 250 * time.Millisecond

// slots decides what one instance does about its assignments. It holds no clock, does
// no I/O and starts no goroutine: each method takes what has happened, and returns
// what to do.
//
//	listed ─► unread ──► queued ──► running ─► closing ─► forgotten
//	             │          │          └► stopping ─►─────────┤
//	             └──────────┴──────────────────► closing ─►───┘
//
// The tree goes on while a list is on its way, so a list may be older than what the instance has
// read or written since. Each comes with the zxid that the service had reached when it was made.
// An assignment that is still listed when it is forgotten was assigned anew if that list is newer
// than the report which deleted it; if nobody knows, it is read again, which finds out. So no
// assignment starts twice, however old a list is.
//
// slots is not safe for concurrent use; the instance's loop owns it.
type slots struct {
	size     int
	busy     int // slots taken, also by attempts of earlier instances
	draining bool
	resting  bool        // starts nothing, and stays: it was drained, and the deadline of that has passed
	alone    *assignment // a suspect that runs: nothing starts beside it
	gpus     *gpu.Pool   // what attempts of earlier instances have is taken, too
	stopping int         // assignments in that phase

	assignments map[task.ID]*assignment
	queue       []*assignment // in the order in which they were made
	waiting     time.Time     // none in the queue has waited since before

	lists    int               // so far
	zxid     int64             // of the newest list
	reported map[task.ID]int64 // deleted by a report with that zxid, and no newer list has come yet
}

// assignment is an assignment that the instance knows of.
type assignment struct {
	task     task.ID // or the name of a unit: "task-0000000042.100-199"
	phase    phase
	attempt  *attempt  // from queued on
	since    time.Time // when it was queued
	listed   int       // the number of the newest list that has it
	relisted bool      // listed again since reading began, which may therefore be too old

	cancelled bool // renamed, see task.CancelPath: the report ends the task
}

type phase uint8

const (
	unread   phase = iota // its data is being read
	queued                // for a slot
	running               //
	stopping              // it left the list while running: its attempt is to end, and is not reported
	closing               // its report, or its return to the master, is being written
)

// changes are what to do after a new list.
type changes struct {
	read []*assignment // read its data, then call found or gone
	stop []*assignment // end its attempt

	cancel    []*assignment // end its attempt, and report that
	unstarted []*assignment // cancelled before its attempt has started: report that
}

func newSlots(size, busy int) *slots {
	return &slots{size: size, busy: busy, assignments: make(map[task.ID]*assignment), reported: make(map[task.ID]int64)}
}

// list takes the newest list of assignments, whose last change was pzxid; some of them are
// cancelled. It is as the service had it at zxid; 0: nobody knows. It says nothing of an
// assignment made after pzxid.
func (s *slots) list(tasks, cancelled []task.ID, pzxid, zxid int64) changes {
	s.lists++
	s.zxid = zxid
	maps.DeleteFunc(s.reported, func(_ task.ID, at int64) bool { return at <= zxid || zxid == 0 })
	var c changes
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

// add adds an assignment that the newest list has.
func (s *slots) add(id task.ID) *assignment {
	a := &assignment{task: id, phase: unread, listed: s.lists}
	s.assignments[id] = a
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

// found takes the attempt that was read from an assignment. It does nothing if the
// assignment has left the list since. If the task is cancelled, it returns true: the
// attempt will not start, and that is to be reported.
func (s *slots) found(a *assignment, attempt *attempt, now time.Time) (unstarted bool) {
	if s.assignments[a.task] != a || a.phase != unread {
		return false
	}
	a.phase, a.attempt, a.since = queued, attempt, now
	if a.cancelled = a.cancelled || attempt.cancelled; a.cancelled {
		a.phase = closing
		return true
	}
	if len(s.queue) == 0 {
		s.waiting = now
	}
	i, _ := slices.BinarySearchFunc(s.queue, a, compareAge)
	s.queue = slices.Insert(s.queue, i, a)
	return false
}

// compareAge orders assignments by when they were made; those of one transaction by
// the age of their tasks.
func compareAge(a, b *assignment) int {
	return cmp.Or(cmp.Compare(a.attempt.fence, b.attempt.fence), task.CompareIDs(a.task, b.task))
}

// gone handles an assignment that had disappeared when we read it. If a newer list
// still names it, it returns it to be read again: there may be no further list.
func (s *slots) gone(a *assignment) (again *assignment) {
	if s.assignments[a.task] != a || a.phase != unread {
		return nil
	}
	s.forget(a)
	if !a.relisted {
		return nil
	}
	return s.add(a.task)
}

// start returns the assignments whose attempts are to start now. A suspect starts when
// nothing else runs, and nothing starts beside it: if it kills the worker or its guard,
// no other task is blamed. One that needs GPUs which a command still has, though the master
// does not know that, holds up no other.
func (s *slots) start() (ready []*assignment) {
	next := 0
	for !s.draining && !s.resting && s.busy < s.size && s.alone == nil && next < len(s.queue) {
		a := s.queue[next]
		suspect := a.attempt.assigned.Suspect()
		if suspect && s.busy > 0 {
			break
		}
		gpus, ok := s.gpus.Take(a.attempt.spec.Needs[task.GPUs])
		if !ok {
			next++
			continue
		}
		a.attempt.gpus = gpus
		if suspect {
			s.alone = a
		}
		copy(s.queue[1:], s.queue[:next]) // few are passed over, and thousands may follow
		s.queue[0], s.queue = nil, s.queue[1:]
		a.phase = running
		s.busy++
		ready = append(ready, a)
	}
	return ready
}

// overdue returns the assignments that have waited too long and are to be handed back;
// call closed for each when it has been.
func (s *slots) overdue(now time.Time) []*assignment {
	if now.Sub(s.waiting) < slotPatience {
		return nil
	}
	back := s.unqueue(func(a *assignment) bool { return now.Sub(a.since) >= slotPatience })
	s.waiting = now
	for _, a := range s.queue {
		if a.since.Before(s.waiting) {
			s.waiting = a.since
		}
	}
	return back
}

// unqueue takes the assignments that match from the queue, to be handed back.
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

// due returns when to call overdue next, if any waits: not after the next one is. It looks at none of them, as
// there may be thousands and it is asked for each task that ends.
func (s *slots) due() (at time.Time, ok bool) { return s.waiting.Add(slotPatience), len(s.queue) > 0 }

// ended frees the slot of an attempt that has ended, and says whether to report it.
// After the report call closed. Without one the assignment is closed already, and
// again is what closed returns.
func (s *slots) ended(a *assignment) (report bool, again *assignment) {
	s.release()
	if s.alone == a {
		s.alone = nil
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

// closed handles an assignment that was deleted by a report with that zxid; 0: it is not ours
// any more, or nobody knows. If it may have been assigned anew, it returns it to be read again.
func (s *slots) closed(a *assignment, zxid int64) (again *assignment) {
	s.forget(a)
	if s.zxid > 0 && s.zxid < zxid { // if it was assigned anew, a newer list will come
		s.reported[a.task] = zxid
		return nil
	}
	if a.listed < s.lists {
		return nil
	}
	return s.add(a.task)
}

// drain starts nothing more, and returns what is to be handed back at once. What is
// assigned later is handed back when it has waited, so that the master does not spend
// its time on a worker that takes nothing.
func (s *slots) drain() []*assignment {
	s.draining = true
	back := s.unqueue(func(*assignment) bool { return true })
	for _, a := range s.assignments {
		if a.phase == unread {
			a.phase = closing
			back = append(back, a)
		}
	}
	return back
}
