package local_test

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// editWaitingTask submits a task that can only run if an edit takes effect.
func editWaitingTask(ctx context.Context, _ *scenario, c *submit.Client) error {
	h, err := c.Submit(ctx, task.Spec{Key: "edited", Handler: "succeed", Delay: task.Duration(48 * time.Hour), On: map[string]string{"disk": "none"}})
	if err != nil {
		return err
	}
	time.Sleep(3 * time.Second) // lets the standby read the old spec
	err = h.Edit(ctx, task.Edit{Delay: new(task.Duration(0)), Without: []string{"disk"}})
	if err != nil && !errors.Is(err, submit.ErrStarted) && !errors.Is(err, submit.ErrFinal) { // an earlier try has edited the task
		return err
	}
	return expectStatus(ctx, h, task.StatusDone)
}
