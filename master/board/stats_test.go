package board

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/task"
)

// boardWithWaitingTasks returns a leading board with n waiting tasks that were submitted a minute
// ago.
func boardWithWaitingTasks(n int, spec func(int) task.Spec) *Board {
	now := time.Unix(1_800_000_000, 5e8)
	b := New(Limits{Retention: time.Hour, Retain: 1000, MaxLost: 5, Knows: task.Words()}, now)
	names := make([]string, n)
	for i := range names {
		names[i] = string(task.Seq(i).TaskID())
	}
	b.TasksListed(names, 1)
	b.Lead(now, nil)
	for b.classes.all[unread].pending > 0 {
		now = now.Add(time.Microsecond)
		b.Tick(now)
		for _, q := range b.Questions() {
			b.Answered(q, Answer{Spec: spec(int(q.Unit.Task)), Submitted: b.clock.serviceStart.Add(-time.Minute)})
		}
	}
	return b
}

func TestLoadsCountReadyTasks(t *testing.T) {
	b := boardWithWaitingTasks(4, func(i int) task.Spec {
		return []task.Spec{
			{Shell: "true"}, {Shell: "true", Priority: 5},
			{Shell: "true", Queue: "night", Array: &task.Array{Count: 1000}},
			{Shell: "true", Queue: "night", After: []task.After{{Task: task.Seq(0).TaskID()}}},
		}[i]
	})
	want := []Load{{Queue: "default", Waiting: 2, Oldest: time.Minute}, {Queue: "night", Waiting: 1000, Oldest: time.Minute}}
	if diff := cmp.Diff(want, b.Loads()); diff != "" {
		t.Error(diff)
	}
}

func BenchmarkLoads(b *testing.B) {
	for name, spec := range map[string]task.Spec{"tasks": {Shell: "true"}, "arrays": {Shell: "true", Array: &task.Array{Count: 10}}} {
		b.Run(fmt.Sprintf("%s=100000", name), func(b *testing.B) {
			board := boardWithWaitingTasks(100_000, func(i int) task.Spec { s := spec; s.Queue = fmt.Sprint("q", i%20); return s })
			for b.Loop() {
				board.Loads()
			}
		})
	}
}

func TestTasksAreFoundByName(t *testing.T) {
	now := time.Now()
	b := New(Limits{}, now)
	if n := b.Named("x", 10); n.Tree != 0 {
		t.Errorf("before the first list: %+v", n)
	}
	names := map[task.Seq]string{1: "x", 2: "", 3: "y", 4: "x", 1000: "x"} // task 1000 was created by hand
	var listed []string
	for n := range names {
		listed = append(listed, string(n.TaskID()))
	}
	b.RootListed(task.TasksPath, 7)
	b.TasksListed(listed, 9)
	b.Lead(now, nil)
	if n := b.Named("x", 10); len(n.Tasks) != 5 {
		t.Errorf("before they were read, %v of 5 may be called x", n.Tasks)
	}
	for range 10 {
		b.Tick(now)
		for _, q := range b.Questions() {
			b.Answered(q, Answer{Spec: task.Spec{Shell: "true", Name: names[q.Unit.Task]}})
		}
	}
	if n := b.Named("x", 10); n.Tree != 7 || n.Next != 5 || !slices.Equal(n.Tasks, []task.Seq{1, 4, 1000}) {
		t.Errorf("x is found as %+v", n)
	}
	if n := b.Named("x", 2000); n.Next != 1001 {
		t.Errorf("after task 1000 comes %d", n.Next)
	}
	if n := b.Named("z", 10); len(n.Tasks) > 0 {
		t.Errorf("z is found as %+v", n)
	}
}

func TestTasksAreFoundByHandler(t *testing.T) {
	specs := map[task.Seq]task.Spec{
		1: {Handler: "x"}, 2: {Shell: "true", Name: "x"}, 3: {Handler: "z"}, 4: {Handler: "x", Name: "y"},
		5: {Handler: "y", Array: &task.Array{Count: 2}}, 6: {Handler: "x", Array: &task.Array{Count: 2}},
	}
	var listed []string
	for n := range specs {
		listed = append(listed, string(n.TaskID()))
	}
	now := time.Now()
	b := New(Limits{}, now)
	want := func(when string, tasks ...task.Seq) {
		t.Helper()
		if got := b.Calling("x", 10).Tasks; !slices.Equal(got, tasks) {
			t.Errorf("%s, the tasks %v may call x, want %v", when, got, tasks)
		}
	}
	b.RootListed(task.TasksPath, 7)
	b.TasksListed(listed, 9)
	b.Lead(now, nil)
	want("before the reads", 1, 2, 3, 4, 5, 6)
	for range 10 {
		b.Tick(now)
		for _, q := range b.Questions() {
			b.Answered(q, Answer{Spec: specs[q.Unit.Task]})
		}
	}
	want("after the reads", 1, 4, 6)
	b.Lead(now, nil)
	want("in a new term, which resets the classes of arrays", 1, 4, 6)
}

// Board.Ends returns the tasks that finished since a given time in the Ended field. It returns
// assigned tasks in the Open field, because they may have just finished. Settled is false until the
// board has read which tasks have finished.
func TestEndsSinceATime(t *testing.T) {
	s := newSim(t)
	s.submit(simTask{status: "done", since: s.clock.Add(-time.Hour)})
	s.submit(simTask{status: "failed", since: s.clock.Add(-time.Minute)})
	since := s.clock.Add(-10 * time.Minute)
	s.startTerm()
	if e := s.b.Ends(since); e.Settled {
		t.Errorf("at the beginning of a term: %+v", e)
	}
	s.register("w1")
	s.slots = 1
	for range 3 {
		s.submit(simTask{})
	}
	s.untilIdle()
	e := s.b.Ends(since)
	if !e.Settled || !slices.Equal(e.Ended, []task.Seq{2}) || !slices.Contains(e.Open, 3) {
		t.Errorf("ends = %+v, want 2 ended and 3 open", e)
	}
	s.finishAll()
	if e := s.b.Ends(since); !slices.Equal(e.Ended, []task.Seq{2, 3, 4, 5}) || len(e.Open) > 0 {
		t.Errorf("ends = %+v, want 2 to 5", e)
	}
	s.b.StandBy()
	if e := s.b.Ends(since); e.Settled {
		t.Errorf("on a standby: %+v", e)
	}
}

// Board.Ends includes finished tasks that are kept out of the history because other tasks depend on
// them.
func TestEndsIncludePinnedTasks(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	since := s.clock
	before := s.submit(simTask{})
	s.submit(simTask{after: after("", before), hold: hold{held: true}})
	s.finishAll()
	if e := s.b.Ends(since); !slices.Equal(e.Ended, []task.Seq{before}) {
		t.Errorf("ends = %+v, want %d", e, before)
	}
	if e := s.b.Ends(s.clock.Add(time.Second)); len(e.Ended) > 0 {
		t.Errorf("ends since later = %+v, want none", e)
	}
}

func TestTheLastHourIsCountedByMinutes(t *testing.T) {
	start := time.Date(2026, 3, 1, 12, 0, 30, 0, time.UTC)
	b := New(Limits{}, start)
	at := func(minutes int) time.Time { return start.Add(time.Duration(minutes) * time.Minute) }
	assignedOne := &record{state: assigned}
	b.throughput.ended(assignedOne, task.StatusDone, at(-100)) // outside the last hour
	b.throughput.tick(at(0), 7)
	b.throughput.tick(at(0), 3)
	b.throughput.ended(assignedOne, task.StatusDone, at(0))
	b.throughput.ended(assignedOne, task.StatusCancelled, at(0))
	b.throughput.ended(assignedOne, task.StatusFailed, at(1))
	b.throughput.ended(&record{state: moving}, task.StatusDone, at(1)) // a control request
	b.throughput.tick(at(5), 0)
	b.clock.now = at(5)
	all := b.Minutes()
	if len(all) != 60 || !all[59].At.Equal(at(5).Truncate(time.Minute)) {
		t.Fatalf("%d minutes, the last at %v", len(all), all[len(all)-1].At)
	}
	for minute, want := range map[int]Minute{-1: {}, 0: {Waiting: 7, Done: 1}, 1: {Waiting: 3, Failed: 1}, 4: {Waiting: 3}, 5: {Waiting: 3}} {
		got := all[54+minute]
		want.At = got.At
		if got != want {
			t.Errorf("minute %d: %+v, want %+v", minute, got, want)
		}
	}
	b.clock.now = at(59)
	if first := b.Minutes()[0]; first.Done != 1 {
		t.Errorf("after 59 minutes the first is %+v", first)
	}
	b.clock.now = at(60)
	if first := b.Minutes()[0]; first.Done != 0 || first.Failed != 1 {
		t.Errorf("after an hour the first is %+v", first)
	}
}

func TestElementsBehindAConcurrencyLimitAreWaiting(t *testing.T) {
	s := newArraySim(t, 1)
	s.spec.Array = &task.Array{Count: 5001, Together: 1}
	s.settle()
	s.settle()
	minutes := s.b.Minutes()
	for name, got := range map[string]int{
		"Counts": s.b.Counts().Waiting, "Queues": s.b.Queues()[0].Waiting, "Loads": s.b.Loads()[0].Waiting, "Minutes": minutes[len(minutes)-1].Waiting,
	} {
		if got != 5000 {
			t.Errorf("%s has %d waiting tasks, want 5000", name, got)
		}
	}
}

func TestEveryUnassignedElementIsCounted(t *testing.T) {
	const plainArrays = 2500
	b := boardWithWaitingTasks(1+plainArrays, func(i int) task.Spec {
		if i == 1 {
			return task.Spec{Shell: "true", Array: &task.Array{Count: 70}, After: []task.After{{Task: task.Seq(0).TaskID()}}}
		}
		return task.Spec{Shell: "true", Array: &task.Array{Count: 10}}
	})
	b.Tick(b.clock.now.Add(10 * time.Second))
	const want = 10 * plainArrays
	if c := b.Counts(); c.Waiting != want || c.Behind != 70 {
		t.Errorf("Counts = %+v, want %d waiting and 70 blocked", c, want)
	}
	if ready, pending := b.Loads()[0].Waiting, b.Queues()[0].Waiting; ready != want || pending != want+70 {
		t.Errorf("Loads has %d and Queues has %d waiting tasks, want %d and %d", ready, pending, want, want+70)
	}
}
