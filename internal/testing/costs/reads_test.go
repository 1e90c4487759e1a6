package costs

import (
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/ops/dashboard"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// These budgets are bytes that an operation may receive from the server. A step with its attempt takes about 500 bytes,
// and the index of 10,000 steps takes 27,000 bytes.
const (
	usageBudget    = 50_000
	stepBudget     = 100_000
	overviewBudget = 150_000
	searchBudget   = 500_000
)

// submitFinishedWorkflow submits a workflow whose steps are named s0, s1 and so on, and cancels it.
func (b *backlog) submitFinishedWorkflow(steps int) (workflow, middleStep task.ID) {
	plan := make([]task.Step, steps)
	for i := range plan {
		plan[i] = task.Step{Name: fmt.Sprint("s", i), Spec: task.Spec{Handler: "step", Queue: "flows"}}
	}
	w, handles, err := b.client.SubmitWorkflow(b.t.Context(), task.Spec{Workflow: &task.Workflow{Plan: plan}})
	b.must(err)
	b.must(b.client.CancelMany(b.t.Context(), []task.ID{w.ID()}, b.mustSucceed))
	_, err = w.Wait(b.t.Context())
	b.must(err)
	return w.ID(), handles[steps/2].ID()
}

// checkWorkflow checks the costs of one step and of the overview in a finished workflow, which it then removes.
func (b *backlog) checkWorkflow(steps int) {
	ctx := b.t.Context()
	id, middleStep := b.submitFinishedWorkflow(steps)
	b.awaitBudget(fmt.Sprintf("one of %d steps", steps), stepBudget, func(c *submit.Client) {
		got, err := ops.FindStep(ctx, ops.Wrap(c), id, fmt.Sprint("s", steps/2))
		if b.must(err); got != middleStep {
			b.t.Fatalf("the step is %s, want %s", got, middleStep)
		}
	})
	b.awaitBudget(fmt.Sprintf("the overview of %d steps", steps), overviewBudget, func(c *submit.Client) {
		got, err := ops.Wrap(c).FindSteps(ctx, id, ops.StepQuery{Notable: true})
		if b.must(err); len(got.Steps) != ops.NotableSteps || got.Total != steps {
			b.t.Fatalf("the overview has %d of %d steps, want %d of %d", len(got.Steps), got.Total, ops.NotableSteps, steps)
		}
	})
	b.must(ops.Wrap(b.client).WithoutAudit().Control(ctx, ops.Remove, ops.Targets{IDs: []task.ID{id}}, b.mustSucceed))
}

func (b *backlog) checkUsage() {
	b.awaitBudget("the usage", usageBudget, func(c *submit.Client) {
		rows, err := c.Usage(b.t.Context(), time.Now().AddDate(0, 0, -1), time.Now().AddDate(0, 0, 1))
		if b.must(err); len(rows) == 0 {
			b.t.Fatal("the usage lacks the failed tasks")
		}
	})
}

// checkFirstSearches checks the costs of searches in the web UI of a master that has not answered any query.
func (b *backlog) checkFirstSearches(old oldTasks) {
	sessions := coordinator.NewClient(b.service)
	defer sessions.Close()
	for _, tt := range []struct {
		filter dashboard.Filter
		want   task.ID
	}{
		{dashboard.Filter{}, slices.MaxFunc(b.unrelated, task.CompareIDs)},
		{dashboard.Filter{Text: "bulk", States: []string{"waiting"}}, slices.MaxFunc(b.unrelated, task.CompareIDs)},
		{dashboard.Filter{States: []string{"failed"}}, old.failed},
		{dashboard.Filter{Text: "MAIL chil"}, old.child},
		{dashboard.Filter{Text: "broken"}, old.retried},
		{dashboard.Filter{Text: string(old.held)}, old.held},
		{dashboard.Filter{Handler: "child", States: []string{"waiting"}}, old.child},
	} {
		b.awaitBudget(fmt.Sprintf("the first search for %q %v %q", tt.filter.Text, tt.filter.States, tt.filter.Handler), searchBudget, func(c *submit.Client) {
			d := dashboard.New(ops.Wrap(c), sessions)
			defer d.Close()
			got, err := d.Search(b.t.Context(), tt.filter, func(string, time.Time, seal.Origin) bool { return true })
			if b.must(err); len(got.Tasks) == 0 || got.Tasks[0].ID != tt.want {
				b.t.Fatalf("%+v finds %+v, want %s first", tt.filter, got.Tasks, tt.want)
			}
		})
	}
}
