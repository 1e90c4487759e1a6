package board

import (
	"errors"
	"slices"
	"testing"

	"github.com/mwqueue/mw/task"
)

// A retrySim is a board with a failed task and its retry, which are both in the history. The test
// answers the reads of the failed task's outcome.
type retrySim struct {
	*sim
	outcomeReads []Question
}

const failedRun, retryRun seq = 100, 101

func newRetrySim(t *testing.T) *retrySim {
	s := &retrySim{sim: newSim(t)}
	s.b.classes.supported = append(slices.Clip(s.b.classes.supported), task.WordAfterRetries)
	s.history[failedRun], s.history[retryRun], s.next = "failed", "done", 200
	s.startTerm()
	s.register("old")
	s.untilIdle()
	return s
}

// plan answers all other reads, and returns the moves that concern a task. It does not execute them.
func (s *retrySim) plan(id seq) (moves []Move) {
	s.deliverListings()
	for range 10 {
		s.b.Tick(s.clock)
		for _, q := range s.b.Questions() {
			if q.CountRetries {
				s.outcomeReads = append(s.outcomeReads, q)
			} else {
				s.b.Answered(q, s.answer(q))
			}
		}
		moves = append(moves, s.b.Moves(100)...)
	}
	return slices.DeleteFunc(moves, func(m Move) bool { return m.Unit.Task != id })
}

func (s *retrySim) answerOutcome(t *testing.T, a Answer) {
	t.Helper()
	if len(s.outcomeReads) != 1 {
		t.Fatalf("%d outcomes are being read, want 1", len(s.outcomeReads))
	}
	s.b.Answered(shift(&s.outcomeReads), a)
}

// An older worker would pass the failed run's result to the dependent.
func TestDependentOfRetryNeedsCapability(t *testing.T) {
	s := newRetrySim(t)
	s.knows["upgraded"] = []string{task.WordAfterRetries}
	s.register("upgraded")
	s.untilIdle()
	id := s.submit(simTask{after: after("", failedRun)})
	s.plan(id)
	s.answerOutcome(t, Answer{Ended: true, Status: task.StatusDone, Runs: []task.ID{retryRun.TaskID()}})
	if moves := s.plan(id); len(moves) != 1 || moves[0].To != "upgraded" {
		t.Errorf("got %v, want an assignment to the upgraded worker", moves)
	}
	if c := s.b.classes.of(s.b.units.get(Unit{Task: id})); !slices.Contains(c.requires, task.WordAfterRetries) {
		t.Errorf("the class requires %q", c.requires)
	}
}

// A read may miss a retry that was submitted after the read started, so it must not skip a later dependent.
func TestOutcomeReadDecidesOnlyEarlierDependents(t *testing.T) {
	s := newRetrySim(t)
	s.plan(s.submit(simTask{after: after("", failedRun)}))
	later := s.submit(simTask{after: after("", failedRun)})
	s.plan(later)
	s.answerOutcome(t, Answer{Ended: true, Status: task.StatusFailed})
	if moves := s.plan(later); len(moves) > 0 {
		t.Fatalf("after the first read: got %v, want no move", moves)
	}
	s.answerOutcome(t, Answer{Err: errors.New("refused")})
	s.clock = s.clock.Add(parkTime)
	s.plan(later)
	s.answerOutcome(t, Answer{Ended: true, Status: task.StatusFailed})
	if moves := s.plan(later); len(moves) != 1 || moves[0].Kind != Skip {
		t.Errorf("got %v, want a skip", moves)
	}
}
