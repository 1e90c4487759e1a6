package local_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// keepDefinition archives a task with a large spec, and removes it. The spec must be whole in between, and no part of it
// may remain afterward.
func keepDefinition(ctx context.Context, d *scenario, c *submit.Client) error {
	spec := task.Spec{Handler: "succeed", Payload: must(json.Marshal(strings.Repeat("x", 3000)))}
	h, err := c.Submit(ctx, spec)
	if err != nil {
		return err
	}
	time.Sleep(time.Minute)
	if t, _, err := c.Task(ctx, h.ID()); err != nil || string(t.Spec.Payload) != string(spec.Payload) {
		return fmt.Errorf("the archived task has the payload %.20q and the error %v", t.Spec.Payload, err)
	}
	var refusal error
	err = c.RemoveMany(ctx, []task.ID{h.ID()}, func(_ task.ID, err error) { refusal = err })
	if err := errors.Join(err, refusal); err != nil {
		return err
	}
	time.Sleep(time.Minute)
	if parts, _, err := d.shell.Children(ctx, records.DefinitionsPath); err != nil || len(parts) > 0 {
		return fmt.Errorf("parts after the removal: got %v and %v, want none", parts, err)
	}
	return nil
}
