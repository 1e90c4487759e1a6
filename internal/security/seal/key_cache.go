package seal

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/zkretry"
)

const (
	keySize = 32

	// keyAge is how long a key is cached. An administrator replaces the key by deleting its znode.
	keyAge = 5 * time.Second
)

// ErrDamagedKey reports that the key's znode does not hold a key.
var ErrDamagedKey = errors.New("the cluster's seal key is damaged: delete the znode " + secret.KeyPath)

// A KeyCache reads the cluster's key. The zero value is ready to use, and is safe for concurrent use.
type KeyCache struct{ last atomic.Pointer[cachedKey] }

type cachedKey struct {
	key     Key
	session *coordinator.Session // another session may belong to a server that has lost its data
	read    time.Time
}

// Get returns the key, or an empty Key if the cluster has none. With access files, it requires the
// worker role.
func (c *KeyCache) Get(ctx context.Context, s *coordinator.Session) (Key, error) {
	if last := c.last.Load(); last != nil && last.session == s && time.Since(last.read) < keyAge {
		return last.key, nil
	}
	data, _, err := s.Get(ctx, secret.KeyPath)
	switch {
	case errors.Is(err, coordinator.ErrNoNode):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read the seal key: %w", err)
	case len(data) < keySize:
		return nil, ErrDamagedKey
	}
	c.last.Store(&cachedKey{data, s, time.Now()})
	return data, nil
}

// Ensure is like Get, but creates a missing key. With access files, that requires the master role.
func (c *KeyCache) Ensure(ctx context.Context, s *coordinator.Session) (Key, error) {
	if key, err := c.Get(ctx, s); key != nil || err != nil {
		return key, err
	}
	key := make(Key, keySize)
	rand.Read(key)
	err := zkretry.InSession(s).Do(ctx, func(s *coordinator.Session) error {
		_, err := s.Create(ctx, secret.KeyPath, key, coordinator.Persistent)
		return err
	})
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
		// The key is not the caller's own write, so the end of the session is reported without the doubt.
		return nil, fmt.Errorf("create the seal key: %w", cmp.Or(context.Cause(s.Context()), err))
	}
	return c.Ensure(ctx, s)
}

// Forget makes the next call read the key again.
func (c *KeyCache) Forget() { c.last.Store(nil) }
