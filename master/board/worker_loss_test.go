package board

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// A task that finished just before its worker died must not run again, whichever listing arrives
// first.
func TestTaskReportedBeforeItsWorkerDiedIsNotRunAgain(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	id := s.submit(simTask{})
	s.untilIdle()
	s.report("w1", id, "done", "done")
	s.kill("w1")
	s.list("workers")(s.b) // the death is reported before the assignment listing
	s.register("w2")
	s.finishAll()
	if got := s.tasks[id].ran; got != 1 {
		t.Errorf("ran %d times, want once", got)
	}
}

// A worker's process is dead, but its session has not expired. Its registration is deleted in the
// same batch that moves its tasks.
func TestTasksOfADeadProcessDoNotWaitForItsSession(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	first, second := s.submit(simTask{}), s.submit(simTask{})
	s.untilIdle()
	s.register("w2")
	s.deliverListings()
	s.die("w1")
	s.runRound()
	for _, q := range s.questions {
		if s.runRound(); len(s.sent) > 0 {
			t.Errorf("moves before all tasks were read: %v", s.sent)
		}
		s.b.Answered(q, s.answer(q))
	}
	s.questions = nil
	s.runRound()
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

// On a busy cluster, some read of a completed task is always in flight. Recovery must not wait for
// those reads.
func TestRecoveryDoesNotWaitForUnrelatedReads(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	lost := s.submit(simTask{})
	s.untilIdle()
	s.register("w2")
	s.slots = 3
	s.deliverListings()
	other := s.submit(simTask{})
	for range 3 {
		s.step()
	}
	if s.workerWith(lost) != "w1" || s.workerWith(other) != "w2" {
		t.Fatalf("with %q and %q", s.workerWith(lost), s.workerWith(other))
	}
	s.report("w2", other, "done", "done")
	s.deliverListings()
	s.runRound()
	s.die("w1")
	s.runRound()
	for _, q := range s.questions {
		if q.Unit.Task == lost {
			s.b.Answered(q, s.answer(q))
		}
	}
	s.runRound()
	if !slices.ContainsFunc(s.sent, func(m Move) bool { return m.Kind == Reassign && m.Unit.Task == lost }) {
		t.Errorf("moves = %v, want a Reassign of the lost task; questions = %v", s.sent, s.questions)
	}
}

func TestTaskWhoseWorkersDieBecomesDead(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	id := s.submit(simTask{})
	for n := range simLimits.MaxLost {
		w := fmt.Sprintf("w%d", n)
		s.register(w)
		s.untilIdle()
		if got := s.workerWith(id); got != w {
			t.Fatalf("after %d deaths the task is assigned to %q, want %s", n, got, w)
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

// A live worker reports an attempt as lost if the process that supervises its commands (the guard)
// is killed. Such attempts count toward MaxLost too.
func TestTaskThatWorkersReportAsLostBecomesDead(t *testing.T) {
	s := newSim(t)
	s.startTerm()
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
	s.startTerm()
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
	s.startTerm()
	s.register("a-00000001")
	id := s.submit(simTask{})
	s.untilIdle()
	s.kill("a-00000001")
	s.register("a-00000002")
	s.register("b-00000001")
	s.untilIdle()
	if got := s.workerWith(id); got != "b-00000001" {
		t.Errorf("after a's death the task is assigned to %q, want b", got)
	}
}

func TestLostTaskIsRequeuedWithoutCapacity(t *testing.T) {
	s := newSim(t)
	s.startTerm()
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

// A task is assigned by hand to several workers, and all of them die. The deaths are reported in a
// single listing, before the term begins, or one by one.
func TestTaskInTheListsOfSeveralDeadWorkersRunsAgain(t *testing.T) {
	for _, dead := range []int{2, 3, 4} {
		for _, when := range []string{"simultaneously", "before the term", "one by one"} {
			t.Run(fmt.Sprintf("%d %s", dead, when), func(t *testing.T) {
				s := newSim(t)
				s.startTerm()
				s.register("w1")
				id := s.submit(simTask{})
				s.untilIdle()
				for n := 2; n <= dead; n++ {
					w := fmt.Sprintf("w%d", n)
					s.register(w)
					s.assign[w][id] = s.assign["w1"][id]
					s.deliverListings()
				}
				for n := 1; n <= dead; n++ {
					s.kill(fmt.Sprintf("w%d", n))
					if when == "one by one" {
						s.deliverListings()
						s.runRound()
					}
				}
				if when == "before the term" {
					s.startTerm()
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

// One of the two workers that hold a task dies while the task is being read for the other worker.
func TestDuplicateAssignmentIsRemovedFromDeadWorker(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	s.register("w2")
	id := s.submit(simTask{})
	s.untilIdle()
	both := s.assign[s.workerWith(id)][id]
	s.assign["w1"][id], s.assign["w2"][id] = both, both
	s.change("assign/w1", "assign/w2")
	s.deliverListings()
	s.kill("w1")
	s.deliverListings()
	s.b.reads.addUrgent(Question{Unit: Unit{Task: id}, Worker: "w2"})
	s.untilIdle()
	if len(s.assign) != 1 || s.workerWith(id) != "w2" {
		t.Errorf("/assign = %v, want the task with w2 alone", s.assign)
	}
}

// A worker marks an at-most-once task as started before it runs the task. If the worker dies, a
// marked task ends, and an unmarked task is reassigned like any other.
func TestTaskThatRunsAtMostOnceEndsWithItsWorker(t *testing.T) {
	s := newSim(t)
	s.startTerm()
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

// saturatedSim returns a simulation that is prepared for a mass failure: all slots are occupied,
// and more tasks are waiting.
func saturatedSim(t testing.TB, workers, slots int) *sim {
	s := newSim(t)
	s.slots = slots
	s.startTerm()
	for n := range workers {
		s.register(fmt.Sprint("w", n))
	}
	for range workers * slots {
		s.submit(simTask{})
	}
	for s.b.units.count[assigned] < workers*slots {
		s.step()
	}
	for range workers * slots / 2 {
		s.submit(simTask{})
	}
	s.settle()
	s.massFailures = true
	return s
}

// killHalf kills every second worker at once, and returns their tasks, oldest first.
func (s *sim) killHalf() (lost []seq) {
	for n, w := range slices.Sorted(maps.Keys(s.workers)) {
		if n%2 == 0 {
			for _, id := range slices.Sorted(maps.Keys(s.assign[w])) {
				s.start(w, id)
				lost = append(lost, id)
			}
			s.die(w)
		}
	}
	slices.Sort(lost)
	return lost
}

// Half of the workers die at once. Their tasks are reassigned in their original order, before
// younger tasks.
func TestMassFailureKeepsOrder(t *testing.T) {
	s := saturatedSim(t, 40, 5)
	lost := s.killHalf()
	var order []seq
	began := make(map[seq]int)
	for _, id := range lost {
		began[id] = s.tasks[id].ran
	}
	for round := 0; len(order) < len(lost); round++ {
		if round > 1000 {
			t.Fatalf("%d of %d run again", len(order), len(lost))
		}
		s.settle()
		var came []seq
		for _, id := range lost {
			if s.tasks[id].ran > began[id] && !slices.Contains(order, id) {
				came = append(came, id)
			}
		}
		order = append(order, came...)
		for _, w := range slices.Sorted(maps.Keys(s.workers)) { // each worker completes one task
			if held := slices.Sorted(maps.Keys(s.assign[w])); len(held) > 0 {
				s.report(w, held[0], "done", "done")
			}
		}
		s.clock = s.clock.Add(time.Second)
	}
	if !slices.Equal(order, lost) {
		t.Errorf("they run again in the order %v, want %v", order, lost)
	}
}

// Tasks whose workers die in several mass failures are not treated as suspected poison tasks, and
// so do not run in isolation.
func TestMassFailuresCreateNoSuspects(t *testing.T) {
	s := saturatedSim(t, 64, 2)
	for range 2 {
		lost := s.killHalf()
		s.settle()
		for _, w := range slices.Sorted(maps.Keys(s.workers)) {
			for _, id := range slices.Sorted(maps.Keys(s.assign[w])) {
				s.report(w, id, "done", "done") // frees capacity for the lost tasks
			}
		}
		s.clock = s.clock.Add(time.Minute)
		s.settle()
		if got := s.tasks[lost[0]].ran; got < 2 {
			t.Fatalf("%d ran %d times", lost[0], got)
		}
	}
	most := 0
	for w := range s.workers {
		if !s.dead[w] {
			most += s.slots
		}
	}
	if got := s.b.units.count[assigned]; got != most {
		t.Errorf("%d tasks run, want %d", got, most)
	}
	for u, r := range s.b.units.all() {
		if r.isSuspect() {
			t.Fatalf("%d is a suspect", u.Task)
		}
	}
}

func TestPausedWorkerGetsTasksWhenItIsResumedOrTheLimitHasPassed(t *testing.T) {
	for _, isResumed := range []bool{true, false} {
		s := newSim(t)
		s.startTerm()
		s.register("w1")
		s.untilIdle()
		s.b.PauseWorkers(func(task.Direct) bool { return true }, time.Hour)
		s.submit(simTask{})
		s.untilIdle()
		if len(s.assign["w1"]) != 0 {
			t.Fatal("a paused worker got a task")
		}
		if isResumed {
			s.b.ResumeWorker("w1")
		} else {
			s.clock = s.clock.Add(time.Hour)
		}
		s.untilIdle()
		if len(s.assign["w1"]) != 1 {
			t.Errorf("resumed=%t: the worker got no task after its pause", isResumed)
		}
	}
}

func TestVanishedTemporaryHostIsNotACrash(t *testing.T) {
	for _, c := range []struct{ isTemporary, hasCrashed, want bool }{
		{false, false, true},
		{true, false, false},
		{true, true, true},
	} {
		s := newSim(t)
		s.startTerm()
		s.register("w1")
		s.submit(simTask{})
		s.untilIdle()
		s.b.WorkerRegistered("w1", task.Registration{Slots: 1, Temporary: c.isTemporary}.Encode())
		s.b.TakeNews()
		if c.hasCrashed {
			s.b.WorkerDied("w1")
		}
		s.kill("w1")
		s.list("workers")(s.b)
		news := s.b.TakeNews()
		if len(news) != 1 || news[0].Kind != WorkerLeft || news[0].Count != 1 || news[0].Died != c.want {
			t.Errorf("%+v: got %+v", c, news)
		}
	}
}
