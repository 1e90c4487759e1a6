package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// This file enforces the limits of attempt tokens, and the scopes of user tokens. A scope applies in three places:
// to the specs in a request, to the stored tasks and schedules that a request changes, and to every task that
// package submit creates for a request, such as the dependents of a resumed task.

// limitAttempt takes the role admin from an attempt, because other tasks on its worker may be able to read its
// token. Without access files that would protect nothing, since every task can write to ZooKeeper.
func (s *Server) limitAttempt(g *auth.Grant) {
	if g.Attempt != nil && g.Role == auth.Admin && s.cfg.Coordinator.Identities != nil {
		g.Role = auth.User
	}
}

func (c *call) isScoped() bool { return c.caller.Role == auth.User && !c.caller.Scope.IsZero() }

// checkLimits returns an error if the limits of the caller's token exclude a request. It does not check the body.
func (c *call) checkLimits(ctx context.Context, route api.Route, in any) error {
	if c.grant.Attempt != nil && route.Name == api.CreateToken.Name {
		return fmt.Errorf("%w: a task cannot create tokens, because they would outlive its attempt", api.ErrForbidden)
	}
	if c.grant.Attempt != nil && route.Name == api.SetSSO.Name {
		return fmt.Errorf("%w: a task cannot set up single sign-on, because its rules grant tokens", api.ErrForbidden)
	}
	if !c.isScoped() || onlyReads(route) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	switch {
	case route.Name == api.SetSecret.Name, route.Name == api.RemoveSecret.Name: // The owner's other tasks read them.
		return fmt.Errorf("%w: a token with a scope cannot change secrets; use another token of %s", api.ErrForbidden, c.caller.Owner)
	case route.Own:
		return c.permitsTask(ctx, in.(interface{ TaskID() task.ID }).TaskID())
	case route.OwnSchedule:
		return c.permitsSchedule(ctx, c.r.PathValue("name"))
	}
	return nil
}

// onlyReads reports whether a route is known to change nothing.
func onlyReads(route api.Route) bool {
	posts := []string{"elements/files", "elements/lookup", "elements/outputs", "elements/results", "retries/results"}
	return route.Method == http.MethodGet || slices.Contains(posts, strings.TrimPrefix(route.Path, "/v1/tasks/{id}/"))
}

// permitsSpec returns an error if the spec is outside the caller's scope.
func (c *call) permitsSpec(spec task.Spec) error { return forbidden(c.caller.Scope.Permits(spec)) }

// pinHookQueue keeps the master from moving the hook of an expired task to the default queue, if that queue is
// outside the caller's scope.
func (c *call) pinHookQueue(spec *task.Spec) {
	if hook := spec.OnFailure; hook != nil && hook.Queue == "" && c.caller.Scope.PermitsQueue(task.DefaultQueue) != nil {
		hook.Queue = spec.Queue
	}
}

// permitsEdit returns an error if an edit moves tasks out of the caller's scope.
func (c *call) permitsEdit(e task.Edit) error {
	if e.Queue == "" {
		return nil
	}
	return forbidden(c.caller.Scope.PermitsQueue(e.Queue))
}

// permitsTask returns an error if a stored task, or a step of a stored workflow, is outside the caller's scope.
func (c *call) permitsTask(ctx context.Context, id task.ID) error {
	if !c.isScoped() {
		return nil
	}
	tasks, err := c.queue.Specs(ctx, []task.ID{id})
	if err != nil || len(tasks) == 0 {
		return err
	}
	if w := tasks[0].Spec.Workflow; w != nil && len(w.Plan) == 0 {
		steps, err := c.queue.Steps(ctx, id)
		if err != nil {
			return err
		}
		for _, s := range steps {
			tasks = append(tasks, submit.Task{ID: s.Task.ID, Spec: s.Task.Spec})
		}
	}
	for _, t := range tasks {
		if err := c.permitsSpec(t.Spec); err != nil {
			return fmt.Errorf("%s: %w", t.ID, err)
		}
	}
	return nil
}

// permitsDebounce returns an error if a debounced spec would replace or postpone a task outside the caller's scope.
func (c *call) permitsDebounce(ctx context.Context, spec task.Spec) error {
	if !c.isScoped() || spec.Debounce == nil {
		return nil
	}
	id, err := c.queue.TaskWithKey(ctx, spec.Key)
	switch {
	case errors.Is(err, submit.ErrNoTask):
		return nil
	case err != nil:
		return err
	}
	return c.permitsTask(ctx, id)
}

func (c *call) permitsSchedule(ctx context.Context, name string) error {
	spec, err := c.queue.ScheduleSpec(ctx, name)
	switch {
	case errors.Is(err, submit.ErrNoSchedule):
		return nil
	case err != nil:
		return err
	}
	return c.permitsSpec(spec) // A malformed spec has no owner, so the caller was refused.
}

// verifyParent clears the parent of a spec unless that task belongs to the caller. The spec is not refused, because
// mw's clients name the parent on their own, also if a task submits with the token of another owner.
func (c *call) verifyParent(ctx context.Context, spec *task.Spec) error {
	spec.Ancestors = "" // The submit reads them from the parent.
	if spec.Parent == "" || spec.Parent == c.ownParent {
		return nil
	}
	name, _, _ := strings.Cut(string(spec.Parent), ".")
	if _, valid := task.ID(name).Seq(); valid {
		if err := c.catchUp(ctx); err != nil {
			return err
		}
		own, err := c.ownTasks(ctx, []task.ID{task.ID(name)}, func(task.ID, error) {})
		if err != nil {
			return err
		}
		if len(own) > 0 {
			c.ownParent = spec.Parent
			return nil
		}
	}
	spec.Parent = ""
	return nil
}

// forbidden marks err as a lack of permission. It returns nil if err is nil.
func forbidden(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", api.ErrForbidden, err)
}
