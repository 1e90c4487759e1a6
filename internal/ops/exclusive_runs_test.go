package ops_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"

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
