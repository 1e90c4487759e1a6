package board

import (
	"slices"
	"testing"
	"time"
)

func TestHandedBackTaskDoesNotPingPong(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	id := s.submit(simTask{})
	for range 3 {
		s.step()
	}
	for range 1000 { // for 10 s, the worker hands back everything
		s.report("w1", id, "", "")
		s.step()
		s.clock = s.clock.Add(10 * time.Millisecond)
	}
	if got := s.tasks[id].ran; got > 8 {
		t.Errorf("assigned %d times within 10 s to a worker that hands it back", got)
	}
}

func TestWorkerGetsTasksAsSoonAsItsBlockEnds(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	running, returned := s.submit(simTask{}), s.submit(simTask{})
	s.untilIdle()
	steps := func() { // The clock stands still, so no pause can expire.
		for range 5 {
			s.step()
		}
	}
	s.blocked = map[string]bool{"w1": true}
	steps()
	s.report("w1", returned, "", "")
	steps()
	s.report("w1", running, "done", "done")
	steps()
	if got := len(s.assign["w1"]); got != 0 {
		t.Fatalf("the blocked worker has %d tasks, want 0", got)
	}
	s.blocked = nil
	steps()
	if got := len(s.assign["w1"]); got != 1 {
		t.Errorf("the recovered worker has %d tasks, want 1", got)
	}
}

// If ZooKeeper rejects all assignments to a worker, that worker always appears to have the most
// free slots. It must not block tasks that could run elsewhere.
func TestUnfitWorkerDoesNotBlockTasks(t *testing.T) {
	s := newSim(t)
	s.slots = 100
	s.startTerm()
	s.register("bad")
	s.unfit["bad"] = true
	s.untilIdle()
	s.slots = 2
	s.register("w1")
	dead := s.submit(simTask{})
	s.submit(simTask{})
	for range 10 {
		s.step()
	}
	if got := len(s.assign["w1"]); got != 2 {
		t.Fatalf("w1 has %d tasks after 10 rounds in which no time passed, want 2", got)
	}
	s.register("w2")
	s.kill("w1")
	for range 10 {
		s.step()
	}
	if got := s.workerWith(dead); got != "w2" {
		t.Errorf("the dead worker's task is with %q after 10 rounds, want w2", got)
	}
	refusals := 0
	for _, n := range s.b.TakeNews() {
		if n.Kind == WorkerRefuses {
			refusals++
		}
	}
	if refusals != 1 {
		t.Errorf("got %d WorkerRefuses events, want 1", refusals)
	}
	s.unfit["bad"] = false
	for range 10 {
		s.submit(simTask{})
	}
	s.untilIdle()
	if len(s.assign["bad"]) == 0 {
		t.Error("the repaired worker gets no tasks")
	}
}

// A worker's assignment list may exist before its registration.
func TestListOfUnknownWorkerIsNotRemovedAtOnce(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	delete(s.workers, "w1")
	for range 10 {
		s.step()
	}
	if s.assign["w1"] == nil {
		t.Error("the list was removed immediately")
	}
	s.untilIdle() // 200 s
	if s.assign["w1"] != nil {
		t.Error("the list was never removed")
	}
}

// A cancelled command takes ten seconds to stop. Its slot stays occupied for that long.
func TestCancelledTaskCountsUntilItIsStopped(t *testing.T) {
	s := newSim(t)
	s.slots, s.stopping = 1, make(map[string]int)
	s.startTerm()
	s.register("w1")
	first := s.submit(simTask{})
	s.untilIdle()
	s.submit(simTask{control: "cancel", target: first})
	second := s.submit(simTask{})
	cancelled := s.clock
	for s.tasks[first].status == "" {
		s.step()
	}
	pass := func(until time.Duration) {
		for s.clock.Before(cancelled.Add(until)) {
			s.deliver("workers")
			s.step()
			s.clock = s.clock.Add(10 * time.Millisecond)
			if s.workerWith(second) != "" {
				t.Fatalf("assigned %v after the cancel, while the slot is taken", s.clock.Sub(cancelled))
			}
		}
	}
	pass(100 * time.Millisecond)
	s.stopping["w1"] = 1
	pass(10 * time.Second)
	s.stopping["w1"] = 0
	s.deliver("workers")
	s.step()
	if got := s.workerWith(second); got != "w1" {
		t.Errorf("after the slot was free, %q has the next task, want w1", got)
	}
}

// A cancelled task's slot becomes free after stopGrace, without any confirmation from the worker.
// Most commands stop immediately, and a manual worker never reports that it is stopping a command.
func TestCancelledTaskFreesSlotAfterGracePeriod(t *testing.T) {
	s := newSim(t)
	s.slots = 1
	s.startTerm()
	s.register("w1")
	first := s.submit(simTask{})
	s.untilIdle()
	s.submit(simTask{control: "cancel", target: first})
	second := s.submit(simTask{})
	began := s.clock
	for s.workerWith(second) == "" {
		s.step()
		s.clock = s.clock.Add(10 * time.Millisecond)
		if took := s.clock.Sub(began); took > 500*time.Millisecond {
			t.Fatalf("not assigned %v after the cancel", took)
		}
	}
}

// A draining worker would hand back every new task.
func TestAWorkerThatDrainsIsGivenNothing(t *testing.T) {
	b := New(simLimits, time.Unix(1000, 0))
	for _, name := range []string{"w1", "w2"} {
		w := b.workers.get(name)
		w.alive, w.hasList = true, true
	}
	b.WorkerRegistered("w1", []byte(`{"slots":8,"draining":true}`))
	b.WorkerRegistered("w2", []byte(`{"slots":1}`))
	b.workers.refresh("")
	if got := b.workers.choose(b.classes.all[plain], nil); b.workers.totals.open != 1 || got.worker != "w2" {
		t.Errorf("%d workers are open and the best is %+v, want only w2", b.workers.totals.open, got)
	}
}

// A worker that an operator has drained stays drained, regardless of its registration.
func TestDrainedWorkerIsGivenNothing(t *testing.T) {
	b := New(simLimits, time.Unix(1000, 0))
	w := b.workers.get("w1")
	w.alive, w.hasList = true, true
	reg := []byte(`{"slots":8}`)
	b.WorkerRegistered("w1", reg)
	for _, step := range []struct {
		drained bool
		zxid    int64
		want    int
	}{{true, 5, 0}, {false, 4, 0}, {false, 6, 1}} { // the second update is stale
		b.WorkerDrained("w1", step.drained, step.zxid)
		b.WorkerRegistered("w1", reg)
		b.workers.refresh("")
		if got := b.workers.totals.open; got != step.want {
			t.Errorf("after %+v %d workers can be given tasks", step, got)
		}
	}
}

// A new term reads the list of workers directly, bypassing the watch on /workers. The watch may
// then report the registration of a worker that has already left.
func TestStaleRegistrationIsRemoved(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.b.WorkerRegistered("w1", []byte("{}"))
	s.list("workers")(s.b) // the same listing, reported by the watch
	if len(s.b.workers.byName) > 0 {
		t.Errorf("workers = %v, want none", s.b.workers.byName)
	}
}

func TestManualWorkerWritesOnlyStatus(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	s.list("workers")(s.b)
	s.list("assign")(s.b)
	s.b.WorkerRegistered("w1", []byte("w1:2224"))
	s.list("tasks")(s.b)
	first, second := s.submit(simTask{}), s.submit(simTask{})
	manual := func() {
		for range 10 {
			s.step()
			s.b.WorkerRegistered("w1", []byte("w1:2224"))
		}
	}
	s.slots = 1
	manual()
	if got := s.workerWith(first); got != "w1" {
		t.Fatalf("the first task is with %q", got)
	}
	if got := slices.Collect(s.b.ByHand()); !slices.Equal(got, []Unit{{Task: first}}) {
		t.Fatalf("ByHand = %v, want %d", got, first)
	}
	s.tasks[first].status, s.tasks[first].since = "done", s.clock
	s.b.StatusCreated(Unit{Task: first})
	manual()
	if _, still := s.assign["w1"][first]; still {
		t.Error("the finished task is still assigned")
	}
	if got := s.workerWith(second); got != "w1" {
		t.Errorf("the second task is with %q, want w1", got)
	}
}
