package board

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// endOf returns a task's final status, or "" if the task does not exist. ok is false if the task is
// unfinished.
func (tr *simTree) endOf(id seq) (s task.Status, ok bool) {
	if node := tr.tasks[id]; node != nil {
		return task.Status(node.status), node.status != ""
	}
	return task.Status(tr.history[id]), true
}

// dependenciesMet reports whether all of a task's dependencies have finished with the required
// status.
func (tr *simTree) dependenciesMet(id seq) bool {
	return !slices.ContainsFunc(tr.tasks[id].after, func(a task.After) bool {
		before, _ := task.ParseSeq(string(a.Task))
		if before >= id {
			return !a.If.MetBy("")
		}
		as, ended := tr.endOf(before)
		return !ended || !a.If.MetBy(as)
	})
}

// isDoomed reports whether a task can never run, assuming that all other doomed tasks will be
// skipped.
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

// after returns dependencies on the given tasks, all with the same condition.
func after(ends task.Ending, ids ...seq) (all []task.After) {
	for _, id := range ids {
		all = append(all, task.After{Task: id.TaskID(), If: ends})
	}
	return all
}

// randomAfter returns zero, one or two dependencies for the next task, chosen by the random number
// n, which is below 100.
func (tr *simTree) randomAfter(n int) []task.After {
	ends := []task.Ending{"", task.IfDone, task.IfAny, task.IfFailed}[n%4]
	switch next := tr.next + 1; {
	case n >= 98: // an invalid dependency, as in a hand-written spec
		return after(ends, next+seq(n-98))
	case n >= 60 && int(next) > n-60:
		return after(ends, next-seq(n-60))
	case n >= 50 && next > 2:
		return append(after(ends, next-1), after(task.IfDone, next-2)...)
	}
	return nil
}

// A task waits for its dependencies and is skipped if a condition is not met, even across a
// failover.
func TestTasksWaitForDependencies(t *testing.T) {
	tests := []struct {
		name string
		then func(s *sim)
	}{
		{"one master", func(*sim) {}},
		{"a standby takes over", func(s *sim) { s.b.StandBy(); s.untilIdle(); s.startTerm() }},
		{"a master starts cold", func(s *sim) { s.b = New(simLimits, s.clock); clear(s.read); s.startTerm() }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSim(t)
			s.slots = 20
			s.startTerm()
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
				s.submit(simTask{after: after(task.IfDone, 1000)}):                               "skipped", // the dependency does not exist
				s.submit(simTask{after: after(task.IfAny, 1000)}):                                "done",
				s.submit(simTask{after: after(task.IfDone, s.next+1)}):                           "skipped", // depends on itself
				s.submit(simTask{after: after(task.IfDone, s.next+2)}):                           "skipped", // first task of a cycle
				s.submit(simTask{after: after(task.IfDone, s.next)}):                             "skipped", // second task of the cycle
				s.submit(simTask{after: after(task.IfAny, s.next)}):                              "done",    // depends on a skipped task
				s.submit(simTask{after: after(task.IfFailed, s.next-1)}):                         "skipped", // depends on the same skipped task
				s.submit(simTask{after: after("", good), hold: hold{held: true}}):                "",        // held until released
				s.submit(simTask{after: after("", bad), notBefore: s.clock.Add(24 * time.Hour)}): "skipped",
			}
			s.untilIdle()
			s.register("w1")
			s.settleAll()
			if got := len(s.assign["w1"]); got != 4 {
				t.Errorf("%d tasks are running, want the first two and the two with missing dependencies", got)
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
				t.Errorf("got %d successors and %d predecessors, want one each, for the held task", len(o.successors), len(o.predecessors))
			}
		})
	}
}

// settleAll runs enough steps for a new master to complete its background reads.
func (s *sim) settleAll() {
	for range 30 {
		s.step()
	}
}

// A finished task moves to the history only after its dependents have finished.
func TestPredecessorsStayForTheirSuccessors(t *testing.T) {
	s := newSim(t)
	s.startTerm()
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
	s.b = New(simLimits, s.clock) // a new master must not retire the task before it has read all specs
	clear(s.read)
	s.startTerm()
	s.settle()
	if s.tasks[before] == nil {
		t.Errorf("a new master has moved %d into the history", before)
	}
	late := s.submit(simTask{after: after("", other)}) // the dependency is in the history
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

// A finished task was kept out of the history because other tasks depend on it. After a failover,
// it must get its full retention time.
func TestPredecessorsHaveTheirRetentionInTheNextTerm(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	before := s.submit(simTask{})
	behind := s.submit(simTask{after: after("", before), hold: hold{held: true}})
	s.finishAll()
	s.clock = s.clock.Add(2 * graphLoadTime)
	s.settle() // the task becomes due for the history, but is pinned by its dependent
	s.startTerm()
	s.releaseAll()
	s.finishAll()
	s.clock = s.clock.Add(2 * graphLoadTime)
	s.settle()
	s.wantStatus(t, behind, "done")
	if s.tasks[before] == nil {
		t.Errorf("%d went into the history %v after its end", before, 4*graphLoadTime)
	}
}

// A dependency is deleted while other tasks wait for it.
func TestDeletedPredecessor(t *testing.T) {
	s := newSim(t)
	s.startTerm()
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

// A standby has read a task as pending, and another master has run it since. The task's own dependency then
// becomes unmet, as it does for every step when its workflow ends. That must not skip the task's dependents.
func TestOutdatedRecordSkipsNoDependents(t *testing.T) {
	for _, noticedBy := range []string{"standby", "new master"} {
		t.Run(noticedBy, func(t *testing.T) {
			s := newSim(t)
			first := s.submit(simTask{})
			second := s.submit(simTask{after: after("", first)})
			third := s.submit(simTask{after: after("", second)})
			s.startTerm()
			s.settleAll()
			s.b.StandBy()
			s.settleAll()

			ran := s.tasks[second]
			ran.status, ran.since, ran.attempts = "done", s.clock, []string{"done"}
			delete(s.tasks, first)
			s.change("tasks")
			if noticedBy == "new master" {
				s.startTerm()
			}
			s.b.dependencyRead(Unit{Task: first}, Answer{Deleted: true}) // before any new read of the second task
			if noticedBy == "standby" {
				s.startTerm()
			}
			s.register("w1")
			s.finishAll()
			s.wantStatus(t, third, "done")
		})
	}
}

// A failed read of a dependency is retried.
func TestUnreadablePredecessorIsReadLater(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	s.history[100] = "done"
	s.next = 200
	id := s.submit(simTask{after: after("", 100)})
	s.deliverListings()
	refused := 0
	for range 20 {
		s.runRound()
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

// A large fan-out and a long chain both take linear time.
func TestLongLargeDependencyGraphs(t *testing.T) {
	skipIfShort(t)
	tests := []struct {
		name   string
		before func(id seq) seq
		count  int
	}{
		{"fan-out", func(seq) seq { return 1 }, 100_000},
		{"chain", func(id seq) seq { return id - 1 }, 10_000},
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
					if q.Unit.Task == 1 && b.classes.all[unread].pending <= 1 { // all dependents have been read by now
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

// Regression test: a dependent is read while its dependency is being moved to the history, and that
// move fails. The dependent must still be unblocked.
func TestPredecessorThatCannotGoIntoTheHistory(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	before := s.submit(simTask{status: "done", since: s.clock, attempts: []string{"done"}})
	s.undeletable[before] = true
	s.settle()
	s.clock = s.clock.Add(2 * simLimits.Retention)
	s.runRound()
	if !slices.ContainsFunc(s.sent, func(m Move) bool { return m.Kind == Retire }) {
		t.Fatal("no Retire move is in flight")
	}
	sent := s.sent
	s.sent = nil
	id := s.submit(simTask{after: after("", before)})
	s.settle()
	s.sent = sent
	s.finishAll()
	s.wantStatus(t, id, "done")
}

// Looking up thousands of dependencies in the history does not block other tasks.
func TestTasksGoOnWhilePredecessorsAreRead(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	s.next = 5000
	var before []task.After
	for id := range seq(4000) {
		s.history[id] = "done"
		before = append(before, after("", id)...)
	}
	s.submit(simTask{after: before})
	s.settle()
	id := s.submit(simTask{})
	for range 10 {
		s.step()
	}
	if s.workerWith(id) == "" {
		t.Errorf("the new task is not assigned while %d dependencies remain to be read", len(s.b.deps.unread))
	}
}

// A group of tasks depends on a held start request. The tasks run once the request is released,
// even across a failover. If the request is never released, none of the tasks runs.
func TestTasksStartTogetherOrNotAtAll(t *testing.T) {
	tests := []struct {
		name        string
		then        func(s *sim, start seq)
		start, want string
	}{
		{"released", func(s *sim, start seq) { s.submit(simTask{control: task.ControlRelease, target: start}) }, "done", "done"},
		{"released with a cold master", func(s *sim, start seq) {
			s.b = New(simLimits, s.clock)
			clear(s.read)
			s.startTerm()
			s.submit(simTask{control: task.ControlRelease, target: start})
		}, "done", "done"},
		{"released before a takeover", func(s *sim, start seq) {
			s.b.StandBy()
			s.tasks[start].hold = hold{hasZnode: true}
			s.startTerm()
		}, "done", "done"},
		{"not yet", func(*sim, seq) {}, "", ""},
		{"cancelled", func(s *sim, start seq) { s.submit(simTask{control: task.ControlCancel, target: start}) }, "cancelled", "skipped"},
		{"never", func(s *sim, _ seq) { s.clock = s.clock.Add(2 * time.Hour) }, "expired", "skipped"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSim(t)
			s.startTerm()
			s.register("w1")
			start := s.submit(simTask{control: task.ControlStart, hold: hold{held: true}, expire: time.Hour})
			with := task.Spec{HeldWith: start.TaskID()}.Before()
			first := s.submit(simTask{after: with})
			second := s.submit(simTask{after: append(with, task.After{Task: first.TaskID(), If: task.IfDone})})
			s.untilIdle()
			tt.then(s, start)
			s.finishAll()
			s.wantStatus(t, start, tt.start)
			s.wantStatus(t, first, tt.want)
			s.wantStatus(t, second, tt.want)
		})
	}
}
