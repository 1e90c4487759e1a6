package board

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestCancelOfWaitingHeldFinalAndUnknownTask(t *testing.T) {
	s := newSim(t)
	s.slots = 1
	s.startTerm()
	s.register("w1")
	heldTask := s.submit(simTask{})
	waitingTask := s.submit(simTask{})
	s.untilIdle()
	c1 := s.submit(simTask{control: "cancel", target: waitingTask})
	c2 := s.submit(simTask{control: "cancel", target: heldTask})
	s.untilIdle()
	c3 := s.submit(simTask{control: "cancel", target: heldTask})
	c4 := s.submit(simTask{control: "cancel", target: 4711})
	c5 := s.submit(simTask{control: "dance", target: heldTask})
	c6 := s.submit(simTask{control: "cancel", target: c1})
	s.untilIdle()
	for id, want := range map[seq]string{
		heldTask: "cancelled", waitingTask: "cancelled",
		c1: "done", c2: "done", c3: "done", c4: "failed", c5: "failed", c6: "failed",
	} {
		s.wantStatus(t, id, want)
	}
	if got := s.tasks[heldTask].attempts; !slices.Equal(got, []string{"cancelled"}) {
		t.Errorf("attempts of the cancelled running task = %q", got)
	}
	if got := s.tasks[waitingTask].ran; got != 0 {
		t.Errorf("the cancelled waiting task ran %d times", got)
	}
}

// If the worker supports cancellation, a cancel request completes only after the worker has stopped
// the task, even across a failover.
func TestCancelledUnitStaysAssignedUntilStopped(t *testing.T) {
	tests := []struct {
		name          string
		then          func(s *sim, id seq) // runs after the worker has received the order
		status, order string
		attempts      []string
	}{
		{"its worker ends it", func(s *sim, id seq) { s.report("w1", id, "cancelled", "cancelled") }, "cancelled", "done", []string{"cancelled"}},
		{"it has ended by itself", func(s *sim, id seq) { s.report("w1", id, "done", "done") }, "done", "failed", []string{"done"}},
		{"its worker dies", func(s *sim, _ seq) { s.kill("w1") }, "cancelled", "done", []string{"cancelled"}},
		{"in another term", func(s *sim, id seq) {
			s.b.StandBy()
			s.startTerm()
			s.untilIdle()
			s.report("w1", id, "cancelled", "cancelled")
		}, "cancelled", "done", []string{"cancelled"}},
		{"another term begins with a dead worker", func(s *sim, _ seq) {
			s.kill("w1")
			s.b = New(simLimits, s.clock)
			clear(s.read)
			s.startTerm()
		}, "cancelled", "done", []string{"cancelled"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSim(t)
			s.startTerm()
			s.cancels["w1"], s.cancels["w2"] = true, true
			s.register("w1")
			id := s.submit(simTask{})
			s.untilIdle()
			s.register("w2")
			c := s.submit(simTask{control: "cancel", target: id})
			s.untilIdle()
			s.wantStatus(t, id, "")
			s.wantStatus(t, c, "")
			if counts := s.b.Counts(); counts.Assigned != 1 || counts.Cancelling != 1 {
				t.Errorf("counts = %+v, want one assigned, which is cancelling", counts)
			}
			tt.then(s, id)
			s.untilIdle()
			s.wantStatus(t, id, tt.status)
			s.wantStatus(t, c, tt.order)
			if got := s.tasks[id].attempts; !slices.Equal(got, tt.attempts) {
				t.Errorf("attempts = %q, want %q", got, tt.attempts)
			}
		})
	}
}

// A cancel request is executed even if thousands of older tasks are waiting.
func TestCancelDoesNotWaitForTheQueue(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	for range 3000 {
		s.submit(simTask{})
	}
	s.untilIdle()
	target := s.submit(simTask{})
	c := s.submit(simTask{control: "cancel", target: target})
	s.untilIdle()
	s.wantStatus(t, c, "done")
	s.wantStatus(t, target, "cancelled")
}

// Listings arrive faster than reads complete.
func TestDirectiveIsNotForgottenAmongManyListings(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	target := s.submit(simTask{})
	c := s.submit(simTask{control: "cancel", target: target})
	for range 3 * maxArrivals {
		s.submit(simTask{})
		s.deliverListings()
	}
	if got := len(s.b.reads.arrivals); got > maxArrivals {
		t.Errorf("%d listings remembered, want at most %d", got, maxArrivals)
	}
	s.untilIdle()
	s.wantStatus(t, c, "done")
}

// If /tasks is large, the master discovers new tasks by probing the next sequence numbers. A task
// whose number was chosen by hand is discovered later, so a cancel request can arrive before its
// target.
func TestCancelOfUnlistedTask(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.deliverListings()
	const chosen = seq(4711)
	s.tasks[chosen] = &simTask{}
	c := s.submit(simTask{control: "cancel", target: chosen})
	s.b.TasksAdded([]string{string(c.TaskID())})
	for range 10 {
		s.runRound()
		for _, q := range s.questions {
			s.b.Answered(q, s.answer(q))
		}
		for _, m := range s.sent {
			s.b.MoveEnded(m, s.execute(m, s.term))
		}
		s.questions, s.sent = nil, nil
	}
	s.wantStatus(t, c, "done")
	s.wantStatus(t, chosen, "cancelled")
}

// Many cancel requests arrive together, and all of their targets must be read first.
func TestManyCancelsReadEachTargetOnce(t *testing.T) {
	s := newSim(t)
	s.slots = 1000
	s.startTerm()
	s.register("w1")
	const tasks = 500
	for range tasks {
		s.submit(simTask{})
	}
	s.untilIdle()
	s.clock = s.clock.Add(time.Hour / 2) // the earlier reads are stale
	for target := range seq(tasks) {
		s.submit(simTask{control: "cancel", target: target + 1})
	}
	asked := 0
	for range 200 {
		s.runRound()
		asked += len(s.questions)
		s.step()
	}
	for target := range seq(tasks) {
		s.wantStatus(t, target+1, "cancelled")
	}
	if most := 2 * tasks; asked > most {
		t.Errorf("%d questions about %d cancels and as many targets, want at most %d", asked, tasks, most)
	}
}

// releaseAll submits a release request for every held task.
func (s *sim) releaseAll() {
	for _, id := range slices.Sorted(maps.Keys(s.tasks)) {
		if s.tasks[id].hold.held {
			s.submit(simTask{control: task.ControlRelease, target: id})
		}
	}
}

// A held task is not assigned until it is released, even across a failover.
func TestHeldTaskWaitsForItsRelease(t *testing.T) {
	tests := []struct {
		name string
		then func(s *sim)
	}{
		{"one master", func(*sim) {}},
		{"a standby takes over", func(s *sim) { s.b.StandBy(); s.startTerm() }},
		{"a master starts cold", func(s *sim) { s.b = New(simLimits, s.clock); clear(s.read); s.startTerm() }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSim(t)
			s.startTerm()
			submitted := s.submit(simTask{hold: hold{held: true}})
			waits := s.submit(simTask{})
			s.submit(simTask{control: task.ControlHold, target: waits})
			free := s.submit(simTask{})
			s.untilIdle()
			tt.then(s)
			s.register("w1")
			s.finishAll()
			s.wantStatus(t, submitted, "")
			s.wantStatus(t, waits, "")
			s.wantStatus(t, free, "done")
			if c := s.b.Counts(); c.Held != 2 || c.Waiting != 0 {
				t.Errorf("counts = %+v, want two held and none waiting", c)
			}
			s.releaseAll()
			s.finishAll()
			s.wantStatus(t, submitted, "done")
			s.wantStatus(t, waits, "done")
		})
	}
}

// A standby has read a task as held. The leader then releases the task and fails.
func TestReleaseBeforeATakeoverCounts(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	id := s.submit(simTask{hold: hold{held: true}})
	s.untilIdle()
	s.b.StandBy()
	s.tasks[id].hold = hold{hasZnode: true}
	s.startTerm()
	s.register("w1")
	s.finishAll()
	s.wantStatus(t, id, "done")
}

// A hold does not stop a running task. It applies if the task has to run again.
func TestHoldOfARunningTask(t *testing.T) {
	tests := []struct {
		name   string
		then   func(s *sim, id seq)
		status string // the status before the release
	}{
		{"it ends", func(s *sim, id seq) { s.report("w1", id, "done", "done") }, "done"},
		{"it is interrupted", func(s *sim, id seq) { s.report("w1", id, "interrupted", "") }, ""},
		{"its worker dies", func(s *sim, _ seq) { s.kill("w1") }, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSim(t)
			s.startTerm()
			s.register("w1")
			id := s.submit(simTask{})
			s.untilIdle()
			s.register("w2")
			order := s.submit(simTask{control: task.ControlHold, target: id})
			s.untilIdle()
			s.wantStatus(t, order, "done")
			if w := s.workerWith(id); w != "w1" {
				t.Fatalf("the task is assigned to %q, want w1", w)
			}
			tt.then(s, id)
			s.finishAll()
			s.wantStatus(t, id, tt.status)
			s.releaseAll()
			s.finishAll()
			if s.tasks[id].status != "done" {
				t.Errorf("status after the release = %q, want done", s.tasks[id].status)
			}
		})
	}
}

// A new master has not read the running tasks. It must be able to hold such a task, even if the
// task has a hold znode from an earlier hold and release.
func TestHoldOfTaskReleasedInEarlierTerm(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	id := s.submit(simTask{hold: hold{hasZnode: true}})
	s.submit(simTask{}) // Add a second task, because the board always reads a task that is alone on its worker.
	s.register("w1")
	s.untilIdle()
	s.b.StandBy()
	s.startTerm()
	order := s.submit(simTask{control: task.ControlHold, target: id})
	s.settle()
	s.wantStatus(t, order, "done")
	if !s.tasks[id].hold.held || s.workerWith(id) != "w1" {
		t.Errorf("held: %v, with %q; want it held, with w1", s.tasks[id].hold.held, s.workerWith(id))
	}
}

// A held task can be cancelled, and a finished task cannot be held.
func TestHeldTaskIsCancelled(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	id := s.submit(simTask{hold: hold{held: true}})
	s.submit(simTask{control: task.ControlCancel, target: id})
	s.untilIdle()
	s.wantStatus(t, id, "cancelled")
	late := s.submit(simTask{control: task.ControlHold, target: id})
	s.untilIdle()
	s.wantStatus(t, late, "failed")
}

// A new master reads its tasks in any order, so it can find a request before an older request.
func TestHoldWaitsForOlderUnreadRequest(t *testing.T) {
	for _, verbs := range [][2]string{{task.ControlRelease, task.ControlHold}, {task.ControlHold, task.ControlRelease}} {
		s := newSim(t)
		id := s.submit(simTask{})
		older := s.submit(simTask{control: verbs[0], target: id})
		newer := s.submit(simTask{control: verbs[1], target: id})
		s.startTerm()
		var late []Question
		for range 10 {
			s.runRound()
			s.questions = slices.DeleteFunc(s.questions, func(q Question) bool {
				if q.Unit.Task == older {
					late = append(late, q)
				}
				return q.Unit.Task == older
			})
			s.step()
		}
		s.questions = late
		s.untilIdle()
		s.wantStatus(t, older, "done")
		s.wantStatus(t, newer, "done")
		if got, want := s.tasks[id].hold.held, verbs[1] == task.ControlHold; got != want {
			t.Errorf("after %v: held is %t, want %t", verbs, got, want)
		}
	}
}
