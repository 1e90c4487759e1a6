package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// ErrNoSecret reports that no secret has the given name.
var ErrNoSecret = errors.New("submit: no such secret")

// A Secret describes a stored secret. No operation returns a secret's value.
type Secret struct {
	Name    string    `json:"name"`             // the name by which tasks refer to the secret
	Owner   string    `json:"owner,omitempty"`  // empty for a shared secret
	Updated time.Time `json:"updated,omitzero"` // zero if the server does not reveal the time to this client
}

// secretOwner returns the owner of the caller's private secrets, or "" if the caller has none.
func secretOwner(ctx context.Context) string {
	if who := caller.From(ctx); who.Verified {
		return who.Name
	}
	return ""
}

// SetSecret creates or replaces a shared secret, which any task can name in [task.Spec].Secrets.
// The value must be UTF-8 text of 4 bytes to 32 KiB. Running attempts keep the previous value.
//
// In mw's HTTP API, the secret methods apply to the private secrets of the request's user.
func (c *Client) SetSecret(ctx context.Context, name, value string) error {
	owner := secretOwner(ctx)
	if err := cmp.Or(checkSecretPath(owner, name), secret.CheckValue(value)); err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	err := c.Update(ctx, []error{coordinator.ErrNodeExists}, func(s *coordinator.Session) error {
		_, err := s.Set(ctx, secret.Path(owner, name), []byte(value), coordinator.AnyVersion)
		if errors.Is(err, coordinator.ErrNoNode) {
			err = c.createSecret(ctx, s, owner, name, value)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("submit: set secret %s: %w", name, err)
	}
	return nil
}

func checkSecretPath(owner, name string) error {
	if owner == "" {
		return secret.CheckName(name)
	}
	return cmp.Or(task.CheckOwner(owner), secret.CheckName(name))
}

// createSecret creates a secret and its missing parent znodes.
func (c *Client) createSecret(ctx context.Context, s *coordinator.Session, owner, name, value string) error {
	if err := c.ensureACLs(ctx, s); err != nil {
		return err
	}
	parents := []string{secret.SharedPath}
	if owner != "" {
		parents = []string{secret.PrivatePath, secret.Dir(owner)}
	}
	for _, path := range parents {
		stat, exists, err := s.Exists(ctx, path)
		switch {
		case err == nil && !exists:
			if _, err = s.Create(ctx, path, nil, coordinator.Persistent); errors.Is(err, coordinator.ErrNoAuth) {
				err = fmt.Errorf("only a master can create %s; start a master first: %w", path, err)
			}
		case path == secret.Dir(owner) && stat.NumChildren >= secret.MaxPerScope:
			err = fmt.Errorf("the maximum of %d secrets has been reached; remove unused secrets", secret.MaxPerScope)
		}
		if err != nil {
			return err
		}
	}
	_, err := s.Create(ctx, secret.Path(owner, name), []byte(value), coordinator.Persistent)
	return err
}

// ensureACLs makes sure that the session knows the queue's ACLs. A secret that is created while a
// new cluster is starting could otherwise be readable to everyone.
func (c *Client) ensureACLs(ctx context.Context, s *coordinator.Session) error {
	_, exists, err := s.Exists(ctx, task.TasksPath)
	switch {
	case err != nil:
		return err
	case exists:
		return s.EnsureTree(ctx)
	case c.usesACLs():
		return fmt.Errorf("%w: access control is not set up yet; start a master first", ErrNoQueue)
	}
	return nil
}

// RemoveSecret deletes a shared secret. The error wraps [ErrNoSecret] if the secret does not exist.
func (c *Client) RemoveSecret(ctx context.Context, name string) error {
	owner := secretOwner(ctx)
	if err := checkSecretPath(owner, name); err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	err := c.deleteZnode(ctx, secret.Path(owner, name), ErrNoSecret)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrNoSecret):
		return fmt.Errorf("%w: %s", ErrNoSecret, name)
	}
	return fmt.Errorf("submit: remove secret %s: %w", name, err)
}

// Secrets lists the secrets that the caller's tasks can use, sorted by name.
func (c *Client) Secrets(ctx context.Context) (all []Secret, err error) {
	return fetch(ctx, c, "list secrets", func(s *coordinator.Session) ([]Secret, error) {
		all := []Secret{}
		for _, owner := range slices.Compact([]string{secretOwner(ctx), ""}) {
			names, err := listChildren(ctx, s, secret.Dir(owner))
			if err != nil {
				return nil, err
			}
			for _, name := range names {
				stat, exists, err := s.Exists(ctx, secret.Path(owner, name))
				switch {
				case errors.Is(err, coordinator.ErrNoAuth):
					all = append(all, Secret{Name: name, Owner: owner})
				case err != nil:
					return nil, err
				case exists:
					all = append(all, Secret{Name: name, Owner: owner, Updated: stat.Mtime.UTC()})
				}
			}
		}
		slices.SortStableFunc(all, func(a, b Secret) int { return cmp.Compare(a.Name, b.Name) })
		return all, nil
	})
}

// EnvironmentKey returns the public key that encrypts [task.Spec].EncryptedEnv.
func (c *Client) EnvironmentKey(ctx context.Context) (key []byte, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		if err := c.ensureACLs(ctx, s); err != nil {
			return err
		}
		key, err = seal.EnsureEnvironmentKey(ctx, s)
		return err
	})
	if errors.Is(err, coordinator.ErrNoAuth) {
		err = fmt.Errorf("a master creates the environment key when it starts, so start or restart a master: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("submit: %w", err)
	}
	return key, nil
}
