package board

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/taskindex"
	"github.com/mwqueue/mw/task"
)

func TestSearchTrustsOnlyReadsOfThisTerm(t *testing.T) {
	now := time.Now()
	answers := map[task.Seq]Answer{
		1: {Spec: task.Spec{Shell: "true", Name: "a"}, Submitted: now},
		2: {Spec: task.Spec{Shell: "true", Queue: "night"}, Submitted: now, Held: true},
		3: {Ended: true, Status: task.StatusFailed, Since: now},
		4: {Invalid: true, Submitted: now},
	}
	b := New(Limits{Retention: time.Hour, Retain: 10, MaxLost: 5}, now)
	b.RootListed(task.TasksPath, 7)
	b.TasksListed([]string{"task-0000000001", "task-0000000002", "task-0000000003", "task-0000000004"}, 9)
	lead := func() {
		b.Lead(now, nil)
		b.TaskCounterRead(8, 9) // the tasks 5 to 7 are in the history
	}
	read := func() {
		for range 10 {
			b.Tick(now)
			for _, q := range b.Questions() {
				b.Answered(q, answers[q.Unit.Task])
			}
		}
	}
	want := func(q taskindex.Query, tasks ...uint32) {
		t.Helper()
		q.Below = 8
		if got := b.Search(q.Filter()); got.Next != 8 || !slices.Equal(slices.Collect(got.Live.All()), tasks) {
			t.Errorf("%+v finds %+v, want %v", q, got, tasks)
		}
	}
	failed, night := taskindex.Query{States: []string{"failed"}}, taskindex.Query{Queue: "night"}
	lead()
	want(failed, 1, 2, 3, 4)
	read()
	want(failed, 3, 4)
	want(night, 2, 3, 4)
	if got := b.Unindexed(); !slices.Equal(got, []task.Seq{3}) {
		t.Fatalf("the specs of %v are missing, want 3", got)
	}
	b.SpecsRead(map[task.Seq]*task.Spec{3: {Shell: "false"}})
	want(night, 2, 4)
	want(taskindex.Query{States: []string{taskindex.Held}}, 2, 4)
	want(taskindex.Query{States: []string{taskindex.Waiting}}, 1, 4)
	want(taskindex.Query{Since: now.Add(time.Hour)}, 4)
	want(taskindex.Query{Words: []string{"ru"}}, 1, 2, 3, 4)
	want(taskindex.Query{Words: []string{"broken"}}, 3, 4)
	want(taskindex.Query{Words: []string{"2"}}, 2, 3, 4)

	b.StandBy() // Another master edits task 1, and ends task 2.
	answers[1] = Answer{Spec: task.Spec{Shell: "true", Name: "a", Queue: "night"}, Submitted: now}
	answers[2] = answers[3]
	lead()
	want(failed, 1, 2, 3, 4)
	want(night, 1, 2, 3, 4)
	want(taskindex.Query{Name: "a"}, 1, 4)
	read()
	b.SpecsRead(map[task.Seq]*task.Spec{3: {Shell: "false"}})
	want(failed, 2, 3, 4)
	want(night, 1, 2, 4)
}

func TestSearchCoversOnlyListedTasks(t *testing.T) {
	now := time.Now()
	b := New(Limits{MaxLost: 5}, now)
	b.RootListed(task.TasksPath, 7)
	b.TasksListed([]string{"task-0000000001"}, 9)
	b.Lead(now, nil)
	b.TaskCounterRead(2, 9)
	b.AssignmentsListed("w", []string{"task-0000000003"}, 12) // the listing of the tasks 2 and 3 is late
	if b.units.get(Unit{Task: 3}) == nil {
		t.Fatal("the assignment has added no record")
	}
	if got := b.Search(taskindex.Query{Below: 4}.Filter()).Next; got != 2 {
		t.Errorf("the search covers the tasks below %d, want 2", got)
	}
	if got := b.Match(4, "", "", true, true).Next; got != 2 {
		t.Errorf("the match covers the tasks below %d, want 2", got)
	}
}

// A waiting task may take a tenth more than the 52 bytes that it would take with hashes of only its name and handler.
func TestLongSearchIndexMemory(t *testing.T) {
	const tasks, budget = 100_000, 57
	now := time.Now()
	before := liveHeap()
	b := New(Limits{MaxLost: 5}, now)
	b.RootListed(task.TasksPath, 7)
	names := make([]string, tasks)
	for n := range task.Seq(tasks) {
		names[n] = string(n.TaskID())
	}
	b.TasksListed(names, 9)
	b.Lead(now, nil)
	for questions := b.Questions(); len(questions) > 0; questions = b.Questions() {
		for _, q := range questions {
			labels := map[string]string{"app": "shop", "order": string(q.Unit.ID())}
			b.Answered(q, Answer{Spec: task.Spec{Handler: "work", Name: "work", Owner: "ann", Labels: labels}, Submitted: now})
		}
	}
	perTask := float64(liveHeap()-before) / tasks
	if t.Logf("%.1f bytes per task", perTask); perTask > budget {
		t.Errorf("a task with a distinct label takes %.1f bytes, want at most %d", perTask, budget)
	}
	if found := b.Named("other", tasks); len(found.Tasks) > 0 {
		t.Errorf("%d tasks have not been read", len(found.Tasks))
	}
}
