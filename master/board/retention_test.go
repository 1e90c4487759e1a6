package board

import (
	"slices"
	"testing"
	"time"
)

func TestRetentionByCountAndByAge(t *testing.T) {
	s := newSim(t)
	s.b.retention.maxCount, s.b.retention.maxAge = 10, time.Hour
	s.startTerm()
	s.register("w1")
	s.slots = 1
	for range 40 {
		s.submit(simTask{})
	}
	s.finishAll()
	if got := len(s.tasks); got != 10 {
		t.Errorf("%d tasks stay, want 10", got)
	}
	for id := range s.tasks {
		if id <= 30 {
			t.Errorf("the old task %d stays", id)
		}
	}
	s.clock = s.clock.Add(time.Hour)
	s.untilIdle()
	if got := len(s.tasks); got != 0 {
		t.Errorf("%d tasks stay after an hour", got)
	}
	if got := s.b.units.n; got != 0 {
		t.Errorf("the board remembers %d tasks, want none", got)
	}
}

func TestTasksOnTheirWayToTheHistoryCountAsRetiring(t *testing.T) {
	s := newSim(t)
	s.b.retention.maxAge = time.Hour
	s.startTerm()
	for range 30 {
		s.submit(simTask{status: "done", since: s.clock})
	}
	s.untilIdle()
	s.clock = s.clock.Add(2 * time.Hour)
	s.runRound()
	if got, want := s.b.Counts(), (Counts{Moving: 30, Retiring: 30}); got != want {
		t.Errorf("during the move: counts = %+v, want %+v", got, want)
	}
	s.step()
	if got := s.b.Counts(); got != (Counts{}) {
		t.Errorf("after the move: counts = %+v, want none", got)
	}
}

// Finished tasks that only slightly exceed the count or age limit stay in /tasks until they can
// move to the history in a batch.
func TestTasksGoIntoTheHistoryTogether(t *testing.T) {
	s := newSim(t)
	s.b.retention.maxCount, s.b.retention.maxAge = 400, time.Hour
	s.startTerm()
	going := func() (n int) {
		s.runRound()
		for _, m := range s.sent {
			if m.Kind == Retire {
				n++
			}
		}
		s.step()
		return n
	}
	for i := range 409 {
		s.submit(simTask{status: "done", since: s.clock.Add(time.Duration(i) * time.Second)})
	}
	s.step()
	s.untilIdle()
	if got := len(s.tasks); got != 409 {
		t.Errorf("%d tasks stay, want all 409", got)
	}
	s.submit(simTask{status: "done", since: s.clock})
	s.untilIdle()
	if got := len(s.tasks); got != 400 {
		t.Errorf("%d tasks stay, want 400", got)
	}

	s.clock = time.Unix(1_800_000_000+11, 0).Add(time.Hour + 30*time.Second)
	if got := going(); got != 0 {
		t.Errorf("%d tasks go half a minute after their hour", got)
	}
	s.clock = s.clock.Add(40 * time.Second)
	if got := going(); got < 60 || got > 75 {
		t.Errorf("%d tasks go after more than a minute, want all that are older than an hour", got)
	}
}

// During a burst, finished tasks do not move to the history, unless the count limit is far
// exceeded.
func TestHistoryWaitsWhileTheQueueIsBusy(t *testing.T) {
	tests := []struct {
		name  string
		ended int           // number of finished tasks
		ago   time.Duration // time since the most recent 1000 tasks finished
		want  int
	}{
		{"few too many", 10_249, time.Minute, 0},
		{"too many", 10_250, time.Minute, 250},
		{"busy", 19_999, time.Second, 0},
		{"busy until just now", 19_999, minRetention, 9_999},
		{"busy for long", 20_000, time.Second, 10_000},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := newSim(t).b
			b.retention.maxCount = 10_000
			b.units.count[ended] = tt.ended
			b.retention.order = slices.Repeat([]endedUnit{{since: b.clock.serviceNow().Add(-tt.ago).UnixMilli()}}, busyTasks)
			if got := b.retention.excess(); got != tt.want {
				t.Errorf("excess = %d, want %d", got, tt.want)
			}
		})
	}
}

// The history is trimmed hourly, even if no task finishes.
func TestHistoryIsTrimmed(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	trims := 0
	for range 5 * 60 {
		s.runRound()
		for _, m := range s.sent {
			if m.Kind == TrimHistory {
				trims++
			}
		}
		s.step()
		s.clock = s.clock.Add(time.Minute)
	}
	if trims != 5 {
		t.Errorf("trimmed %d times in 5 hours", trims)
	}
}

// ACLs prevent the master from deleting some tasks.
func TestRetiringIsTriedAgain(t *testing.T) {
	s := newSim(t)
	s.b.retention.maxAge = time.Minute
	s.startTerm()
	for range 2 {
		s.undeletable[s.submit(simTask{status: "done", since: s.clock, attempts: []string{"done"}})] = true
	}
	for range 50 {
		s.submit(simTask{status: "done", since: s.clock, attempts: []string{"done"}})
	}
	s.untilIdle() // 200 s
	if got := len(s.tasks); got != 2 {
		t.Errorf("%d tasks stay, want the two that cannot be deleted", got)
	}
	tries := 0
	for range 3600 {
		s.runRound()
		for _, m := range s.sent {
			if m.Kind == Retire {
				tries++
			}
		}
		s.step()
		s.clock = s.clock.Add(time.Second)
	}
	if tries > 15 {
		t.Errorf("%d tries in an hour", tries)
	}
	news := 0
	for _, n := range s.b.TakeNews() {
		if n.Kind == TaskNotDeleted {
			news++
		}
	}
	if news != 1 {
		t.Errorf("got %d TaskNotDeleted events, want 1", news)
	}
	clear(s.undeletable)
	for range 20 {
		s.untilIdle()
	}
	if got := len(s.tasks); got != 0 {
		t.Errorf("%d tasks stay although they can be deleted now", got)
	}
}

// A term ends while a Retire move is in flight.
func TestRetiringContinuesInNextTerm(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.submit(simTask{status: "done", since: s.clock, attempts: []string{"done"}})
	s.untilIdle()
	s.clock = s.clock.Add(2 * time.Hour)
	s.runRound()
	if len(s.sent) == 0 {
		t.Fatal("no Retire move is in flight")
	}
	s.startTerm()
	s.untilIdle()
	if got := len(s.tasks); got != 0 {
		t.Errorf("%d tasks stay", got)
	}
}

// If the status of a finished task is deleted by hand, the task waits again instead of moving to
// the history.
func TestTaskWhoseStatusWasDeletedWaitsAgain(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	id := s.submit(simTask{status: "done", since: s.clock})
	s.untilIdle()
	s.tasks[id].status = ""
	s.clock = s.clock.Add(2 * time.Hour)
	s.untilIdle()
	if r := s.b.units.get(Unit{Task: id}); r == nil || r.state != waiting {
		t.Errorf("the task is %+v", r)
	}
}

// A task is parked for a retry, and finishes before its retry timer fires. The stale timer must not
// move the task to the history early.
func TestParkedTaskThatHasEndedStaysForTheRetention(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	id := s.submit(simTask{})
	s.untilIdle()
	u := Unit{Task: id}
	s.b.park(u, s.b.units.get(u), "because")
	s.tasks[id].status, s.tasks[id].since = "done", s.clock
	s.b.end(u, s.b.units.get(u), "done", s.clock)
	s.clock = s.clock.Add(2 * parkTime)
	s.untilIdle()
	if s.tasks[id] == nil {
		t.Error("the task moved to the history immediately")
	}
	s.clock = s.clock.Add(2 * simLimits.Retention)
	s.untilIdle()
	if s.tasks[id] != nil {
		t.Error("the task never moved to the history")
	}
}
