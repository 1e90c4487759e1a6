package master

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/backlog"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// errNoRoom reports that the master does not create tasks, because of a limit on waiting tasks.
var errNoRoom = errors.New("too many waiting tasks")

// checkRoom applies the limits on waiting tasks to the tasks that the master is about to create for a
// sealed spec. Otherwise a token's user could bypass every limit with a schedule or a workflow's plan.
// It counts the spec's steps if it has a plan, and else the spec itself.
func checkRoom(ctx context.Context, s *coordinator.Session, spec task.Spec) error {
	if spec.Seal == "" {
		return nil
	}
	data, _, err := s.Get(ctx, backlog.Path)
	if err != nil {
		return lookup.UnlessMissing(err)
	}
	plan, params := []task.Step{{Spec: spec}}, map[string]string(nil)
	if w := spec.Workflow; w != nil {
		plan, params = w.Plan, w.Params
	}
	tasks := make([]backlog.Task, len(plan))
	for i, step := range plan {
		size := len(step.Spec.WithParams(params).Encode())
		tasks[i] = backlog.Task{Queue: step.Spec.QueueName(), Owner: spec.Owner, Bytes: backlog.Size(size, len(step.Values))}
	}
	var ledger backlog.Ledger
	ledger.Update(backlog.Parse(data))
	if _, refusal := ledger.Reserve(tasks, false); refusal != nil {
		return fmt.Errorf("%w: %s has no room for %d more", errNoRoom, refusal.Scope, refusal.Wanted.Tasks)
	}
	return nil
}
