package board

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mwqueue/mw/task"
)

// lostBy returns a task with one lost attempt for each of the workers.
func lostBy(workers ...string) simTask {
	var task simTask
	for _, w := range workers {
		task.attempts = append(task.attempts, "lost by "+w)
	}
	return task
}

func TestFirstLossIsChargedAndLaterOnesWhenStarted(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	id := s.submit(simTask{})
	for n, started := range []bool{false, false, false, true, false, false} {
		w := fmt.Sprintf("w%d", n)
		s.register(w)
		s.untilIdle()
		if got := s.workerWith(id); got != w {
			t.Fatalf("after %d deaths the task is assigned to %q, want %s", n, got, w)
		}
		if started {
			s.start(w, id)
		}
		s.kill(w)
		s.untilIdle()
	}
	s.register("last")
	s.finishAll()
	s.wantStatus(t, id, "done")
	if got := s.tasks[id].attempts; !slices.Equal(got, []string{"lost by w0", "lost by w3", "done"}) {
		t.Errorf("attempts = %q, want the first and the started one lost, then done", got)
	}
}

// A suspected poison task is not blamed for its worker's death if it did not run alone. That can
// happen if another task is assigned to the worker by hand.
func TestSuspectThatWasNotAloneIsNotCharged(t *testing.T) {
	s := newSim(t)
	s.byHand = true
	s.startTerm()
	id := s.submit(lostBy("w1", "w2"))
	s.register("w3")
	s.untilIdle()
	s.assign["w3"][id] = task.Assignment{Attempt: 3, Lost: 2, Started: 1}
	s.kill("w3")
	s.untilIdle()
	if got := s.tasks[id].attempts; len(got) != 3 || got[2] != "interrupted by w3" {
		t.Errorf("attempts = %q, want the last interrupted", got)
	}
}

func TestLongSuspectsAreIsolatedWithoutStarvation(t *testing.T) {
	skipIfShort(t)
	for _, workers := range []int{1, 2, 5} {
		t.Run(fmt.Sprint(workers), func(t *testing.T) { testSuspectsAmongOthers(t, workers) })
	}
}

// testSuspectsAmongOthers keeps a backlog of both suspects and regular tasks, and checks that both
// make progress.
func testSuspectsAmongOthers(t *testing.T, workers int) {
	s := newSim(t)
	s.startTerm()
	for n := range workers {
		s.register(fmt.Sprintf("w%d", n))
	}
	for range 200 * workers { // older than all regular tasks
		s.submit(lostBy("a", "b"))
	}
	const rounds = 3000
	var ended [2]int // finished regular tasks and suspects
	left := make(map[seq]time.Time)
	for range rounds {
		s.fillBacklog(5)
		s.step()
		hosts := 0
		for w, held := range s.assign {
			over := false
			for _, id := range slices.Sorted(maps.Keys(held)) {
				due, running := left[id]
				kind := 0
				if s.tasks[id].lost() > 0 {
					kind = 1
					hosts++
				}
				switch {
				case !running:
					left[id] = s.clock.Add(time.Duration(1+id%7) * time.Second)
				case s.clock.After(due) && !over: // finish one task at a time, so that no worker becomes idle by chance
					s.report(w, id, "done", "done")
					ended[kind]++
					over = true
				}
			}
		}
		if most := max(1, workers/2); hosts > most {
			t.Fatalf("%d of %d workers have suspects", hosts, workers)
		}
		s.clock = s.clock.Add(250 * time.Millisecond)
	}
	seconds := rounds / 4 // a task takes four seconds on average
	if least := seconds * workers / 4 / 3; ended[0] < least {
		t.Errorf("%d others ended in %d s, want %d", ended[0], seconds, least)
	}
	if least := seconds * max(1, workers/2) / 4 / 5; ended[1] < least {
		t.Errorf("%d suspects ended in %d s, want %d", ended[1], seconds, least)
	}
}

// fillBacklog submits tasks until n suspects and n regular tasks are waiting.
func (s *sim) fillBacklog(n int) {
	var waits [2]int
	for id, task := range s.tasks {
		if task.status == "" && s.workerWith(id) == "" {
			waits[min(task.lost(), 1)]++
		}
	}
	for ; waits[0] < n; waits[0]++ {
		s.submit(simTask{})
	}
	for ; waits[1] < n; waits[1]++ {
		s.submit(lostBy("a", "b"))
	}
}

// The only worker runs long tasks that never finish at the same time.
func TestSuspectBesideLongTasksGetsItsTurn(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	s.submit(simTask{})
	s.submit(simTask{})
	s.untilIdle()
	suspect := s.submit(lostBy("a", "b"))
	since := make(map[seq]time.Time)
	for range 600 {
		for s.b.units.count[waiting] < 3 {
			s.submit(simTask{})
			s.step()
		}
		s.step()
		for id := range s.assign["w1"] {
			if since[id].IsZero() {
				since[id] = s.clock
			}
			if id == suspect {
				return
			}
			length := 120 * time.Second
			if id == 1 {
				length /= 2
			}
			if s.clock.Sub(since[id]) > length {
				s.report("w1", id, "done", "done")
			}
		}
		s.clock = s.clock.Add(time.Second)
	}
	t.Error("not assigned in 600 s")
}

// A new master finds a suspect on a worker that has free slots.
func TestSuspectStaysAloneAcrossTerms(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	s.submit(lostBy("a", "b"))
	s.untilIdle()
	s.submit(simTask{})
	s.b = New(simLimits, s.clock)
	s.startTerm()
	for _, which := range s.lists() {
		s.undelivered[which] = s.list(which)
		s.deliver(which)
	}
	s.untilIdle() // simTree.assignTask checks the isolation
	if got := len(s.assign["w1"]); got != 1 {
		t.Errorf("w1 has %d tasks, want the suspect alone", got)
	}
	s.finishAll()
	if got := s.b.units.count[ended]; got != 2 {
		t.Errorf("%d tasks are final, want 2", got)
	}
}

// Some tasks kill their worker as soon as they start. In any order of events, they end as dead and
// all other tasks succeed.
func TestOnlyPoisonTasksEndDead(t *testing.T) {
	skipIfShort(t)
	rapid.Check(t, func(t *rapid.T) {
		s := newSim(t)
		s.b.unrunnable.maxLost = 5
		s.startTerm()
		s.slots = rapid.IntRange(1, 4).Draw(t, "slots")
		poison := make(map[seq]bool)
		for range rapid.IntRange(1, 30).Draw(t, "tasks") {
			id := s.submit(simTask{})
			poison[id] = rapid.IntRange(0, 9).Draw(t, "kind") == 0
		}
		born := 0
		spawn := func(n int) {
			for len(s.workers) < n {
				born++
				s.register(fmt.Sprintf("w%d", born))
			}
		}
		workers := rapid.IntRange(1, 4).Draw(t, "workers")
		for round := 0; s.unfinished() > 0; round++ {
			if round > 5000 {
				t.Fatalf("%d tasks are open: %v", s.unfinished(), s.b.units.count)
			}
			spawn(workers)
			if rapid.IntRange(0, 3).Draw(t, "heard") > 0 {
				s.step()
			}
			if rapid.IntRange(0, 40).Draw(t, "term") == 0 {
				s.startTerm()
			}
			w := rapid.SampledFrom(slices.Sorted(maps.Keys(s.workers))).Draw(t, "worker")
			s.workSome(t, w, poison)
			s.clock = s.clock.Add(time.Duration(rapid.IntRange(1, 4000).Draw(t, "ms")) * time.Millisecond)
		}
		for id, task := range s.tasks {
			want := "done"
			if poison[id] {
				want = "dead"
			}
			if task.status != want || task.lost() > s.b.unrunnable.maxLost {
				t.Fatalf("%d ended %q, want %q, after %q", id, task.status, want, task.attempts)
			}
		}
	})
}

// unfinished returns the number of tasks without a final status.
func (s *sim) unfinished() (n int) {
	for _, task := range s.tasks {
		if task.status == "" {
			n++
		}
	}
	return n
}

// workSome makes a worker complete some running tasks, and start tasks in its free slots. Starting
// a poison task kills the worker.
func (s *sim) workSome(t *rapid.T, w string, poison map[seq]bool) {
	ids := slices.Sorted(maps.Keys(s.assign[w]))
	for _, id := range ids {
		if s.running[id] == w && rapid.Bool().Draw(t, "ends") {
			s.report(w, id, "done", "done")
		}
	}
	busy := 0
	for _, id := range ids {
		if _, ok := s.assign[w][id]; ok && s.running[id] == w {
			busy++
		}
	}
	for _, id := range ids {
		if _, ok := s.assign[w][id]; !ok || s.running[id] == w || busy >= s.slots {
			continue
		}
		s.start(w, id)
		busy++
		if poison[id] {
			s.kill(w)
			return
		}
	}
}

// After a takeover, each of many workers has one unread task. There are more such tasks than the
// board can read concurrently.
func TestLongTakeoverReadsEachSoleTaskOnce(t *testing.T) {
	s := newSim(t)
	const workers = 1000
	for n := range workers {
		w := fmt.Sprintf("w%d", n)
		s.register(w)
		s.assign[w][s.submit(simTask{})] = task.Assignment{Attempt: 1}
	}
	s.startTerm()
	s.deliverListings()
	asked := 0
	for range 100 {
		s.runRound()
		asked += len(s.questions)
		s.step()
	}
	if asked != workers {
		t.Errorf("%d questions about the tasks of %d workers, want one each", asked, workers)
	}
}

// The worker that is being emptied for a suspect dies, and its tasks have not been read yet.
func TestAnotherWorkerIsEmptiedWhenFirstDies(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	s.register("w2")
	for range 2 * s.slots {
		s.submit(simTask{})
	}
	s.untilIdle()
	s.submit(lostBy("a", "b"))
	for range 3 {
		s.step()
	}
	first := s.b.quarantine.emptying
	if first == "" {
		t.Fatal("no worker is being emptied")
	}
	w := s.b.workers.byName[first]
	s.kill(first)
	s.list("workers")(s.b)
	s.b.Moves(batchCost)
	if now := s.b.quarantine.emptying; now == first || now == "" {
		t.Errorf("%q is being emptied, want the worker other than the dead %q", now, first)
	}
	if s.b.quarantine.timeout != 0 || !w.noSuspectsUntil.IsZero() {
		t.Errorf("timeout = %v and the dead worker's cool-down ends at %v, want both zero", s.b.quarantine.timeout, w.noSuspectsUntil)
	}
}

// A task is waiting because its worker is being emptied for a suspected poison task. Board.Place
// must name that suspect.
func TestPlaceNamesTheSuspectForWhichAWorkerIsEmptied(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w")
	s.submit(simTask{})
	long := s.submit(simTask{})
	s.settle()
	suspect := s.submit(lostBy("a", "b"))
	s.settle()
	s.report("w", long, "done", "done")
	small := s.submit(simTask{})
	s.settle()
	if p := s.b.Place(Unit{Task: small}); p.Reserved != "w" || p.ReservedFor != suspect.TaskID() {
		t.Errorf("its place is %+v, want w reserved for %d", p, suspect)
	}
}

// The oldest suspected poison task can run on only one worker, which stays busy. That must not
// block a suspect of another class from running on an idle worker.
func TestSuspectDoesNotBlockOtherClasses(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.knows["w1"] = []string{"a"}
	s.register("w1")
	s.submit(simTask{requires: []string{"a"}})
	s.submit(simTask{requires: []string{"a"}})
	s.untilIdle()
	first := lostBy("x", "y")
	first.requires = []string{"a"}
	s.submit(first)
	plain := s.submit(lostBy("x", "y"))
	s.register("w2")
	s.untilIdle()
	if got := s.workerWith(plain); got != "w2" {
		t.Errorf("%q has the plain suspect, want w2, which is idle", got)
	}
}

// Only one of two workers is eligible for a class, and it is overloaded. The other worker has
// capacity.
func TestSuspectGetsItsTurnWhereItsClassIsBlocked(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.knows["w1"] = []string{"a"}
	s.register("w1")
	s.register("w2")
	suspect := lostBy("x", "y")
	suspect.requires = []string{"a"}
	for range 10 {
		s.submit(simTask{requires: suspect.requires})
	}
	s.untilIdle()
	id := s.submit(suspect)
	since := make(map[seq]time.Time)
	for range 300 {
		s.submit(simTask{requires: suspect.requires})
		s.step()
		for n := range s.assign["w1"] {
			if n == id {
				return
			}
			if since[n].IsZero() {
				since[n] = s.clock
			}
			if s.clock.Sub(since[n]) > time.Duration(15+n%3)*time.Second {
				s.report("w1", n, "done", "done")
			}
		}
		s.clock = s.clock.Add(time.Second)
	}
	t.Error("not assigned in 300 s")
}

// Compaction has left free entries in the class table.
func TestSuspectWithFreedClasses(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	s.untilIdle()
	cs := &s.b.classes
	cs.free = append(cs.free, classID(len(cs.all)))
	cs.all = append(cs.all, new(class))
	s.b.workers.byName["w1"].noSuspectsUntil = s.clock.Add(time.Hour) // the cool-down applies only if other tasks are waiting
	id := s.submit(lostBy("a", "b"))
	s.settle()
	if got := s.workerWith(id); got != "w1" {
		t.Errorf("%q has the suspect, want w1", got)
	}
}
