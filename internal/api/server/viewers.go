package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// This file implements viewer tokens that list owners. Such a token can use the routes with [api.Route].Viewable, and
// receives the attempts and arguments of those owners' tasks. The other private fields of a spec stay hidden.

// hasRole reports whether the caller's role admits it to a route.
func (c *call) hasRole(route api.Route) bool {
	return route.Role == "" || c.caller.Role.Includes(route.Role) || route.Viewable && len(c.caller.ViewedOwners()) > 0
}

// checkReader returns an error unless the caller may read the arguments, output and results of all of the given tasks.
func (c *call) checkReader(ctx context.Context, ids ...task.ID) error {
	switch {
	case c.caller.Role.Includes(auth.User):
		return c.checkOwner(ctx, ids...)
	case len(c.caller.ViewedOwners()) == 0:
		return fmt.Errorf("%w: the token %s cannot read the data of any owner", api.ErrForbidden, c.caller.Name)
	}
	return c.checkTasks(ctx, ids, c.checkViewed)
}

// checkViewed returns an error unless the caller's viewer token lists the owner of a task.
func (c *call) checkViewed(t *submit.Task) error {
	switch owner, viewed := t.Spec.Owner, c.caller.ViewedOwners(); {
	case c.grant.ViewsTask(owner, t.Submitted, seal.OriginOf(t.ID, &t.Spec)):
		return nil
	case owner == "":
		return c.notOwner(string(t.ID), owner)
	case slices.Contains(viewed, owner):
		return fmt.Errorf("%w: %s belongs to another owner named %s than the token %s was created for, because an owner with that name was removed",
			api.ErrForbidden, t.ID, owner, c.caller.Name)
	default:
		return fmt.Errorf("%w: %s belongs to %s, but the token %s can read only the data of %s",
			api.ErrForbidden, t.ID, owner, c.caller.Name, strings.Join(viewed, ", "))
	}
}

// viewedSpec returns the public fields of a spec, and its command line or arguments. It omits a workflow's parameters, because they
// are environment variables.
func viewedSpec(spec task.Spec) task.Spec {
	visible := specWithOnly(option.Public|option.Argument, spec)
	if in := spec.Inputs; in != nil && in.Arguments != "" {
		visible.Inputs = &task.Inputs{Namespace: in.Namespace, Arguments: in.Arguments}
	}
	return visible
}

// viewedSteps applies viewedSpec to the steps of a schedule's workflow.
func viewedSteps(steps []ops.StoredStep) []ops.StoredStep {
	steps = slices.Clone(steps)
	for i := range steps {
		spec := viewedSpec(steps[i].Spec)
		steps[i].Spec = spec
		spec.Name = ""
		steps[i].Command = jobscript.Text(spec) // The stored command can be a script from stdin.
	}
	return steps
}
