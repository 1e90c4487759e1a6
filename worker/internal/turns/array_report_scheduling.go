package turns

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/output"
)

// maxResultBytes limits the size of unreported results, so that they fit in one [array.Part] znode.
const maxResultBytes = 128 << 10

// Turns is the array runner. It holds all units (ranges of array elements) that are assigned to a
// worker. Its methods are safe for concurrent use.
type Turns struct {
	// Upload, if not nil, stores the outcomes of elements outside the worker. The outcomes are reported
	// only after it has succeeded. It must be set before the first call of [Turns.Write].
	Upload func(context.Context, map[*Turn][]output.Element) error

	// Recorded, if not nil, is called after the outcomes of elements have been committed. It must be set
	// before the first call of [Turns.Write].
	Recorded func(*Turn, []output.Element)

	log  zerolog.Logger
	keep func(*Turn, []output.Element)

	wake chan struct{} // wakes Turns.Write when a report becomes due sooner than planned; capacity 1

	mu      sync.Mutex      // guards the fields below and every Turn
	turns   []*Turn         // units whose assignments still exist
	cancels []cancelRequest // recent cancellation requests
	pending []*report       // reports that are not committed yet; carried over to the next session
	written chan struct{}   // closed and replaced after each batch of reports

	failures failureCounts

	since       time.Time // when the oldest unreported element finished; zero if there is none
	writing     time.Time // when the oldest element of the reports in flight finished; zero if there is none
	hurry       bool      // a report is needed as soon as the report rate allows
	flush       bool      // a report is needed immediately
	reported    time.Time // time of the last report
	resultBytes int       // size of the unreported results
}

// maxCancels is the number of acknowledged cancellations that are remembered. They are needed for
// units that were assigned before the cancellation and are still waiting for a slot.
const maxCancels = 1000

// cancelRequest is a master's request to cancel a range of elements.
type cancelRequest struct {
	unit     array.Unit
	instance string
	acked    bool // the acknowledgment is written or in flight
}

func (c cancelRequest) path() string { return task.CancelPath(c.instance, task.ID(c.unit.Name())) }

// New returns a runner without units. The keep function must store the outcomes of elements on disk
// before it returns. The runner reports the outcomes to ZooKeeper afterwards. That report can fail
// if the unit was reassigned.
func New(log zerolog.Logger, keep func(*Turn, []output.Element)) *Turns {
	return &Turns{log: log, keep: keep, wake: make(chan struct{}, 1), written: make(chan struct{}), failures: make(failureCounts)}
}

// Add starts tracking a unit. The caller must call [Turn.Close], even if no element runs.
func (s *Turns) Add(a Assigned) *Turn {
	t := &Turn{Assigned: a, runner: s, cursor: array.NewTurn(a.Unit, a.Record.Owed, a.needsMarks())}
	if a.Fence == 0 {
		t.version = neverRead
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turns = append(s.turns, t)
	for _, c := range s.cancels {
		if c.unit.Task == a.Unit.Task {
			t.cursor.Cancel(c.unit.Range)
		}
	}
	return t
}

// Cancel cancels a range of elements with the given cause, in all units. The cancellation's znode
// is deleted once none of those elements is running.
func (s *Turns) Cancel(instance string, u array.Unit, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancels = slices.DeleteFunc(s.cancels, func(c cancelRequest) bool { return c.unit == u && c.instance == instance })
	s.cancels = append(s.cancels, cancelRequest{unit: u, instance: instance})
	if len(s.cancels) > maxCancels && s.cancels[0].acked {
		s.cancels = slices.Delete(s.cancels, 0, 1)
	}
	for _, t := range s.turns {
		if t.Unit.Task == u.Task {
			t.cancelLocked(u.Range, cause)
		}
	}
	s.hurryLocked()
}

// GiveBack hands back all unstarted elements of a worker instance, so that other workers can run
// them.
func (s *Turns) GiveBack(instance string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.turns {
		if t.Instance == instance {
			t.giveBackLocked()
		}
	}
}

// Any reports whether a worker instance still has assigned units. The instance name "" matches all
// instances.
func (s *Turns) Any(instance string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.turns, func(t *Turn) bool { return instance == "" || t.Instance == instance })
}

// isBehindLocked reports whether reports lag so far behind that no element may start.
func (s *Turns) isBehindLocked(now time.Time) bool {
	oldest := s.since
	if !s.writing.IsZero() {
		oldest = s.writing
	}
	return !oldest.IsZero() && now.Sub(oldest) >= array.Unreported || s.resultBytes >= maxResultBytes
}

func (s *Turns) wakeUp() {
	async.Wake(s.wake)
}

// hurryLocked schedules the next report for the earliest allowed time.
func (s *Turns) hurryLocked() {
	if !s.hurry {
		s.hurry = true
		s.wakeUp()
	}
}

// flushLocked schedules the next report immediately, regardless of the report rate.
func (s *Turns) flushLocked() {
	s.flush = true
	s.wakeUp()
}

// take returns the reports that are due. If there are none, it returns the time at which to call it
// again. A zero time means that the caller should wait on the s.wake channel.
func (s *Turns) take(now time.Time) (reports []*report, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.turns {
		if t.began.IsZero() || !t.cursor.More() {
			continue
		}
		if until := t.began.Add(array.KeepFor); now.Before(until) {
			next = async.Earliest(next, until)
		} else {
			t.giveBackLocked()
		}
	}
	switch {
	case s.flush:
		next = async.Earliest(next, now)
	case s.hurry:
		next = async.Earliest(next, s.reported.Add(array.ReportAfter))
	case !s.since.IsZero():
		next = async.Earliest(next, s.since.Add(array.ReportAfter))
	}
	if next.IsZero() || now.Before(next) {
		return nil, next
	}
	s.writing, s.since = s.since, time.Time{}
	s.hurry, s.flush, s.resultBytes = false, false, 0
	for _, t := range s.turns {
		if !t.changed || t.writing {
			continue
		}
		reports = append(reports, t.reportLocked(now))
	}
	for i := range s.cancels {
		if c := &s.cancels[i]; !c.acked && !s.runsLocked(c.unit) {
			c.acked = true
			reports = append(reports, &report{Range: attempts.Range{Path: c.path(), Version: neverRead}})
		}
	}
	if len(reports) == 0 {
		s.writing = time.Time{}
		return nil, time.Time{}
	}
	s.reported = now
	return reports, time.Time{}
}

// runsLocked reports whether an element in u's range is running.
func (s *Turns) runsLocked(u array.Unit) bool {
	return slices.ContainsFunc(s.turns, func(t *Turn) bool { return t.Unit.Task == u.Task && t.runsLocked(u.Range) })
}

// committed records that a report was written. The version parameter is the assignment's new znode
// version. If the unit is finished, the method returns its [Turn].
func (s *Turns) committed(r *report, version int32) (over *Turn) {
	if s.Recorded != nil && len(r.ended) > 0 {
		s.Recorded(r.turn, r.ended)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.turn == nil {
		return nil
	}
	if r.Data == nil {
		s.dropLocked(r.turn)
		return r.turn
	}
	r.turn.version, r.turn.writing = version, false
	r.turn.cursor.Written(r.owed)
	return nil
}

// moved records that a unit's assignment was revoked. It returns t if t has already been closed,
// and nil otherwise.
func (s *Turns) moved(t *Turn) (over *Turn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropLocked(t)
	if t.closed {
		return t
	}
	return nil
}

func (s *Turns) dropLocked(t *Turn) {
	t.gone = true
	t.cursor.GiveBack()
	if t.cancel != nil && !t.running {
		t.cancel(nil)
	}
	s.turns = slices.DeleteFunc(s.turns, func(other *Turn) bool { return other == t })
}

// caughtUp records that no report is in flight, and wakes blocked calls of [Turn.Next].
func (s *Turns) caughtUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writing = time.Time{}
	close(s.written)
	s.written = make(chan struct{})
}
