package taskcmd

import (
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestSummaryGroupsSimilarFailures(t *testing.T) {
	d := newStatusSummary()
	add := func(t submit.Task) { d.add(ops.NewTask(t, time.Now())) }
	for i := range 10 {
		add(submit.Task{
			ID: task.Seq(i).TaskID(), State: "failed", Ended: time.Now(), Spec: task.Spec{Shell: fmt.Sprintf("convert '%d.png' out", i)},
			Last: task.Attempt{Outcome: task.OutcomeFailed, Exit: 1, Stderr: task.Tail(fmt.Sprintf("hm\nconvert: %d.png: bad header\n", i))},
		})
	}
	add(submit.Task{ID: "task-0000000010", State: "failed", Ended: time.Now(), RetriedAs: "task-0000000012"})
	add(submit.Task{ID: "task-0000000011", State: "done", Ended: time.Now()})
	add(submit.Task{ID: "task-0000000012", State: "assigned", Running: true})
	if got, want := fmt.Sprint(d.states), "map[done:1 failed:10 retried:1 running:1]"; got != want {
		t.Errorf("states = %s, want %s", got, want)
	}
	for _, group := range d.groups {
		if want := (failureGroup{10, "failed with exit code 1", "0 1 2 …", "convert: {}: bad header", 1}); *group != want {
			t.Errorf("%+v, want %+v", *group, want)
		}
	}
	if len(d.groups) != 1 || d.failed != 10 {
		t.Errorf("got %d failure groups for %d tasks, want 1 for 10", len(d.groups), d.failed)
	}
}

func TestFirstNamesFitTheirColumn(t *testing.T) {
	for text, want := range map[string]string{
		"0.7":                           "0.7",
		"0.114,223,261,476":             "0.114,223,261,476",
		"0.114,223,261,476-478":         "0.114,223,261,…",
		"42.1000000-9999999":            "42.1000000-9999999",
		"42.1000000-2000000,3000000,17": "42.1000000-2000000,…",
	} {
		if got := firstNames(text, true); got != want {
			t.Errorf("%s becomes %s, want %s", text, got, want)
		}
	}
	if got := firstNames("0.1,3,5", false); got != "0.1,3,5,…" {
		t.Errorf("incomplete list = %s, want a trailing ellipsis", got)
	}
}

func TestSummaryShowsTheRealLineOfASingleFailure(t *testing.T) {
	failed := ops.Task{Spec: task.Spec{Argv: []string{"convert", "a.png"}}}
	failed.Group, failed.Last.Stderr = ops.GroupFailed, task.Tail("a.png: bad header")
	d := newStatusSummary()
	d.add(failed)
	if len(d.groups) != 1 {
		t.Fatalf("got %d groups, want 1", len(d.groups))
	}
	for _, group := range d.groups {
		if want := "a.png: bad header"; group.text != want {
			t.Errorf("got %q, want %q", group.text, want)
		}
	}
}
