package submit

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/seal"
)

// EnvironmentKey returns the public key that encrypts [task.Spec].EncryptedEnv. It is for mw's own
// packages.
func (c *Client) EnvironmentKey(ctx context.Context) (key []byte, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		if err := c.ensureACLs(ctx, s); err != nil {
			return err
		}
		key, err = seal.EnsureEnvironmentKey(ctx, s)
		return err
	})
	if errors.Is(err, coordinator.ErrNoAuth) {
		err = fmt.Errorf("a master creates the environment key when it starts, so upgrade or restart a master: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("submit: %w", err)
	}
	return key, nil
}
