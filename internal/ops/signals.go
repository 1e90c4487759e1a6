package ops

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/internal/record/signals"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A SignalRequest sends a signal to a task's running commands, or requeues them.
type SignalRequest struct {
	signals.Action
	Elements []string `json:"elements,omitempty" doc:"Element numbers, or ranges such as 10-20. Default: all running elements."`
}

// Signal applies a request and returns the number of commands that it reached. The error wraps
// [submit.ErrFinal] if the task has finished, and [signals.ErrNotRunning] if it is waiting.
func (d Direct) Signal(ctx context.Context, id task.ID, r SignalRequest) (reached int, err error) {
	if err := r.Check(); err != nil {
		return 0, InvalidError(err.Error())
	}
	switch _, err := d.Handle(id).Result(ctx); {
	case err == nil:
		return 0, fmt.Errorf("%s: %w", id, submit.ErrFinal)
	case !errors.Is(err, submit.ErrNotEnded):
		return 0, err
	}
	var selected Selection
	if len(r.Elements) > 0 {
		which := make([]array.Selection, len(r.Elements))
		for i, text := range r.Elements {
			if which[i], err = array.ParseSelection(string(id) + "." + text); err != nil {
				return 0, InvalidError(err.Error())
			}
		}
		if selected, err = d.Select(ctx, id, which...); err != nil {
			return 0, err
		}
	}
	reached, err = d.SignalCommands(ctx, id, selected.Ranges, r.Action)
	action := "signal"
	if r.Requeue {
		action = "requeue"
	}
	return reached, d.auditTasks(ctx, err, action, r.Signal, id)
}
