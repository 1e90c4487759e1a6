package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task/array"
)

// Whatever a task waits for, it ends when its time is over; and at once if that was while no
// master led.
func TestWaitingTaskExpires(t *testing.T) {
	s := newSim(t)
	s.slots = 1
	s.begin()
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
	s.clock = s.tasks[nobodyKnows].born.Add(hour + time.Second)
	for range 5 {
		s.step()
	}
	for id, want := range map[seq]string{failed: "expired", waits: "expired", nobodyKnows: "expired", running: "", later: ""} {
		s.wantStatus(t, id, want) // what runs is its worker's to end
	}
	s.b.StandBy()
	s.clock = s.clock.Add(3 * hour)
	s.untilIdle()
	s.begin()
	for range 5 {
		s.step()
	}
	s.wantStatus(t, later, "expired")
}

// Whatever comes between a task's time and its end, the board soon tries again by itself.
func TestOverdueTaskEndsSoonAfterASetback(t *testing.T) {
	for name, setback := range map[string]func(*sim){
		"the term ends": func(s *sim) {
			s.b.StandBy()
			s.begin()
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
			s.begin()
			s.register("w1")
			assigned, waits := s.submit(simTask{expire: time.Hour}), s.submit(simTask{expire: time.Hour})
			s.untilIdle()
			due := s.tasks[waits].born.Add(time.Hour + time.Second)
			s.clock = due
			s.play()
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

// The board looks at an overdue array again while its elements are read for the last time. Somebody may cancel it then, too.
func TestOverdueArrayEndsOnASlowService(t *testing.T) {
	for _, cancel := range []bool{false, true} {
		s, whole := newArraySim(t, 1), Unit{Task: 1}
		s.b.timers.expireAt(whole, s.now.Add(10*time.Second))
		for round := 0; s.status == ""; round++ {
			if round == 100 {
				t.Fatalf("cancel %t: no end: %+v", cancel, s.b.arrays.byTask[1])
			}
			s.hear()
			s.ask()
			questions, moves := s.questions, s.moves
			s.questions, s.moves = nil, nil
			if cancel && s.counts != nil && len(questions) > 0 && questions[0].Read == Elements {
				s.b.arrays.markDirty(whole).addEndRequest(endRequest{unit: allElements(whole), letter: array.Cancelled})
				cancel = false
			}
			s.now = s.now.Add(2 * expiryRecheck)
			s.ask()
			for _, q := range questions {
				s.b.Answered(q, s.answer(q))
			}
			for _, m := range moves {
				s.b.MoveEnded(m, s.execute(m))
			}
			s.obey()
			for u, r := range s.lists["w1"] {
				if len(s.orders["w1"]) > 0 {
					r.turn.GiveBack()
					s.report("w1", u, r)
				}
			}
			s.tell()
		}
		if c := array.ParseCounts(s.counts); c.Expired == 0 || c.Left > 0 || cancel {
			t.Errorf("the counts are %+v; still to cancel: %t", c, cancel)
		}
	}
}

// No moves are asked for while the service takes no writes.
func TestOverdueTasksDoNotPileUpWhileNothingIsWritten(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.submit(simTask{expire: time.Hour})
	s.untilIdle()
	for range 10 {
		s.clock = s.clock.Add(time.Hour)
		s.b.Tick(s.clock)
	}
	if alarm := s.b.Alarm(); len(s.b.timers.expired) != 1 || !alarm.IsZero() && !alarm.After(s.clock) {
		t.Errorf("%d are to be ended, want 1; at %v the alarm is for %v", len(s.b.timers.expired), s.clock, alarm)
	}
}

func TestExpiriesOfTasksThatAreGoneAreForgotten(t *testing.T) {
	s := newSim(t)
	for range 3 * expiryCompactSize {
		s.b.timers.expireAt(Unit{Task: 1}, s.clock)
	}
	if got := len(s.b.timers.expiry); got > expiryCompactSize {
		t.Errorf("%d are kept, want at most %d", got, expiryCompactSize)
	}
}
