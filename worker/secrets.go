package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
)

// A grant holds what an attempt may use because of its spec and its owner.
type grant struct {
	owner   string            // the verified owner; empty if there is none, or if nothing depends on it
	secrets map[string]string // the values, by environment variable
	mask    *secret.Masker    // masks those values; nil if there are none
	user    *commandUser      // nil for an attempt that does not start a command

	exported []string   // the entries of the spec's encrypted environment
	api      *apiAccess // nil if the attempt gets no credential
}

// A refusal is the reason why a task does not get the secrets or the account that it needs.
type refusal = attempts.Refusal

// authorize sets a.grant, or a.fault if the task is refused. An array is authorized once per unit.
// An error means that this worker could not decide, or is errNeverRan if the task must wait for another worker.
func (w *Worker) authorize(ctx context.Context, a *attempt) error {
	a.user = &w.users.fixed
	needsOwner := len(a.spec.Secrets)+len(a.spec.EncryptedEnv) > 0 || w.cfg.RunAsOwner
	if a.fault != nil || !needsOwner && a.spec.Seal == "" {
		return nil
	}
	err := attempts.RetryTemporary(ctx, func() error {
		mode, err := w.accountMode(ctx, a)
		if err == nil && mode == inventory.AccountsUnset && !w.isFunction(&a.spec) {
			err = w.enterSoleAccount(ctx, a)
		}
		if err == nil {
			err = w.grantAPI(ctx, a)
		}
		if err == nil && (needsOwner || mode.SeparatesOwners()) {
			err = w.grantOwner(ctx, a, mode)
		}
		return err
	})
	if _, refused := errors.AsType[refusal](err); refused {
		a.fault = err
		return nil
	}
	return err
}

// grantOwner sets the attempt's account, secrets and exported variables.
func (w *Worker) grantOwner(ctx context.Context, a *attempt, mode inventory.AccountMode) error {
	err := w.verifyOwner(ctx, a)
	if err == nil && !w.isFunction(&a.spec) {
		err = w.users.choose(ctx, a, mode)
	}
	if err == nil {
		err = a.readSecrets(ctx)
	}
	if err == nil {
		err = a.decryptEnvironment(ctx)
	}
	return err
}

// verifyOwner sets a.owner if the task has a valid seal. It refuses a task with an invalid seal,
// which would otherwise run with other secrets or as another user than its submitter expects.
func (w *Worker) verifyOwner(ctx context.Context, a *attempt) (err error) {
	a.owner, err = attempts.VerifyOwner(ctx, a.session, &w.sealKey, a.spec)
	return err
}

// readSecrets reads the task's secrets. A private secret of the owner overrides a shared secret.
func (a *attempt) readSecrets(ctx context.Context) error {
	values, err := attempts.ReadSecrets(ctx, a.session, a.task, a.owner, a.spec)
	if err != nil {
		return err
	}
	a.secrets = values
	a.mask = secret.NewTaskMasker(values)
	return nil
}

// warnIfSecretMissing adds a warning to the record for each optional secret that did not exist. In version 2,
// the author has declared such a secret optional, so there is no warning.
func (a *attempt) warnIfSecretMissing(r *task.Attempt) {
	if a.spec.Version >= 2 || a.secrets == nil || len(a.secrets) == len(a.spec.Secrets) {
		return
	}
	for _, variable := range slices.Sorted(maps.Keys(a.spec.Secrets)) {
		if _, exists := a.secrets[variable]; !exists {
			const format = "the secret %s does not exist, so $%s was not set"
			warning.Add(r, warning.New(warning.MissingSecret, format, a.spec.Secrets[variable], variable))
		}
	}
}

// decryptEnvironment sets a.exported.
func (a *attempt) decryptEnvironment(ctx context.Context) error {
	if a.spec.EncryptedEnv == "" {
		return nil
	}
	key, _, err := a.session.Get(ctx, secret.PrivateEnvironmentKeyPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return fmt.Errorf("read the environment key: %w", err)
	}
	if a.exported, err = seal.DecryptEnvironment(key, a.spec); err != nil {
		return refusal{Err: err}
	}
	return nil
}

func (g *grant) secretValues() []string { return slices.Collect(maps.Values(g.secrets)) }

// acceptsValues reports whether a block of array values may run with the attempt's grant.
func (a *attempt) acceptsValues(block int, sum [32]byte) bool {
	return a.owner == "" || seal.CoversValues(a.spec.Seal, block, sum)
}
