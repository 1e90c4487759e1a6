package board

import (
	"slices"

	"github.com/mwqueue/mw/task"
)

// A runTable makes the runs of a schedule create their steps one run at a time, oldest first, if a step has an
// order key. A step gets its place in the order when it is created, and jobs otherwise run concurrently.
//
// A run that is delayed, held or blocked by a dependency does not hold back the later runs.
type runTable struct {
	series  map[seriesKey]*runSeries
	runs    map[Unit]*orderedRun // the unfinished runs that are not known to have steps
	waiting []*runSeries         // the series that may have a postponed run
}

type seriesKey struct{ owner, schedule string }

// A runSeries holds the runs of one schedule.
type runSeries struct {
	key       seriesKey
	runs      []Unit // oldest first
	isWaiting bool   // the series is in runTable.waiting
}

type orderedRun struct {
	series      *runSeries
	after       int  // the barrier position after all older tasks
	isPostponed bool // the run needs a job, but was taken from managedTable.due
}

func newRunTable() runTable {
	return runTable{series: make(map[seriesKey]*runSeries), runs: make(map[Unit]*orderedRun)}
}

// joinRuns registers an unfinished task if it is a scheduled run with ordered steps. It is idempotent.
func (b *Board) joinRuns(u Unit, spec *task.Spec) {
	t := &b.runs
	if !isOrderedRun(spec) || t.runs[u] != nil {
		return
	}
	if m := b.managed.byUnit[u]; m != nil && m.started {
		return
	}
	key := seriesKey{spec.Owner, spec.Schedule}
	if t.series[key] == nil {
		t.series[key] = &runSeries{key: key}
	}
	s := t.series[key]
	i, _ := slices.BinarySearchFunc(s.runs, u, Unit.compare)
	s.runs = slices.Insert(s.runs, i, u)
	t.runs[u] = &orderedRun{series: s, after: b.barrierEnd()}
	if b.leading {
		t.watch(s) // so that the barrier's reads start in this round
	}
}

func isOrderedRun(spec *task.Spec) bool {
	if spec.Workflow == nil || spec.ScheduledAt.IsZero() {
		return false
	}
	return slices.ContainsFunc(spec.Workflow.Plan, func(s task.Step) bool { return s.Spec.OrderKey != "" })
}

// leave removes a task that has its steps, has finished or was deleted.
func (t *runTable) leave(u Unit) {
	run := t.runs[u]
	if run == nil {
		return
	}
	delete(t.runs, u)
	s := run.series
	i, _ := slices.BinarySearchFunc(s.runs, u, Unit.compare)
	s.runs = slices.Delete(s.runs, i, i+1)
	if len(s.runs) == 0 {
		delete(t.series, s.key)
	}
}

func (t *runTable) watch(s *runSeries) {
	if !s.isWaiting {
		s.isWaiting = true
		t.waiting = append(t.waiting, s)
	}
}

// resetRuns renews the barrier positions at the start and end of a term. Call it after [Board.resetOrder].
func (b *Board) resetRuns() {
	t := &b.runs
	t.waiting = nil
	for _, run := range t.runs {
		run.after, run.isPostponed, run.series.isWaiting = b.barrierEnd(), false, false
	}
}

// postponeRun reports whether a task's job must wait for older runs. If so, [Board.resumeRuns] requests the job again.
func (b *Board) postponeRun(u Unit, m *managedTask) bool {
	run := b.runs.runs[u]
	if run == nil {
		return false
	}
	first, _ := b.firstActiveRun(run.series)
	createsSteps := m.stop == ""
	run.isPostponed = createsSteps && (first != u || !b.hasReadOlderTasks(run))
	if run.isPostponed {
		b.runs.watch(run.series)
	}
	return run.isPostponed
}

// resumeRuns requests a job for each postponed run whose turn has come.
func (b *Board) resumeRuns() {
	t := &b.runs
	t.waiting = slices.DeleteFunc(t.waiting, func(s *runSeries) bool {
		u, ok := b.firstActiveRun(s)
		if !ok {
			s.isWaiting = false
			return true
		}
		if run := t.runs[u]; run.isPostponed && b.hasReadOlderTasks(run) {
			run.isPostponed = false
			b.managed.due = append(b.managed.due, u)
		}
		return false
	})
}

// firstActiveRun returns the oldest run of a series that is creating its steps, or may be about to.
func (b *Board) firstActiveRun(s *runSeries) (Unit, bool) {
	for _, u := range s.runs {
		m, r := b.managed.byUnit[u], b.units.get(u)
		isIdle := isIdleManaged(r) && (m == nil || !m.isDue)
		if !isIdle && r.state != delayed {
			return u, true
		}
	}
	return Unit{}, false
}

func (b *Board) hasReadOlderTasks(run *orderedRun) bool {
	return b.advanceBarrier() && b.order.barrier.hasPassed(run.after)
}
