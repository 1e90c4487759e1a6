package remote

import (
	"context"
	"maps"
	"strconv"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// causePatience is how long the search for a failure's details may delay a fetch.
const causePatience = 5 * time.Second

// loadCause adds the failed step, the item and the error to a hook's variables. It returns the failed step or
// element, if there is one. Details that cannot be read are omitted.
func (w *Worker) loadCause(ctx context.Context, j *job, last task.Attempt) *api.EndedCause {
	ctx, cancel := context.WithTimeout(ctx, causePatience)
	defer cancel()
	c := w.dependencyReader().FailureCause(ctx, j.spec.HookOf, last)
	if c.Task != "" && c.Spec.Owner != j.spec.Owner {
		return nil
	}
	env := make(map[string]string)
	maps.Copy(env, j.spec.Env)
	env["MW_ENDED_STEP"], env["MW_ENDED_ITEM"], env["MW_ENDED_ERROR"] = c.Step, c.Item, c.Message
	j.spec.Env = env
	if c.Task == "" || c.Task == j.spec.HookOf && c.Element == nil {
		return nil
	}
	cause := &api.EndedCause{
		ID: string(c.Task), Outcome: c.Last.Outcome, Exit: c.Last.Exit, Error: c.Last.Error, Stderr: c.Last.Stderr, Handler: c.Spec.Handler,
	}
	if e := c.Element; e != nil {
		cause.ID += "." + strconv.Itoa(e.Number)
		if payload, err := w.Payload(ctx, w.caller, c.Spec); err == nil && c.Spec.Handler != "" {
			c.Spec.Payload = payload
			if filled, err := array.Fill(c.Spec, e.Position, e.Value); err == nil {
				cause.Item = filled.Payload
			}
		}
	}
	return cause
}
