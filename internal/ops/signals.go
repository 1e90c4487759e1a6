package ops

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A SignalRequest sends a signal to a task's running commands, or requeues them.
type SignalRequest struct {
	records.Action
	Elements []string `json:"elements,omitempty" doc:"Element numbers, or ranges such as 10-20. Default: all running elements."`
}

// Signal applies a request and returns the number of commands that it reached. The error wraps
// [submit.ErrFinal] if the task has finished, and [records.ErrNotRunning] if it is waiting.
func (d Direct) Signal(ctx context.Context, id task.ID, r SignalRequest) (reached int, err error) {
	if err := r.Check(); err != nil {
		return 0, InvalidError(err.Error())
	}
	positions, err := d.unfinishedPositions(ctx, id, r.Elements)
	if err != nil {
		return 0, err
	}
	reached, err = d.client.SignalCommands(ctx, id, positions, r.Action)
	if errors.Is(err, records.ErrNotRunning) {
		err = d.explainNotRunning(ctx, id, err)
	}
	action := "signal"
	if r.Requeue {
		action = "requeue"
	}
	return reached, d.auditTasks(ctx, err, action, r.Signal, id)
}

// explainNotRunning adds the remedy to the error for a workflow, whose steps may well be running.
func (d Direct) explainNotRunning(ctx context.Context, id task.ID, err error) error {
	if tasks, _ := d.Specs(ctx, []task.ID{id}); len(tasks) == 1 && tasks[0].Spec.Workflow != nil {
		return fmt.Errorf("%w: it is a workflow, so name one of its steps, as in %s/STEP", err, id.Short())
	}
	return err
}

// A JoinRequest asks for an agent that starts one step in a running job.
type JoinRequest struct {
	Key     string `json:"key" doc:"The Ed25519 public key that the agent accepts, in base64url without padding."`
	Element *int   `json:"element,omitempty" doc:"The element's number, if the job is an array."`
}

// Join starts an agent in a job of the caller. It returns the same errors as [Direct.Signal].
func (d Direct) Join(ctx context.Context, id task.ID, r JoinRequest) (records.StepAgent, error) {
	if len(r.Key) != base64.RawURLEncoding.EncodedLen(ed25519.PublicKeySize) {
		return records.StepAgent{}, InvalidError("key must be an Ed25519 public key, in base64url without padding")
	}
	var elements []string
	if r.Element != nil {
		elements = []string{strconv.Itoa(*r.Element)}
	}
	positions, err := d.unfinishedPositions(ctx, id, elements)
	if err != nil {
		return records.StepAgent{}, err
	}
	agent, err := d.client.JoinJob(ctx, id, positions, r.Key)
	return agent, d.auditTasks(ctx, err, "srun", "", id)
}

// unfinishedPositions converts element numbers to positions. It fails if the task has finished.
func (d Direct) unfinishedPositions(ctx context.Context, id task.ID, elements []string) (_ []array.Range, err error) {
	switch _, err := d.client.Handle(id).Result(ctx); {
	case err == nil:
		return nil, fmt.Errorf("%s: %w", id, submit.ErrFinal)
	case !errors.Is(err, submit.ErrNotEnded):
		return nil, err
	case len(elements) == 0:
		return nil, nil
	}
	which := make([]array.Selection, len(elements))
	for i, text := range elements {
		if which[i], err = array.ParseSelection(string(id) + "." + text); err != nil {
			return nil, InvalidError(err.Error())
		}
	}
	selected, err := d.Select(ctx, id, which...)
	return selected.Ranges, err
}
