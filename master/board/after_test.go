package board

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// endOf returns how a task has ended, "" if it is nowhere. It is not ok if it has not.
func (tr *simTree) endOf(id seq) (s task.Status, ok bool) {
	if node := tr.tasks[id]; node != nil {
		return task.Status(node.status), node.status != ""
	}
	return task.Status(tr.past[id]), true
}

// isFree reports whether all that a task comes after have ended as it wants.
func (tr *simTree) isFree(id seq) bool {
	return !slices.ContainsFunc(tr.tasks[id].after, func(a task.After) bool {
		before, _ := task.ParseSeq(string(a.Task))
		if before >= id {
			return !a.If.MetBy("")
		}
		as, ended := tr.endOf(before)
		return !ended || !a.If.MetBy(as)
	})
}

// isDoomed reports whether a task can never run, given that those which cannot will be skipped.
func (tr *simTree) isDoomed(id seq) bool {
	node := tr.tasks[id]
	return node != nil && len(node.attempts) == 0 && slices.ContainsFunc(node.after, func(a task.After) bool {
		before, _ := task.ParseSeq(string(a.Task))
		if before >= id {
			return !a.If.MetBy("")
		}
		if as, ended := tr.endOf(before); ended {
			return !a.If.MetBy(as)
		}
		return cmp.Or(a.If, task.IfDone) == task.IfDone && tr.isDoomed(before)
	})
}

func (tr *simTree) skip(m Move, node *simTask) Result {
	if node == nil || node.status != "" {
		return Outdated
	}
	if !tr.isDoomed(m.Unit.Task) {
		tr.t.Fatalf("%+v: but it can still run after %v", m, node.after)
	}
	if h := tr.workerWith(m.Unit.Task); h != "" {
		tr.t.Fatalf("%+v: but %s has it", m, h)
	}
	node.attempts = append(node.attempts, "skipped: "+m.Why)
	node.status, node.since = "skipped", tr.clock
	tr.change()
	return Done
}

// after is for tasks that come after those.
func after(ends task.Ending, ids ...seq) (all []task.After) {
	for _, id := range ids {
		all = append(all, task.After{Task: id.TaskID(), If: ends})
	}
	return all
}

// randomAfter has the next task come after none, one or two others, for a number below 100.
func (tr *simTree) randomAfter(n int) []task.After {
	ends := []task.Ending{"", task.IfDone, task.IfAny, task.IfFailed}[n%4]
	switch next := tr.next + 1; {
	case n >= 98: // made by hand
		return after(ends, next+seq(n-98))
	case n >= 60 && int(next) > n-60:
		return after(ends, next-seq(n-60))
	case n >= 50 && next > 2:
		return append(after(ends, next-1), after(task.IfDone, next-2)...)
	}
	return nil
}

// Whoever is master, a task waits for those before it, and is skipped if one goes the other way.
func TestTasksRunAfterOthers(t *testing.T) {
	tests := []struct {
		name string
		then func(s *sim)
	}{
		{"one master", func(*sim) {}},
		{"a standby takes over", func(s *sim) { s.b.StandBy(); s.untilIdle(); s.begin() }},
		{"a master starts cold", func(s *sim) { s.b = New(simLimits, s.clock); clear(s.read); s.begin() }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSim(t)
			s.slots = 20
			s.begin()
			good, bad, dropped := s.submit(simTask{}), s.submit(simTask{}), s.submit(simTask{hold: hold{held: true}})
			want := map[seq]string{
				good: "done", bad: "failed", dropped: "cancelled",
				s.submit(simTask{after: after("", good)}):                                        "done",
				s.submit(simTask{after: after(task.IfAny, good, bad)}):                           "done",
				s.submit(simTask{after: after(task.IfDone, good, bad)}):                          "skipped",
				s.submit(simTask{after: after(task.IfFailed, bad)}):                              "done",
				s.submit(simTask{after: after(task.IfFailed, good)}):                             "skipped",
				s.submit(simTask{after: after(task.IfDone, dropped)}):                            "skipped",
				s.submit(simTask{after: after(task.IfFailed, dropped)}):                          "skipped",
				s.submit(simTask{after: after(task.IfAny, dropped)}):                             "done",
				s.submit(simTask{after: after(task.IfDone, 1000)}):                               "skipped", // not there
				s.submit(simTask{after: after(task.IfAny, 1000)}):                                "done",
				s.submit(simTask{after: after(task.IfDone, s.next+1)}):                           "skipped", // itself
				s.submit(simTask{after: after(task.IfDone, s.next+2)}):                           "skipped", // a circle …
				s.submit(simTask{after: after(task.IfDone, s.next)}):                             "skipped", // … of two
				s.submit(simTask{after: after(task.IfAny, s.next)}):                              "done",    // behind a skipped one
				s.submit(simTask{after: after(task.IfFailed, s.next-1)}):                         "skipped", // the same
				s.submit(simTask{after: after("", good), hold: hold{held: true}}):                "",        // until it is released
				s.submit(simTask{after: after("", bad), notBefore: s.clock.Add(24 * time.Hour)}): "skipped",
			}
			s.untilIdle()
			s.register("w1")
			s.settleAll()
			if got := len(s.assign["w1"]); got != 4 {
				t.Errorf("%d tasks run, want the first two and those after what is not there", got)
			}
			tt.then(s)
			s.settleAll()
			s.report("w1", bad, "failed", "failed")
			s.report("w1", good, "done", "done")
			s.submit(simTask{control: task.ControlCancel, target: dropped})
			s.finishAll()
			for id, status := range want {
				s.wantStatus(t, id, status)
			}
			if o := &s.b.deps; len(o.successors) != 1 || len(o.predecessors) != 1 {
				t.Errorf("%d units and %d before them are kept in mind, want those of the one that is held", len(o.successors), len(o.predecessors))
			}
		})
	}
}

// settleAll steps for longer than units wait that a new master reads in the background.
func (s *sim) settleAll() {
	for range 30 {
		s.step()
	}
}

// What others come after stays in the tree until they have ended, and no longer.
func TestPredecessorsStayForTheirSuccessors(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	before, other := s.submit(simTask{}), s.submit(simTask{})
	s.finishAll()
	behind := s.submit(simTask{after: after("", before), hold: hold{held: true}})
	s.settle()
	s.clock = s.clock.Add(2 * simLimits.Retention)
	s.settle()
	if s.tasks[before] == nil || s.tasks[other] != nil {
		t.Errorf("tasks in the tree: %v, want %d and not %d", s.tasks, before, other)
	}
	s.b = New(simLimits, s.clock) // it must not be moved before all tasks are read, either
	clear(s.read)
	s.begin()
	s.settle()
	if s.tasks[before] == nil {
		t.Errorf("a new master has moved %d into the history", before)
	}
	late := s.submit(simTask{after: after("", other)}) // which is in the history
	s.releaseAll()
	s.finishAll()
	s.wantStatus(t, behind, "done")
	s.wantStatus(t, late, "done")
	s.clock = s.clock.Add(2 * simLimits.Retention)
	s.settle()
	if s.tasks[before] != nil || len(s.b.deps.predecessors) > 0 {
		t.Errorf("%d stays in the tree", before)
	}
}

// What was kept for others has its own time when they have ended, whoever leads by then.
func TestPredecessorsHaveTheirRetentionInTheNextTerm(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	before := s.submit(simTask{})
	behind := s.submit(simTask{after: after("", before), hold: hold{held: true}})
	s.finishAll()
	s.clock = s.clock.Add(2 * graphLoadTime)
	s.settle() // its turn to go into the history, if nothing were behind it
	s.begin()
	s.releaseAll()
	s.finishAll()
	s.clock = s.clock.Add(2 * graphLoadTime)
	s.settle()
	s.wantStatus(t, behind, "done")
	if s.tasks[before] == nil {
		t.Errorf("%d went into the history %v after its end", before, 4*graphLoadTime)
	}
}

// Somebody deletes a task for which another waits.
func TestDeletedPredecessor(t *testing.T) {
	s := newSim(t)
	s.begin()
	before := s.submit(simTask{})
	done, over := s.submit(simTask{after: after("", before)}), s.submit(simTask{after: after(task.IfAny, before)})
	s.untilIdle()
	delete(s.tasks, before)
	s.change("tasks")
	s.register("w1")
	s.finishAll()
	s.wantStatus(t, done, "skipped")
	s.wantStatus(t, over, "done")
}

// A predecessor that the service does not let us read is asked about again.
func TestUnreadablePredecessorIsReadLater(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	s.past[100] = "done"
	s.next = 200
	id := s.submit(simTask{after: after("", 100)})
	s.hear()
	refused := 0
	for range 20 {
		s.play()
		for _, q := range s.questions {
			a := s.answer(q)
			if q.Read == EndOnly && refused == 0 {
				refused++
				a = Answer{Err: fmt.Errorf("refused")}
			}
			s.b.Answered(q, a)
		}
		s.questions = nil
	}
	if s.wantStatus(t, id, ""); refused != 1 || len(s.assign["w1"]) > 0 {
		t.Errorf("refused %d times, w1 has %v", refused, s.assign["w1"])
	}
	s.clock = s.clock.Add(parkTime)
	s.finishAll()
	s.wantStatus(t, id, "done")
}

// Many tasks behind one, and a long chain, cost no more than their number.
func TestManyTasksAfterOthers(t *testing.T) {
	skipIfShort(t)
	tests := []struct {
		name   string
		before func(id seq) seq
		count  int
	}{
		{"behind one", func(seq) seq { return 1 }, 100_000},
		{"in a chain", func(id seq) seq { return id - 1 }, 10_000},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			now := time.Unix(1_800_000_000, 0)
			b := New(simLimits, now)
			names := make([]string, tt.count)
			for n := range names {
				names[n] = string(seq(n + 1).TaskID())
			}
			b.TasksListed(names, 1)
			b.Lead(now, nil)
			began, skipped, asked := time.Now(), 0, 0
			for b.units.count[ended] < tt.count {
				b.Tick(now)
				for _, q := range b.Questions() {
					asked++
					a := Answer{}
					if q.Unit.Task == 1 && b.classes.all[unread].pending == 1 { // the others wait for it by then
						a = Answer{Ended: true, Status: task.StatusFailed, Since: now}
					} else if q.Unit.Task > 1 {
						a.Spec.After = after("", tt.before(q.Unit.Task))
					} else {
						a.Err = fmt.Errorf("later")
						now = now.Add(parkTime)
					}
					b.Answered(q, a)
				}
				moves := b.Moves(batchCost)
				for _, m := range moves {
					b.MoveEnded(m, Done)
					skipped++
				}
			}
			if took := time.Since(began); skipped != tt.count-1 || asked > 2*tt.count || took > 20*time.Second {
				t.Errorf("%d of %d skipped after %d questions and %s", skipped, tt.count, asked, took)
			}
		})
	}
}

// The task before was on its way into the history when the one after it was read. The service
// refused that, and nobody told the one after it.
func TestPredecessorThatCannotGoIntoTheHistory(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	before := s.submit(simTask{status: "done", since: s.clock, attempts: []string{"done"}})
	s.kept[before] = true
	s.settle()
	s.clock = s.clock.Add(2 * simLimits.Retention)
	s.play()
	if !slices.ContainsFunc(s.sent, func(m Move) bool { return m.Kind == Retire }) {
		t.Fatal("nothing is on its way")
	}
	sent := s.sent
	s.sent = nil
	id := s.submit(simTask{after: after("", before)})
	s.settle()
	s.sent = sent
	s.finishAll()
	s.wantStatus(t, id, "done")
}

// Thousands of ended tasks are looked up in the history, and others go on meanwhile.
func TestTasksGoOnWhilePredecessorsAreRead(t *testing.T) {
	s := newSim(t)
	s.begin()
	s.register("w1")
	s.next = 5000
	var before []task.After
	for id := range seq(4000) {
		s.past[id] = "done"
		before = append(before, after("", id)...)
	}
	s.submit(simTask{after: before})
	s.settle()
	id := s.submit(simTask{})
	for range 10 {
		s.step()
	}
	if s.workerWith(id) == "" {
		t.Errorf("%d are still to be read, and nothing else is", len(s.b.deps.unread))
	}
}
