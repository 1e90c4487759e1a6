package attempts

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// TokenKey returns the key that signs the attempt tokens of a task. It returns nil unless the task has a valid
// seal that names its submitter. For an array, the caller must also check that the seal covers the values.
func TokenKey(ctx context.Context, s *coordinator.Session, keys *seal.KeyCache, spec *task.Spec) (seal.Key, error) {
	if spec.Seal == "" || seal.TokenOf(spec.Seal) == (seal.TokenID{}) {
		return nil, nil
	}
	_, err := VerifyOwner(ctx, s, keys, *spec)
	if _, refused := errors.AsType[Refusal](err); refused {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return keys.Get(ctx, s)
}
