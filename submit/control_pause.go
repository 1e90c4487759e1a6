package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// HoldWorkflow pauses a workflow. It holds the workflow and its unfinished steps, and records which of those holds
// belong to the pause. It does not hold finally steps, because they would block a later cancellation.
func (c *Client) HoldWorkflow(ctx context.Context, id task.ID) error {
	isPaused := func(s task.Spec) bool { return !s.Finally }
	steps, err := c.unfinishedSteps(ctx, id, isPaused)
	if err != nil {
		return err
	}
	if err := c.pause(ctx, id, steps); err != nil || len(steps) > 0 {
		return err
	}
	// The master may have created the steps before it has held the workflow.
	if steps, err = c.unfinishedSteps(ctx, id, isPaused); err != nil || len(steps) == 0 {
		return err
	}
	return c.pause(ctx, id, steps)
}

// pause holds a workflow and the given steps.
func (c *Client) pause(ctx context.Context, id task.ID, steps []task.ID) error {
	return c.changePause(ctx, task.ControlHold, id, append(steps, id))
}

// ReleaseWorkflow ends the hold of a workflow, and the holds that [Client.HoldWorkflow] has put on its steps. Other
// holds of steps stay in effect. If the workflow is not held but some of its steps are, the error wraps [ErrGate] and
// names those steps.
func (c *Client) ReleaseWorkflow(ctx context.Context, id task.ID) error {
	isHeld, isRecorded, err := c.readPause(ctx, id)
	if err != nil {
		return err
	}
	// Without a record, any hold may belong to the pause, except the hold in a step's spec.
	unrecorded, err := c.unfinishedSteps(ctx, id, func(s task.Spec) bool { return isHeld && !isRecorded && !s.Held })
	if err != nil {
		return err
	}
	all, err := c.unfinishedSteps(ctx, id, func(task.Spec) bool { return true })
	if err == nil {
		err = c.changePause(ctx, task.ControlRelease, id, all)
	}
	if err != nil {
		return err
	}
	err = firstRefusal(id, func(answered func(task.ID, error)) error {
		return c.ReleaseMany(ctx, append(unrecorded, id), answered)
	})
	switch {
	case len(all) > 0 && errors.Is(err, ErrFinal): // The released steps can finish before the workflow's own request arrives.
		return nil
	case err != nil || isHeld:
		return err
	}
	return c.checkNoHeldSteps(ctx, id)
}

// readPause reports whether a workflow is held. The second result is false if a plain hold request has held it. In a pause
// stored before release 1.3.0, the steps have such holds too.
func (c *Client) readPause(ctx context.Context, id task.ID) (isHeld, isRecorded bool, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		got := s.GetEach(ctx, []string{task.Path(id), task.HeldPath(id)})
		if errors.Is(got[1].Err, coordinator.ErrNoNode) {
			spec, _ := task.ParseSpec(got[0].Bytes) // an invalid spec is not held
			isHeld, isRecorded = spec.Held, true
			return got[0].Err
		}
		isHeld, isRecorded = task.ParseHeld(got[1].Bytes), string(got[1].Bytes) == records.BulkPaused
		return got[1].Err
	})
	if errors.Is(err, coordinator.ErrNoNode) { // The workflow has just moved to the history.
		err = ErrFinal
	}
	if err != nil {
		return false, false, fmt.Errorf("submit: release %s: %w", id, err)
	}
	return isHeld, isRecorded, nil
}

// unfinishedSteps returns the selected unfinished steps that were created for a workflow.
func (c *Client) unfinishedSteps(ctx context.Context, id task.ID, selects func(task.Spec) bool) (ids []task.ID, err error) {
	steps, err := c.Steps(ctx, id)
	for _, s := range steps {
		if s.Spec.StepOf == id && s.Ended.IsZero() && selects(s.Spec) {
			ids = append(ids, s.ID)
		}
	}
	return ids, err
}

// changePause sends bulk requests with [records.PauseCapability], and waits for them.
func (c *Client) changePause(ctx context.Context, control string, workflow task.ID, targets []task.ID) error {
	b := bulkCall{c: c, control: control, isPause: true}
	return firstRefusal(workflow, func(answered func(task.ID, error)) error {
		b.answered = answered
		return b.run(ctx, targets)
	})
}

// firstRefusal returns the first error of a request. It ignores steps that have finished in the meantime.
func firstRefusal(workflow task.ID, send func(answered func(task.ID, error)) error) error {
	var first error
	err := send(func(id task.ID, err error) {
		if id == workflow || !errors.Is(err, ErrFinal) {
			first = cmp.Or(first, err)
		}
	})
	return cmp.Or(err, first)
}
