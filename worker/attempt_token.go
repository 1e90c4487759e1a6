package worker

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
)

// An apiAccess holds what a worker needs to issue the credentials of a task's attempts.
type apiAccess struct {
	key       seal.Key
	submitter seal.TokenID
	masters   inventory.Endpoint
}

// grantAPI sets a.api if a token has submitted the task and a master serves the API to this machine.
func (w *Worker) grantAPI(ctx context.Context, a *attempt) error {
	key, err := attempts.TokenKey(ctx, a.session, &w.sealKey, &a.spec)
	if key == nil {
		return err
	}
	masters, err := w.endpoints.Get(ctx, a.session)
	if masters.URL != "" {
		a.owner, a.api = a.spec.Owner, &apiAccess{key, seal.TokenOf(a.spec.Seal), masters}
	}
	return err
}

// credential returns the credential of an attempt whose api field is set.
func (a *attempt) credential() parent.Credential {
	name := a.assignmentName()
	if a.unit != nil {
		name = task.ID(a.unit.assigned.Unit.Name())
	}
	token := a.api.key.AttemptToken(seal.Attempt{
		Owner: a.owner, Submitter: a.api.submitter,
		Instance: a.instance, Assignment: name, Fence: a.fence, Number: a.number, Position: a.element,
	})
	return parent.Credential{Token: token, URL: a.api.masters.URL, CA: a.api.masters.CA, Pin: a.api.masters.Pin}
}

// withCredential adds the attempt's credential to a command's sorted environment, unless the task has connection
// settings of its own.
func (a *attempt) withCredential(env []string) []string {
	isSet := func(name string) bool {
		_, plain := a.spec.Env[name]
		_, secret := a.secrets[name]
		return plain || secret
	}
	if a.api == nil || slices.ContainsFunc(parent.ConnectionVariables, isSet) {
		return env
	}
	return dedupEnv(append(env, a.credential().Environ(func(name string) string { return lookupEnv(env, name) })...))
}
