package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// hooksTimeout limits the query for the master's report on hooks.
const hooksTimeout = 2 * time.Second

// collectHooks reads the master's reports on hooks, order keys, unserved tasks and standbys.
// Another check reports an unreachable master.
func (q *Queue) collectHooks(ctx context.Context, _ *coordinator.Session, client *submit.Client) error {
	ctx, cancel := context.WithTimeout(ctx, hooksTimeout)
	defer cancel()
	var view struct { // A subset of master.View.
		Role      string
		Members   []masterProcess
		Hooks     *records.HookHealth
		OrderKeys records.OrderReport `json:"order_keys"`
		Unserved  []placement.Unserved
	}
	if client.ReadBoard(ctx, &view) == nil && view.Role == "leading" {
		q.hooks, q.orderKeys, q.masters, q.unserved = view.Hooks, view.OrderKeys, view.Members, view.Unserved
	}
	return nil
}

func findHookProblems(f *Facts) (found []Finding, known bool) {
	var r records.HookHealth
	if known = f.Queue.hooks != nil; known {
		r = *f.Queue.hooks
		r.Failures = slices.Clone(r.Failures)
	}
	for _, t := range f.Queue.Recent { // The master's report omits hooks that failed while no master was running.
		if t.Spec.HookOf != "" && task.Status(t.State).IsFailure() && !t.Ended.IsZero() && !t.Retried() {
			r.AddFailure(records.HookFailure{Task: t.ID.Short(), State: t.State, Ended: t.Ended})
		}
	}
	for _, p := range r.Problems(f.Now) {
		found = append(found, Finding{About: p.Task, Text: p.Text, Do: p.Command})
	}
	return found, known
}
