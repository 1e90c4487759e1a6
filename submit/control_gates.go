package submit

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/task"
)

// ErrGate reports that a release has left an approval gate closed, because the request did not name the gate's step.
var ErrGate = errors.New("an approval gate opens only if you release its own step")

// IsClosedGate reports whether the task is a workflow's step that was submitted with a hold, and is held.
func (t Task) IsClosedGate() bool { return t.Spec.StepOf != "" && t.Spec.Held && t.State == StateHeld }

// OpenGates is like [Client.ReleaseMany] for gates that a user has named. It sends one request per gate.
func (c *Client) OpenGates(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	b := bulkCall{c: c, control: task.ControlRelease, answered: answered}
	return b.controlEach(ctx, ids)
}

// ClosedGateError returns the error for a gate that a filter has matched.
func ClosedGateError(gate Task) error {
	return fmt.Errorf("%s (%s) stays held: %w", gate.Spec.Step, gate.ID.Short(), withGateCommand(gate.ID.Short()))
}

// maxNamedGates limits the steps that an error names.
const maxNamedGates = 10

// checkNoHeldSteps returns an error that names the held steps of a workflow that is not held, if there are any.
func (c *Client) checkNoHeldSteps(ctx context.Context, workflow task.ID) error {
	steps, err := c.Steps(ctx, workflow)
	var names []string
	for _, s := range steps {
		if s.Spec.StepOf == workflow && s.State == StateHeld {
			names = append(names, s.Spec.Step)
		}
	}
	if err != nil || len(names) == 0 {
		return err
	}
	list := strings.Join(names[:min(len(names), maxNamedGates)], ", ")
	if len(names) > maxNamedGates {
		list += fmt.Sprintf(" and %d more", len(names)-maxNamedGates)
	}
	return fmt.Errorf("%s is not held, and these steps stay held: %s; %w", workflow, list, withGateCommand(workflow.Short()+"/"+names[0]))
}

func withGateCommand(target string) error {
	return fmt.Errorf(`%w, as in "mw release %s"`, ErrGate, target)
}
