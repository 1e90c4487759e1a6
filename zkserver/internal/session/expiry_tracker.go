package session

import (
	"cmp"
	"container/heap"
	"iter"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/sys/minheap"
)

// A Tracker tracks the deadline of each session. The caller passes in the time, so a Tracker is
// deterministic.
//
// Client activity is far more frequent than expiry, so [Tracker.Touch] costs only a map lookup and
// does not update the heap of deadlines. A session is repositioned in the heap only when its
// outdated deadline reaches the top, which happens once per timeout.
//
// A Tracker is not safe for concurrent use; [Liveness] guards it with a mutex.
type Tracker struct {
	sessions map[ID]*tracked

	// The queue field holds the sessions that are not overdue, ordered by checkAt. The overdue
	// field holds all other sessions.
	queue   deadlineHeap
	overdue []*tracked
}

// A tracked value is the state of one session in a [Tracker].
type tracked struct {
	id       ID
	timeout  time.Duration
	deadline time.Time // when the session becomes overdue; never decreases

	// checkAt is the session's key in the heap: the time at which to check its deadline next.
	//
	// Invariant: checkAt is never after deadline.
	checkAt time.Time

	// If overdue is true, the index field is a position in Tracker.overdue. Otherwise it is a
	// position in Tracker.queue.
	overdue bool
	index   int
}

// NewTracker returns a Tracker without sessions.
func NewTracker() *Tracker { return &Tracker{sessions: make(map[ID]*tracked)} }

// Add starts or restarts a session's timeout, counted from the given time.
func (t *Tracker) Add(id ID, timeout time.Duration, now time.Time) {
	t.Remove(id)
	s := &tracked{id: id, timeout: timeout, deadline: now.Add(timeout)}
	t.sessions[id] = s
	t.enqueue(s)
}

// Touch records that a session was active at the given time, which may be in the past. It only ever
// extends the deadline, and it can revive an overdue session. It reports whether the session is
// tracked.
func (t *Tracker) Touch(id ID, now time.Time) bool {
	s := t.sessions[id]
	if s == nil {
		return false
	}
	if deadline := now.Add(s.timeout); deadline.After(s.deadline) {
		s.deadline = deadline
		if s.overdue {
			t.dequeue(s)
			t.enqueue(s)
		}
	}
	return true
}

// Remove stops tracking a session. It ignores unknown sessions.
func (t *Tracker) Remove(id ID) {
	if s := t.sessions[id]; s != nil {
		t.dequeue(s)
		delete(t.sessions, id)
	}
}

// Deadline returns the time at which a session becomes overdue, or false if it is not tracked.
func (t *Tracker) Deadline(id ID) (time.Time, bool) {
	s := t.sessions[id]
	if s == nil {
		return time.Time{}, false
	}
	return s.deadline, true
}

// Len is the number of sessions.
func (t *Tracker) Len() int { return len(t.sessions) }

// Expired yields the sessions whose deadline has been reached at the given time, earliest deadline
// first. The sessions remain tracked, and later calls yield them again until they are removed or
// touched. The caller may call Remove and Touch during the iteration.
func (t *Tracker) Expired(now time.Time) iter.Seq[ID] {
	for {
		s := t.first()
		if s == nil || s.deadline.After(now) {
			break
		}
		t.dequeue(s)
		s.overdue, s.index = true, len(t.overdue)
		t.overdue = append(t.overdue, s)
	}
	late := slices.Clone(t.overdue)
	slices.SortFunc(late, compareDeadlines)
	return func(yield func(ID) bool) {
		for _, s := range late {
			if !yield(s.id) {
				return
			}
		}
	}
}

// Next returns the earliest deadline of any session that [Tracker.Expired] has not yielded yet. It
// returns false if there is no such session.
func (t *Tracker) Next() (time.Time, bool) {
	s := t.first()
	if s == nil {
		return time.Time{}, false
	}
	return s.deadline, true
}

// stallGrace is the least time that a session has left after a stall. The server needs it to read
// the heartbeats that arrived during the stall.
const stallGrace = 500 * time.Millisecond

// creditStall postpones every deadline by the length of a stall that has just ended. No session
// gains more than a heartbeat at the end of the stall would give it.
func (t *Tracker) creditStall(stall time.Duration, now time.Time) {
	t.setDeadlines(func(s *tracked) time.Time {
		left := s.deadline.Sub(now)
		credited := min(max(left+stall, stallGrace), s.timeout)
		return now.Add(max(left, credited))
	})
}

// setDeadlines replaces the deadline of every session, including overdue sessions.
func (t *Tracker) setDeadlines(deadline func(*tracked) time.Time) {
	t.queue = append(t.queue, t.overdue...)
	t.overdue = nil
	for i, s := range t.queue {
		s.deadline = deadline(s)
		s.checkAt = s.deadline
		s.overdue, s.index = false, i
	}
	heap.Init(&t.queue)
}

// first returns the queued session with the earliest deadline, or nil. It first repositions any
// sessions at the top of the heap whose deadline has moved.
func (t *Tracker) first() *tracked {
	for len(t.queue) > 0 {
		s := t.queue[0]
		if s.checkAt.Equal(s.deadline) {
			return s
		}
		s.checkAt = s.deadline
		heap.Fix(&t.queue, 0)
	}
	return nil
}

func (t *Tracker) enqueue(s *tracked) {
	s.overdue, s.checkAt = false, s.deadline
	heap.Push(&t.queue, s)
}

// dequeue removes a session from t.queue or t.overdue, whichever holds it.
func (t *Tracker) dequeue(s *tracked) {
	if !s.overdue {
		heap.Remove(&t.queue, s.index)
		return
	}
	last := len(t.overdue) - 1
	t.overdue[s.index] = t.overdue[last]
	t.overdue[s.index].index = s.index
	t.overdue[last] = nil
	t.overdue = t.overdue[:last]
}

func compareDeadlines(a, b *tracked) int {
	if c := a.deadline.Compare(b.deadline); c != 0 {
		return c
	}
	return cmp.Compare(a.id, b.id)
}

// A deadlineHeap is a min-heap of sessions ordered by checkAt.
type deadlineHeap = minheap.Indexed[*tracked]

func (s *tracked) Before(other *tracked) bool { return s.checkAt.Before(other.checkAt) }
func (s *tracked) SetIndex(i int)             { s.index = i }
