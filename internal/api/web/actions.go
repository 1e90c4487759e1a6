package web

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
)

// An action is the body of POST /page/do.
type action struct {
	Do   string `json:"do"`   // The name of the action; see [Page.perform].
	Name string `json:"name"` // A task ID, or the name of a worker, queue, limit or schedule.

	Weight int    `json:"weight"` // A queue's weight, or 0 for the default.
	Most   int    `json:"most"`   // A queue's concurrency limit, or 0 for none.
	Limit  string `json:"limit"`  // A limit in the syntax of "mw limit set".
}

// maxActionBytes limits the size of an action's JSON.
const maxActionBytes = 16 << 10

// callerName is the user under which the audit log lists the UI's actions. A login key does not
// identify a person.
const callerName = "web-ui"

func (p *Page) do(r *http.Request) (any, error) {
	// Requiring JSON blocks forged requests, because an HTML form cannot send this content type.
	if r.Header.Get("Content-Type") != "application/json" {
		return nil, ops.InvalidError("the content type must be application/json")
	}
	var a action
	if err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxActionBytes)).Decode(&a); err != nil {
		return nil, ops.InvalidError("read the request: " + err.Error())
	}
	confirmation, err := p.perform(caller.With(r.Context(), caller.Identity{Name: callerName}), a)
	return map[string]string{"said": confirmation}, err
}

// perform carries out an action and returns a confirmation for the user.
func (p *Page) perform(ctx context.Context, a action) (string, error) {
	switch a.Do {
	case "cancel", "retry", "release":
		return p.performOnTask(ctx, a)
	case "drain", "undrain":
		_, err := p.queue.Drain(ctx, a.Name, task.Drain{Draining: a.Do == "drain"})
		return "Worker " + a.Name + " is " + a.Do + "ed", err
	case "pause queue", "resume queue":
		q, err := p.queue.UpdateQueue(ctx, a.Name, ops.QueueUpdate{Paused: new(a.Do == "pause queue")})
		return "Queue " + a.Name + " is " + q.State, err
	case "set queue":
		_, err := p.queue.UpdateQueue(ctx, a.Name, ops.QueueUpdate{Weight: new(cmp.Or(a.Weight, 1)), Limit: &a.Most})
		return "Updated queue " + a.Name, err
	case "set limit":
		l, err := task.ReadLimit(strings.TrimSpace(a.Limit))
		if err != nil {
			return "", ops.InvalidError(err.Error())
		}
		return fmt.Sprintf("%s is limited to %s", a.Name, l), p.queue.SetLimit(ctx, a.Name, l)
	case "pause schedule":
		return "Paused schedule " + a.Name, p.queue.PauseSchedule(ctx, a.Name, 0)
	case "resume schedule":
		return "Resumed schedule " + a.Name, p.queue.ResumeSchedule(ctx, a.Name)
	}
	return "", ops.InvalidError(fmt.Sprintf("unknown action %.40q", a.Do))
}

func (p *Page) performOnTask(ctx context.Context, a action) (string, error) {
	id, err := parseID(a.Name)
	if err != nil {
		return "", err
	}
	switch a.Do {
	case "cancel": // Do not wait for the task to stop, which can take longer than requestTimeout.
		_, err := p.queue.RequestCancel(ctx, ops.Ref{ID: id})
		return "Cancelling " + id.Short(), err
	case "release":
		return "Released " + id.Short(), ops.ControlOne(ctx, p.queue, ops.Release, id)
	}
	retry, err := ops.RetryOne(ctx, p.queue, id)
	return fmt.Sprintf("Submitted %s again as %s", id.Short(), retry.ID.Short()), err
}
