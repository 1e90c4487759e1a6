package attempts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A Refusal is the reason why a task does not get the secrets or the account that it needs.
type Refusal struct{ Err error }

func (r Refusal) Error() string { return r.Err.Error() }
func (r Refusal) Unwrap() error { return r.Err }

// VerifyOwner returns the owner of a sealed task, or "" if the task has no seal. It refuses an invalid seal.
func VerifyOwner(ctx context.Context, s *coordinator.Session, keys *seal.KeyCache, spec task.Spec) (string, error) {
	if spec.Seal == "" {
		return "", nil
	}
	for range 2 { // the cached key may have been replaced
		key, err := keys.Get(ctx, s)
		if errors.Is(err, seal.ErrDamagedKey) || errors.Is(err, coordinator.ErrNoAuth) {
			return "", Refusal{err}
		}
		if err != nil {
			return "", err
		}
		if key.Verify(spec) == nil {
			return spec.Owner, nil
		}
		keys.Forget()
	}
	return "", Refusal{seal.ErrInvalid}
}

// ReadSecrets returns a task's secrets by variable. A private secret of the verified owner overrides a shared secret.
// The task of a removed owner gets only shared secrets, because the private secrets belong to a later owner.
func ReadSecrets(ctx context.Context, s *coordinator.Session, id task.ID, owner string, spec task.Spec) (map[string]string, error) {
	values, readErr := readSecrets(ctx, s, owner, spec)
	if owner == "" || len(spec.Secrets) == 0 {
		return values, readErr
	}
	// The removals are read after the secrets, so that no later owner can appear unnoticed.
	isRemoved, err := hasRemovedOwner(ctx, s, id, spec)
	if err != nil {
		return nil, err
	}
	if !isRemoved {
		return values, readErr
	}
	values, err = readSecrets(ctx, s, "", spec)
	if missing, ok := errors.AsType[missingSecretError](err); ok {
		const format = "the secret %s does not exist as a shared secret, and the task's owner %s was removed; submit a new task"
		return nil, Refusal{fmt.Errorf(format, string(missing), owner)}
	}
	return values, err
}

func hasRemovedOwner(ctx context.Context, s *coordinator.Session, id task.ID, spec task.Spec) (bool, error) {
	removals, err := seal.ReadOwnerHistory(ctx, s, spec.Owner, nil)
	if err != nil || len(removals) == 0 {
		return false, err
	}
	got := taskstore.Stats(ctx, s, id)[0]
	if got.Err != nil && !errors.Is(got.Err, coordinator.ErrNoNode) { // A deleted task has the zero time, and gets no private secret.
		return false, got.Err
	}
	return removals.HasTask(got.Stat.Ctime, seal.OriginOf(id, &spec)), nil
}

// A missingSecretError holds the name of a shared secret that does not exist.
type missingSecretError string

func (e missingSecretError) Error() string {
	return fmt.Sprintf(`the secret %s does not exist; create it with "mw secret set %[1]s" (private secrets require a task that was submitted with a token)`, string(e))
}

func readSecrets(ctx context.Context, s *coordinator.Session, owner string, spec task.Spec) (map[string]string, error) {
	values := make(map[string]string, len(spec.Secrets))
	for _, variable := range slices.Sorted(maps.Keys(spec.Secrets)) {
		name := spec.Secrets[variable]
		data, _, err := s.Get(ctx, secret.Path(owner, name))
		if errors.Is(err, coordinator.ErrNoNode) && owner != "" {
			data, _, err = s.Get(ctx, secret.Path("", name))
		}
		switch {
		case errors.Is(err, coordinator.ErrNoNode) && workflow.CanLackSecret(&spec, variable):
			continue
		case errors.Is(err, coordinator.ErrNoNode) && owner != "":
			return nil, Refusal{fmt.Errorf(`the secret %s does not exist, neither for the owner %s nor as a shared secret; create it with "mw secret set %[1]s"`, name, owner)}
		case errors.Is(err, coordinator.ErrNoNode):
			return nil, Refusal{missingSecretError(name)}
		case errors.Is(err, coordinator.ErrNoAuth):
			return nil, Refusal{fmt.Errorf("read the secret %s: %w", name, err)}
		case err != nil:
			return nil, fmt.Errorf("read the secret %s: %w", name, err)
		}
		if err := secret.CheckValue(string(data)); err != nil { // the znode was written by hand
			return nil, Refusal{fmt.Errorf("the secret %s is invalid: %w", name, err)}
		}
		values[variable] = string(data)
	}
	return values, nil
}
