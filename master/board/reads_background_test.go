package board

import (
	"fmt"
	"testing"
	"time"
)

func TestStandbyReadsFinishedTasks(t *testing.T) {
	s := newSim(t)
	for range 500 {
		s.submit(simTask{status: "done", since: s.clock, attempts: []string{"done"}})
	}
	for range 1000 {
		s.submit(simTask{})
	}
	s.b.StandBy()
	questions := 0
	for range 500 {
		s.b.Tick(s.clock)
		s.deliverListings()
		for _, q := range s.b.Questions() {
			questions++
			s.b.Answered(q, s.answer(q))
		}
		s.clock = s.clock.Add(20 * time.Millisecond)
	}
	if got := s.b.units.count[ended]; got != 500 {
		t.Errorf("the standby knows %d final tasks, want 500", got)
	}
	if n := s.b.classes.all[unread].pending; n > 0 {
		t.Errorf("the standby has not read the specs of %d tasks", n)
	}
	if most := 500 + 1000 + 20*(warmupWaiting+backgroundThreshold); questions > most {
		t.Errorf("%d questions, want at most %d", questions, most)
	}
	s.startTerm()
	s.register("w1")
	s.undelivered["workers"], s.undelivered["assign"] = s.list("workers"), s.list("assign")
	s.deliver("workers")
	s.deliver("assign")
	for range 3 {
		s.step()
	}
	if got := len(s.assign["w1"]); got == 0 {
		t.Error("nothing assigned three rounds after the takeover")
	}
}

// A task that no worker can run is cancelled just before the term begins, after the standby last
// read it. The new leader must detect that the task has finished, and move it to the history.
func TestUnplaceableTaskFinishedBeforeTermIsRetired(t *testing.T) {
	s := newSim(t)
	s.register("w1")
	var ids []seq
	for range 5 {
		ids = append(ids, s.submit(simTask{requires: []string{"a"}}))
	}
	s.untilIdle() // the board is still on standby
	s.tasks[ids[3]].status, s.tasks[ids[3]].since = "cancelled", s.clock
	s.startTerm()
	s.untilIdle()
	s.clock = s.clock.Add(simLimits.Retention)
	s.untilIdle()
	if s.tasks[ids[3]] != nil || len(s.tasks) != 4 {
		t.Errorf("%d tasks are left, want all but the cancelled one", len(s.tasks))
	}
}

// After a cold start, the only placeable tasks come after many others. The master finds them
// without reading all the others first.
func TestColdStartFindsPlaceableTasks(t *testing.T) {
	t.Run("one class after the other", func(t *testing.T) { coldStart(t, func(n int) int { return n / 100 }) })
	t.Run("interleaved classes", func(t *testing.T) { coldStart(t, func(n int) int { return n % 200 }) })
}

func coldStart(t *testing.T, kindOf func(int) int) {
	s := newSim(t)
	const kinds, ofEach = 200, 100
	for n := range kinds * ofEach {
		s.submit(simTask{on: map[string]string{"rack": fmt.Sprint(kindOf(n))}})
	}
	s.offers["w"] = offer{commands: true, labels: map[string]string{"rack": fmt.Sprint(kinds - 1)}}
	s.register("w")
	s.deliverListings()
	s.startTerm()
	read := 0
	for began := s.clock; len(s.assign["w"]) == 0 || read < backlogSamples; s.clock = s.clock.Add(time.Millisecond) {
		if took := s.clock.Sub(began); took > backlogBlockTime+10*time.Millisecond {
			t.Fatalf("nothing is assigned after %v, and %d tasks were read", took, read)
		}
		s.runRound()
		for _, q := range s.questions[:min(len(s.questions), 8)] {
			s.b.Answered(q, s.answer(q))
			read++
		}
		s.questions = s.questions[min(len(s.questions), 8):]
		for _, m := range s.sent {
			s.b.MoveEnded(m, s.execute(m, s.term))
		}
		s.sent = nil
	}
	if got := len(s.b.classes.ids); got < kinds {
		t.Errorf("%d classes are known after %d of %d tasks were read, want %d", got, read, kinds*ofEach, kinds)
	}
}

// Reads are slow, and many of the oldest tasks have finished. Even so, the first tasks that are
// assigned after a cold start must be among the oldest waiting tasks.
func TestLongColdStartOnABusyMachineBeginsWithTheOldest(t *testing.T) {
	s := newSim(t)
	const finished, waits = 5000, 20_000
	for range finished {
		s.tasks[s.submit(simTask{})].status = "done"
	}
	var tasks []seq
	for range waits {
		tasks = append(tasks, s.submit(simTask{}))
	}
	s.register("w")
	s.deliverListings()
	s.startTerm()
	read := 0
	for ; len(s.sent) == 0; s.clock = s.clock.Add(time.Millisecond) {
		if read > 2*backlogSamples {
			t.Fatalf("nothing is assigned after %d tasks were read", read)
		}
		s.runRound()
		if len(s.questions) > 0 { // one read per millisecond
			s.b.Answered(s.questions[0], s.answer(s.questions[0]))
			s.questions = s.questions[1:]
			read++
		}
	}
	for _, m := range s.sent {
		if m.Unit.Task > tasks[readAhead] {
			t.Errorf("assigned %v, and the oldest is %v", m.Unit.Task, tasks[0])
		}
	}
}
