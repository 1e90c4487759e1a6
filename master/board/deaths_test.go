package board

import (
	"fmt"
	"slices"
	"testing"
)

// The ancestor read /status on the live path never, and ran such a task again.
func TestTaskReportedBeforeItsWorkerDiedIsNotRunAgain(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	id := s.submit(simTask{})
	s.untilIdle()
	s.report("w1", id, "done", "done")
	s.kill("w1")
	s.list("workers")(s.b) // heard before the list of its assignments
	s.register("w2")
	s.finishAll()
	if got := s.tasks[id].ran; got != 1 {
		t.Errorf("ran %d times, want once", got)
	}
}

// A worker's process is gone and its session is not. Its registration goes in the same
// transaction as its tasks, and it is given nothing in between.
func TestTasksOfADeadProcessDoNotWaitForItsSession(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	first, second := s.submit(simTask{}), s.submit(simTask{})
	s.untilIdle()
	s.register("w2")
	s.hear()
	s.die("w1")
	s.play()
	for _, q := range s.questions {
		if s.play(); len(s.sent) > 0 {
			t.Errorf("moves before all tasks were read: %v", s.sent)
		}
		s.b.Answered(q, s.answer(q))
	}
	s.questions = nil
	s.play()
	var kinds []string
	for _, m := range s.sent {
		kinds = append(kinds, m.Kind.String()+" "+m.From)
	}
	if want := []string{"deregister w1", "reassign w1", "reassign w1"}; !slices.Equal(kinds, want) {
		t.Errorf("moves = %q, want %q", kinds, want)
	}
	s.untilIdle()
	if got := s.workerWith(first) + s.workerWith(second); got != "w2w2" || s.workers["w1"] {
		t.Errorf("with %s; workers = %v", got, s.workers)
	}
}

// While others complete tasks all the time, there is always a question open about one of those.
func TestTasksOfADeadWorkerDoNotWaitForWhatOthersComplete(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	lost := s.submit(simTask{})
	s.untilIdle()
	s.register("w2")
	s.slots = 3
	s.hear()
	other := s.submit(simTask{})
	for range 3 {
		s.step()
	}
	if s.workerWith(lost) != "w1" || s.workerWith(other) != "w2" {
		t.Fatalf("with %q and %q", s.workerWith(lost), s.workerWith(other))
	}
	s.report("w2", other, "done", "done")
	s.hear()
	s.play()
	s.die("w1")
	s.play()
	for _, q := range s.questions {
		if q.Unit.Task == lost {
			s.b.Answered(q, s.answer(q))
		}
	}
	s.play()
	if !slices.ContainsFunc(s.sent, func(m Move) bool { return m.Kind == Reassign && m.Unit.Task == lost }) {
		t.Errorf("moves = %v, none of the lost task; questions = %v", s.sent, s.questions)
	}
}

func TestTaskWhoseWorkersDieBecomesDead(t *testing.T) {
	s := newSim(t)
	s.begin()
	id := s.submit(simTask{})
	for n := range simLimits.MaxLost {
		w := fmt.Sprintf("w%d", n)
		s.register(w)
		s.untilIdle()
		if got := s.workerWith(id); got != w {
			t.Fatalf("after %d deaths %q has it, want %s", n, got, w)
		}
		s.start(w, id)
		s.kill(w)
		s.untilIdle()
	}
	s.wantStatus(t, id, "dead")
	if got := len(s.tasks[id].attempts); got != simLimits.MaxLost {
		t.Errorf("attempts = %d, want %d", got, simLimits.MaxLost)
	}
	s.register("w9")
	s.finishAll()
	if got := s.tasks[id].ran; got != simLimits.MaxLost {
		t.Errorf("ran %d times, want %d", got, simLimits.MaxLost)
	}
}

// A worker whose guard was killed reports so itself.
func TestTaskThatWorkersReportAsLostBecomesDead(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	id := s.submit(simTask{})
	for range simLimits.MaxLost {
		s.untilIdle()
		s.report("w1", id, "lost by w1", "")
	}
	s.untilIdle()
	s.wantStatus(t, id, "dead")
}

func TestInterruptedAttemptsAreNotCharged(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	id := s.submit(simTask{})
	for range 3 * simLimits.MaxLost {
		s.untilIdle()
		s.report("w1", id, "interrupted", "")
	}
	s.finishAll()
	s.wantStatus(t, id, "done")
}

func TestTaskIsKeptAwayFromTheMachineItDiedOn(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("a-00000001")
	id := s.submit(simTask{})
	s.untilIdle()
	s.kill("a-00000001")
	s.register("a-00000002")
	s.register("b-00000001")
	s.untilIdle()
	if got := s.workerWith(id); got != "b-00000001" {
		t.Errorf("after a's death %q has it, want b", got)
	}
}

func TestTaskOfDeadWorkerIsQueuedAgainWhenNobodyHasRoom(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	id := s.submit(simTask{})
	s.untilIdle()
	s.kill("w1")
	s.untilIdle()
	if got := s.tasks[id].attempts; !slices.Equal(got, []string{"lost by w1"}) {
		t.Errorf("attempts = %q, want one lost", got)
	}
	if len(s.assign) != 0 {
		t.Errorf("/assign = %v, want empty", s.assign)
	}
	s.register("w2")
	s.finishAll()
	s.wantStatus(t, id, "done")
}

// A person assigns a task to more workers, and all of them die: in one listing,
// before the term, or one after the other.
func TestTaskInTheListsOfSeveralDeadWorkersRunsAgain(t *testing.T) {
	for _, dead := range []int{2, 3, 4} {
		for _, when := range []string{"at once", "before the term", "by and by"} {
			t.Run(fmt.Sprintf("%d %s", dead, when), func(t *testing.T) {
				s := newSim(t)
				s.begin()
				s.register("w1")
				id := s.submit(simTask{})
				s.untilIdle()
				for n := 2; n <= dead; n++ {
					w := fmt.Sprintf("w%d", n)
					s.register(w)
					s.assign[w][id] = s.assign["w1"][id]
					s.hear()
				}
				for n := 1; n <= dead; n++ {
					s.kill(fmt.Sprintf("w%d", n))
					if when == "by and by" {
						s.hear()
						s.play()
					}
				}
				if when == "before the term" {
					s.begin()
				}
				s.untilIdle()
				s.register("last")
				s.finishAll()
				s.wantStatus(t, id, "done")
				if len(s.assign) != 1 {
					t.Errorf("/assign = %v, want the list of the last worker alone", s.assign)
				}
			})
		}
	}
}

// One of two workers that have a task dies, while what the task is is looked up
// for another reason.
func TestTaskIsTakenOffTheDeadOneOfTwoWorkers(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	s.register("w2")
	id := s.submit(simTask{})
	s.untilIdle()
	both := s.assign[s.workerWith(id)][id]
	s.assign["w1"][id], s.assign["w2"][id] = both, both
	s.change("assign/w1", "assign/w2")
	s.hear()
	s.kill("w1")
	s.hear()
	s.b.reads.addUrgent(Question{Unit: Unit{Task: id}, Worker: "w2"})
	s.untilIdle()
	if len(s.assign) != 1 || s.workerWith(id) != "w2" {
		t.Errorf("/assign = %v, want the task with w2 alone", s.assign)
	}
}

// What runs at most once says so before its start. Until then it is like any other.
func TestTaskThatRunsAtMostOnceEndsWithItsWorker(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	begun, waiting := s.submit(simTask{once: true}), s.submit(simTask{once: true})
	s.untilIdle()
	s.start("w1", begun)
	s.kill("w1")
	s.register("w2")
	s.untilIdle()
	s.wantStatus(t, begun, "lost")
	if got := s.workerWith(waiting); got != "w2" || len(s.tasks[waiting].attempts) != 0 {
		t.Errorf("the other is with %q after %q, want w2 and no attempt", got, s.tasks[waiting].attempts)
	}
}
