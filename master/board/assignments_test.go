package board

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

// assignment runs the board until it has planned exactly one Assign move, and returns that move
// unexecuted.
func (s *sim) assignment(t *testing.T) (id seq, m Move) {
	t.Helper()
	s.startTerm()
	s.register("w1")
	id = s.submit(simTask{})
	s.deliverListings()
	s.answerWithoutListings()
	if len(s.sent) != 1 || s.sent[0].Kind != Assign {
		t.Fatalf("sent %+v, want one assignment", s.sent)
	}
	m, s.sent = s.sent[0], nil
	return id, m
}

func TestTaskFinishedBeforeItsAssignmentIsConfirmed(t *testing.T) {
	s := newSim(t)
	id, m := s.assignment(t)
	r := s.execute(m, s.term)
	s.report("w1", id, "done", "done")
	s.deliverListings() // no further listing follows
	s.b.MoveEnded(m, r)
	s.untilIdle()
	if got := s.b.units.get(Unit{Task: id}).state; got != ended {
		t.Errorf("state = %d, want final", got)
	}
}

func TestListingFromBeforeAnAssignmentDoesNotEndIt(t *testing.T) {
	s := newSim(t)
	id, m := s.assignment(t)
	before := s.list("assign/w1")
	s.relist("assign/w1")
	r := s.execute(m, s.term)
	before(s.b)
	if got := len(s.b.workers.byName["w1"].assigned); got != 1 {
		t.Errorf("while the move is in flight, w1 has %d tasks, want 1", got)
	}
	s.b.MoveEnded(m, r)
	before(s.b)
	s.answerWithoutListings()
	if got := len(s.b.workers.byName["w1"].assigned); got != 1 {
		t.Errorf("after the older listing, w1 has %d tasks, want 1", got)
	}
	s.untilIdle()
	if got := s.b.units.get(Unit{Task: id}).state; got != assigned {
		t.Errorf("state = %d, want assigned", got)
	}
	if got := s.tasks[id].ran; got != 1 {
		t.Errorf("assigned %d times", got)
	}
}

// answerWithoutListings runs a few rounds and answers all questions, but delivers no listings.
func (s *sim) answerWithoutListings() {
	for range 3 {
		s.runRound()
		for _, q := range s.questions {
			s.b.Answered(q, s.answer(q))
		}
		s.questions = nil
	}
}

// A task can be assigned to two workers by hand.
func TestTaskWithTwoWorkersIsNotRunAgainWhenOneDies(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	s.register("w2")
	id := s.submit(simTask{})
	s.deliverListings()
	s.assign["w1"][id], s.assign["w2"][id] = task.Assignment{Attempt: 1}, task.Assignment{Attempt: 1}
	s.change("assign/w1", "assign/w2")
	s.deliverListings()
	s.kill("w1")
	s.untilIdle()
	if got := s.tasks[id]; got.ran != 0 || len(got.attempts) != 0 {
		t.Errorf("assigned %d times, attempts %q, want none", got.ran, got.attempts)
	}
	if len(s.assign["w1"]) != 0 {
		t.Error("the dead worker still has the assignment")
	}
	s.finishAll()
	s.wantStatus(t, id, "done")
}

func TestStaleListingOfDeadWorker(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	id := s.submit(simTask{})
	s.untilIdle()
	s.kill("w1")
	s.register("w2")
	s.deliverListings()
	s.answerWithoutListings()
	before := s.list("assign/w1")
	for _, m := range s.sent {
		s.b.MoveEnded(m, s.execute(m, s.term))
	}
	s.sent = nil
	before(s.b) // a stale listing from before the move
	s.answerWithoutListings()
	s.finishAll()
	s.wantStatus(t, id, "done")
	if got := s.tasks[id].ran; got != 2 {
		t.Errorf("assigned %d times, want 2", got)
	}
}

func TestWorkerThatDiedWhileItWasAssignedATask(t *testing.T) {
	s := newSim(t)
	id, m := s.assignment(t)
	r := s.execute(m, s.term)
	s.kill("w1")
	s.deliverListings()
	s.b.MoveEnded(m, r)
	s.register("w2")
	s.untilIdle()
	if got := s.workerWith(id); got != "w2" {
		t.Errorf("the task is assigned to %q, want w2", got)
	}
}

func TestStaleAnswerIsIgnored(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	id := s.submit(simTask{})
	s.deliverListings()
	s.runRound()
	q := s.questions[0]
	old := s.answer(q)
	s.questions = nil

	s.assign["w1"][id] = task.Assignment{Attempt: 1} // assigned by hand, and then interrupted
	s.change("assign/w1")
	s.deliverListings()
	s.report("w1", id, "interrupted", "")
	s.deliverListings()
	s.b.Answered(q, old)
	s.finishAll() // if the stale answer were used, the attempt number would be wrong
	s.wantStatus(t, id, "done")
}
