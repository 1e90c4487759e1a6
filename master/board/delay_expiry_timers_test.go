package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task/array"
)

// A task in retry backoff blocks no other task, and goes first once the backoff has elapsed.
func TestFailedTaskWaitsForBackoff(t *testing.T) {
	s := newSim(t)
	s.slots = 1
	s.startTerm()
	s.register("w1")
	first, second := s.submit(simTask{}), s.submit(simTask{})
	s.untilIdle()
	s.fail("w1", first, time.Hour)
	s.untilIdle()
	if got := s.workerWith(second); got != "w1" {
		t.Errorf("the second task is with %q, want w1", got)
	}
	if got := s.b.Counts().Delayed; got != 1 {
		t.Errorf("%d tasks are delayed, want 1", got)
	}
	s.submit(simTask{})
	due := s.tasks[first].notBefore
	s.clock = due.Add(-time.Second)
	s.step()
	if got := s.b.Alarm(); got.IsZero() || got.After(due.Add(2*time.Millisecond)) {
		t.Errorf("the alarm is set for %v, but the task is due at %v", got, due)
	}
	s.clock = due.Add(2 * time.Millisecond)
	s.report("w1", second, "done", "done")
	for range 5 {
		s.step()
	}
	if got := s.workerWith(first); got != "w1" {
		t.Errorf("the first task is with %q once its time has come, want w1 (%+v)", got, s.b.units.get(Unit{Task: first}))
	}
}

// A standby tracks delayed tasks. After a takeover, they run at their original times.
func TestTakeoverKeepsTheTimeOfTheNextAttempt(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	id := s.submit(simTask{})
	s.untilIdle()
	s.b.StandBy()
	s.fail("w1", id, time.Hour)
	s.untilIdle()
	s.startTerm()
	if got := s.b.Counts().Delayed; got != 1 {
		t.Errorf("%d tasks are delayed after the takeover, want 1", got)
	}
	s.untilIdle()
	if got := s.workerWith(id); got != "" {
		t.Errorf("the task is with %q before its time", got)
	}
	s.clock = s.tasks[id].notBefore
	s.untilIdle()
	if got := s.workerWith(id); got != "w1" {
		t.Errorf("the task is with %q at its time, want w1", got)
	}
}

func TestDelayedTaskCanBeCancelled(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	id := s.submit(simTask{})
	s.untilIdle()
	s.fail("w1", id, 10*time.Minute)
	s.untilIdle()
	s.submit(simTask{control: "cancel", target: id})
	s.untilIdle()
	s.wantStatus(t, id, "cancelled")
	s.clock = s.clock.Add(10 * time.Minute)
	s.untilIdle()
	if s.tasks[id] == nil {
		t.Error("the task went into the history when it would have run again")
	}
}

// An unassigned task expires at its deadline, whatever it is waiting for. If no master was leading
// at the deadline, the next master ends it immediately.
func TestWaitingTaskExpires(t *testing.T) {
	s := newSim(t)
	s.slots = 1
	s.startTerm()
	s.register("w1")
	const hour = time.Hour
	failed := s.submit(simTask{expire: hour})
	s.untilIdle()
	s.fail("w1", failed, 2*hour)
	running := s.submit(simTask{expire: hour})
	s.untilIdle()
	waits, later := s.submit(simTask{expire: hour}), s.submit(simTask{expire: 3 * hour})
	nobodyKnows := s.submit(simTask{expire: hour, requires: []string{"a"}})
	s.untilIdle()
	s.clock = s.tasks[nobodyKnows].submitted.Add(hour + time.Second)
	for range 5 {
		s.step()
	}
	for id, want := range map[seq]string{failed: "expired", waits: "expired", nobodyKnows: "expired", running: "", later: ""} {
		s.wantStatus(t, id, want) // the worker enforces the deadline of a running task
	}
	s.b.StandBy()
	s.clock = s.clock.Add(3 * hour)
	s.untilIdle()
	s.startTerm()
	for range 5 {
		s.step()
	}
	s.wantStatus(t, later, "expired")
}

// If ending an expired task fails, the board sets an alarm and retries soon.
func TestExpiryIsRetried(t *testing.T) {
	for name, setback := range map[string]func(*sim){
		"the term ends": func(s *sim) {
			s.b.StandBy()
			s.startTerm()
		},
		"the move fails": func(s *sim) {
			for _, m := range s.sent {
				s.b.MoveEnded(m, Outdated)
			}
			s.sent = nil
		},
		"only its worker dies": func(*sim) {},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSim(t)
			s.slots = 1
			s.startTerm()
			s.register("w1")
			assigned, waits := s.submit(simTask{expire: time.Hour}), s.submit(simTask{expire: time.Hour})
			s.untilIdle()
			due := s.tasks[waits].submitted.Add(time.Hour + time.Second)
			s.clock = due
			s.runRound()
			setback(s)
			s.die("w1")
			for s.clock.Sub(due) <= 3*time.Second {
				for range 5 {
					s.step()
				}
				s.clock = s.b.Alarm()
				if s.clock.IsZero() {
					break
				}
			}
			s.wantStatus(t, waits, "expired")
			s.wantStatus(t, assigned, "expired")
		})
	}
}

// ZooKeeper is so slow that an array's expiry timer fires again during the final read of its
// element states. A cancellation may arrive at the same time. The array must end anyway.
func TestOverdueArrayEndsOnASlowService(t *testing.T) {
	for _, cancel := range []bool{false, true} {
		s, whole := newArraySim(t, 1), Unit{Task: 1}
		s.b.timers.expireAt(whole, s.now.Add(10*time.Second))
		for round := 0; s.status == ""; round++ {
			if round == 100 {
				t.Fatalf("cancel %t: the array never ends: %+v", cancel, s.b.arrays.byTask[1])
			}
			s.deliverListings()
			s.runRound()
			questions, moves := s.questions, s.moves
			s.questions, s.moves = nil, nil
			if cancel && s.counts != nil && len(questions) > 0 && questions[0].Read == Elements {
				s.b.arrays.markDirty(whole).addEndRequest(endRequest{unit: allElements(whole), letter: array.Cancelled})
				cancel = false
			}
			s.now = s.now.Add(2 * expiryRecheck)
			s.runRound()
			for _, q := range questions {
				s.b.Answered(q, s.answer(q))
			}
			for _, m := range moves {
				s.b.MoveEnded(m, s.execute(m))
			}
			s.executeOrders()
			for u, r := range s.lists["w1"] {
				if s.counts != nil { // the deadline has passed, and workers enforce it without an order
					r.turn.GiveBack()
					s.report("w1", u, r)
				}
			}
			s.deliverReports()
		}
		if c := array.ParseCounts(s.counts); c.Expired == 0 || c.Left > 0 || cancel {
			t.Errorf("the counts are %+v; still to cancel: %t", c, cancel)
		}
	}
}

// While ZooKeeper accepts no writes, the master does not call Board.Moves. The list of expired
// tasks must not keep growing during that time.
func TestOverdueTasksDoNotPileUpWhileNothingIsWritten(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.submit(simTask{expire: time.Hour})
	s.untilIdle()
	for range 10 {
		s.clock = s.clock.Add(time.Hour)
		s.b.Tick(s.clock)
	}
	if alarm := s.b.Alarm(); len(s.b.timers.expired) != 1 || !alarm.IsZero() && !alarm.After(s.clock) {
		t.Errorf("%d tasks are queued for expiry, want 1; at %v the alarm is set for %v", len(s.b.timers.expired), s.clock, alarm)
	}
}

func TestStaleExpiryTimersAreRemoved(t *testing.T) {
	s := newSim(t)
	for range 3 * expiryCompactSize {
		s.b.timers.expireAt(Unit{Task: 1}, s.clock)
	}
	if got := len(s.b.timers.expiry); got > expiryCompactSize {
		t.Errorf("%d timers remain, want at most %d", got, expiryCompactSize)
	}
}
