package ops

import (
	"context"

	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// SingletonDependencies implements Slurm's --dependency=singleton. It returns the dependencies of the caller's new
// singleton on the unfinished tasks with its name. If the owner is not empty, only that owner's tasks count.
func SingletonDependencies(ctx context.Context, q Queue, name, owner string) ([]task.After, error) {
	states := []string{submit.StateWaiting, submit.StateHeld, submit.StateAssigned, submit.StateCancelling}
	var namesakes []submit.Task
	for t, err := range q.All(ctx, submit.Query{Name: name, Owner: owner, States: states, NoControl: true, Brief: true}) {
		if err != nil {
			return nil, err
		}
		namesakes = append(namesakes, submit.Task{ID: t.ID, Spec: t.Spec})
	}
	if owner == "" {
		owner = caller.From(ctx).Name
	}
	return submit.AfterNamesakes(owner, namesakes), nil
}
