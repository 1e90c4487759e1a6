package submit_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestTasksShowTheNewestAndTheAssigned(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	handles, err := c.SubmitMany(t.Context(), numbered(6))
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	for path, data := range map[string][]byte{
		task.WorkerPath("w1-0"):      task.Registration{Name: "w1", Slots: 2}.Encode(),
		task.AssignmentsPath("w1-0"): nil,
		task.TasksPath + "/notes":    nil, // this znode is not a task, so it must not be counted
	} {
		if _, err := s.Create(ctx, path, data, coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.Create(ctx, task.AssignmentPath("w1-0", handles[0].ID()), nil, coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	err = finish(s, handles[4].ID(), task.StatusFailed, task.Attempt{Worker: "w0-0", Outcome: task.OutcomeFailed, Exit: 7})
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name  string
		query submit.Query
		want  []string
		more  bool
	}{
		{name: "all", query: submit.Query{}, want: []string{"5 waiting", "4 failed w0-0 7", "3 waiting", "2 waiting", "1 waiting", "0 assigned w1-0"}},
		{name: "newest", query: submit.Query{Limit: 2}, want: []string{"5 waiting", "4 failed w0-0 7", "0 assigned w1-0"}, more: true},
		{name: "failed", query: submit.Query{States: []string{"failed"}}, want: []string{"4 failed w0-0 7"}},
		{name: "one waiting", query: submit.Query{Limit: 1, States: []string{"waiting", "assigned"}}, want: []string{"5 waiting"}, more: true},
		{name: "next page", query: submit.Query{Limit: 2, Before: handles[4].ID()}, want: []string{"3 waiting", "2 waiting"}, more: true},
		{name: "last page", query: submit.Query{Before: handles[1].ID()}, want: []string{"0 assigned w1-0"}},
		{name: "past the last page", query: submit.Query{Before: handles[0].ID()}, want: nil},
		{name: "none", query: submit.Query{Name: "nobody"}, want: nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l, err := c.Tasks(t.Context(), tt.query)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, task := range l.Tasks {
				n, _ := task.ID.Seq()
				line := fmt.Sprintf("%d %s %s", n, task.State, task.Worker)
				if task.Attempts > 0 {
					line += fmt.Sprintf(" %d", task.Last.Exit)
				}
				got = append(got, strings.TrimSpace(line))
			}
			if !slices.Equal(got, tt.want) || l.More != tt.more || l.Total != 6 {
				t.Errorf("got %q of %d, more %v, want %q of 6, more %v", got, l.Total, l.More, tt.want, tt.more)
			}
		})
	}
	if cur, err := handles[0].Current(ctx); err != nil || cur.Worker != "w1-0" || cur.Number != 1 || cur.Assigned.IsZero() {
		t.Errorf("current attempt = %+v (%v), want the first, on w1-0", cur, err)
	}
	if cur, err := handles[1].Current(ctx); err != nil || cur != (submit.Current{}) {
		t.Errorf("current attempt of a waiting task = %+v (%v), want none", cur, err)
	}
	workers, err := c.Workers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(workers) != 1 || workers[0].Name != "w1" || !workers[0].Alive || len(workers[0].Assigned) != 1 {
		t.Errorf("workers = %+v, want w1 alive with one task", workers)
	}
}

// A worker with one slot has two assigned tasks and is cancelling a third. The oldest assigned task
// gets the slot once the cancellation completes.
func TestTasksRunInTheSlotsOfTheirWorker(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	if _, err := c.SubmitMany(t.Context(), append(numbered(3), task.Spec{Control: "cancel", Task: "task-0000000000"})); err != nil {
		t.Fatal(err)
	}
	const ending, first, second = task.ID("task-0000000000"), task.ID("task-0000000001"), task.ID("task-0000000002")
	for _, path := range []string{
		task.AssignmentsPath("w1-0"), task.CancelPath("w1-0", ending),
		task.AssignmentPath("w1-0", first), task.AssignmentPath("w1-0", second),
	} {
		if _, err := s.Create(t.Context(), path, nil, coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
	}
	running := func(q submit.Query) (ids []task.ID) {
		l, err := c.Tasks(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		for _, task := range l.Tasks {
			ids = append(ids, task.ID)
		}
		return ids
	}
	onlyRunning := submit.Query{States: []string{submit.StateRunning}}
	if got := running(onlyRunning); got != nil {
		t.Errorf("running on a dead worker = %v, want none", got)
	}
	if _, err := s.Create(t.Context(), task.WorkerPath("w1-0"), task.Registration{Slots: 1}.Encode(), coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	if got := running(onlyRunning); got != nil {
		t.Errorf("running while a cancelled task holds the only slot = %v, want none", got)
	}
	if err := s.Delete(t.Context(), task.CancelPath("w1-0", ending), coordinator.AnyVersion); err != nil {
		t.Fatal(err)
	}
	if got := running(onlyRunning); !slices.Equal(got, []task.ID{first}) {
		t.Errorf("%v run, want %s", got, first)
	}
	if got := running(submit.Query{States: []string{submit.StateAssigned}}); !slices.Equal(got, []task.ID{second, first}) {
		t.Errorf("%v are assigned, want both", got)
	}
	if got := running(submit.Query{NoControl: true, Limit: 1}); !slices.Equal(got, []task.ID{second, first}) {
		t.Errorf("got %v, want the newest task and the assigned tasks, without control requests", got)
	}
}

// The queue holds more tasks than the client reads in one batch, and one task has been retried.
func TestAllTasksThatMatchAreFound(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	const n = 600
	handles, err := c.SubmitMany(t.Context(), numbered(n))
	if err != nil {
		t.Fatal(err)
	}
	failed := handles[0].ID()
	if err := finish(s, failed, task.StatusFailed, task.Attempt{Outcome: task.OutcomeFailed, Exit: 7}); err != nil {
		t.Fatal(err)
	}
	all := func(q submit.Query) (found []submit.Task) {
		for one, err := range c.All(t.Context(), q) {
			if err != nil {
				t.Fatal(err)
			}
			found = append(found, one)
		}
		return found
	}
	newestFirst := func(a, b submit.Task) int { return task.CompareIDs(b.ID, a.ID) }
	if got := all(submit.Query{Limit: 1}); len(got) != n || !slices.IsSortedFunc(got, newestFirst) {
		t.Errorf("%d tasks, want %d, the newest first", len(got), n)
	}
	if got := all(submit.Query{States: []string{"failed"}}); len(got) != 1 || got[0].Last.Exit != 7 {
		t.Errorf("failed are %+v, want %s", got, failed)
	}
	again, err := c.Submit(t.Context(), task.Spec{Shell: "true", RetryOf: failed})
	if err != nil {
		t.Fatal(err)
	}
	if got := all(submit.Query{States: []string{"failed"}}); len(got) != 0 {
		t.Errorf("after the retry, failed are %+v", got)
	}
	if got := all(submit.Query{States: []string{submit.StateRetried}}); len(got) != 1 || got[0].RetriedAs != again.ID() {
		t.Errorf("retried are %+v, want %s as %s", got, failed, again.ID())
	}
	for of, want := range map[task.ID]task.ID{failed: again.ID(), handles[1].ID(): "", again.ID(): ""} {
		if got, err := c.Repairer().Successor(t.Context(), of); got != want || err != nil {
			t.Errorf("%s was retried as %q (%v), want %q", of, got, err, want)
		}
	}
	if got := all(submit.Query{States: []string{submit.StateAssigned}}); len(got) != 0 {
		t.Errorf("%+v are assigned", got)
	}
}

func TestListingIncludesUnreadableTask(t *testing.T) {
	t.Parallel()
	addr := server(t)
	c := open(t, addr)
	if _, err := c.Submit(t.Context(), task.Spec{Shell: "true"}); err != nil {
		t.Fatal(err)
	}
	other, _, err := zk.Connect([]string{addr}, coordinator.LongTimeout, zk.WithLogInfo(false))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if _, err := other.Create(task.PathPrefix, []byte("secret"), zk.FlagSequence, zk.WorldACL(zk.PermAll&^zk.PermRead)); err != nil {
		t.Fatal(err)
	}
	l, err := c.Tasks(t.Context(), submit.Query{})
	if err != nil || len(l.Tasks) != 2 || l.Tasks[0].State != submit.StateUnreadable {
		t.Errorf("listed %+v, %v, want two tasks, the newer one unreadable", l.Tasks, err)
	}
}

// A retry is found if it is several history blocks later, and if it is on an earlier page of a listing.
func TestDistantRetryIsFound(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	const failed = task.ID("task-0000000000")
	specs := slices.Repeat([]task.Spec{{Shell: "true"}}, 3*task.HistoryBlock)
	if _, err := c.SubmitMany(t.Context(), specs); err != nil {
		t.Fatal(err)
	}
	if err := finish(s, failed, task.StatusFailed); err != nil {
		t.Fatal(err)
	}
	if got, err := c.Repairer().Successor(t.Context(), failed); got != "" || err != nil { // fills the cache
		t.Fatalf("before the retry: got %q, %v", got, err)
	}
	retry, err := c.Submit(t.Context(), specs[0].Again(failed))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := c.Repairer().Successor(t.Context(), failed); got != retry.ID() || err != nil {
		t.Errorf("got %q, %v, want %s", got, err, retry.ID())
	}
	page, err := c.Tasks(t.Context(), submit.Query{Before: "task-0000000001"})
	if err != nil || len(page.Tasks) != 1 || page.Tasks[0].RetriedAs != retry.ID() {
		t.Errorf("the last page is %+v, %v, want one task that was retried as %s", page.Tasks, err, retry.ID())
	}
}
