package ops_test

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestConcurrentManualRunsStartOnce(t *testing.T) {
	ctx, q, _ := startQueue(t)
	must(q.PutSchedule(ctx, "s", task.Schedule{Cron: "@yearly", Overlap: task.OverlapSkip, Spec: `{"handler":"work","held":true}`}))
	var started atomic.Int32
	var clients sync.WaitGroup
	for range 6 {
		clients.Go(func() {
			_, err := q.RunSchedule(ctx, "s", nil)
			if _, refused := errors.AsType[*submit.RunningError](err); err == nil {
				started.Add(1)
			} else if !refused {
				t.Error(err)
			}
		})
	}
	if clients.Wait(); started.Load() != 1 {
		t.Errorf("%d runs were submitted, want 1", started.Load())
	}
}

// Each round makes a regular run due while a manual run and a retry are submitted. The runs never finish.
func TestRegularRunsExcludeManualRunsAndRetries(t *testing.T) {
	ctx, q, _ := startQueue(t)
	c := q.(ops.Direct).Client
	for round := range 10 {
		name := string(rune('a' + round))
		must(q.PutSchedule(ctx, name, task.Schedule{Cron: "@yearly", Overlap: task.OverlapSkip, Spec: `{"handler":"work","held":true}`}))
		retry, past := task.Spec{Handler: "work", Held: true, Name: name, Schedule: name}, time.Now().AddDate(-1, 0, -1)
		var clients sync.WaitGroup
		clients.Go(func() { _, _ = c.RunSchedule(ctx, name) })
		clients.Go(func() { _, _ = c.Resubmit(ctx, retry, retry, submit.Elements{}) })
		_, _, err := c.SetSchedule(ctx, name, func(s *task.Schedule, _ bool) error { s.Last = past; return nil })
		must(0, err)
		clients.Wait()
		var s submit.Schedule
		for s.Task == "" || !s.Schedule.Last.After(past) {
			s = must(c.Schedule(ctx, name))
		}
		var runs []task.ID
		for run, err := range ops.ScheduleRuns(ctx, q, name, false) {
			runs = append(runs, must(run, err).ID)
		}
		if !slices.Equal(runs, []task.ID{s.Task}) {
			t.Errorf("the runs are %v, want only %s", runs, s.Task)
		}
	}
}

func TestRunWithParamsKeepsItsSeals(t *testing.T) {
	q := startSecretsQueue(t)
	plan := []task.Step{{Name: "use", Spec: useSecret}}
	spec := task.Spec{Workflow: &task.Workflow{Params: map[string]string{"day": "1"}, Plan: plan}, OnSuccess: &useSecret}
	must(q.PutSchedule(q.ann, "s", task.Schedule{Cron: "@yearly", Spec: task.Inline(spec.WithRequires().Encode())}))
	run := must(q.RunSchedule(q.ann, "s", map[string]string{"day": "2"}))
	must(q.Wait(q.direct, run))
	n, _ := run.ID.Seq()
	q.expect("the step and the hook", ops.Ref{ID: (n + 2).TaskID()}, "private-value", "private-value")
	for what, id := range map[string]task.ID{"the step": (n + 1).TaskID(), "the hook": (n + 2).TaskID()} {
		if day := must(q.Specs(q.direct, []task.ID{id}))[0].Spec.Env["day"]; day != "2" {
			t.Errorf("%s has the day %q, want 2", what, day)
		}
	}
}
