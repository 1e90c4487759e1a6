package blobstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// A claimant maintains the cluster's [claim] for one session of a master. It is safe for concurrent use.
//
// A recent copy of a data directory has a valid token, and looks like a restarted server. A new
// session therefore writes a challenge to the store, and waits. Established masters respond with a
// renewal. The new token is valid for the challenger only if both belong to the same cluster.
type claimant struct {
	s *coordinator.Session

	busy        chan struct{} // capacity 1; a cancellable mutex that protects the fields below
	established Location      // the root of the store whose claim this session may renew
	answered    string        // the latest challenge that needs no response
}

const (
	challengePoll = 3 * time.Second
	challengeWait = 10 * time.Second
)

func newClaimant(s *coordinator.Session) *claimant {
	return &claimant{s: s, busy: make(chan struct{}, 1)}
}

// exclusively runs a step that determines the claim, and publishes whether the claim is lost.
func (m *claimant) exclusively(ctx context.Context, store *openStore, step func() (claim, error)) (claim, error) {
	select {
	case m.busy <- struct{}{}:
		defer func() { <-m.busy }()
	case <-ctx.Done():
		return claim{}, context.Cause(ctx)
	}
	c, err := step()
	if err != nil {
		return c, err
	}
	if c.Lost != "" {
		m.established = Location{}
	}
	_, err = update(ctx, m.s, func(s *Settings) bool {
		changed := s.root() == store.root && s.Suspended != c.suspension()
		s.Suspended = c.suspension()
		return changed
	})
	return c, err
}

var errNoChallenge = errors.New("there is no new challenge")

// poll establishes the session, or responds to a new challenge.
func (m *claimant) poll(ctx context.Context, store *openStore) (claim, error) {
	return m.exclusively(ctx, store, func() (claim, error) {
		if m.established != store.root {
			return m.establishLocked(ctx, store)
		}
		challenge, err := readRecord(ctx, store.Backend, challengeKey)
		if err != nil || challenge == m.answered {
			return claim{}, cmp.Or(err, errNoChallenge)
		}
		c, err := m.renew(ctx, store)
		if err == nil {
			m.answered = challenge
		}
		return c, err
	})
}

// confirm renews and returns the claim. The caller may delete garbage unless the claim is lost.
func (m *claimant) confirm(ctx context.Context, store *openStore) (claim, error) {
	return m.exclusively(ctx, store, func() (claim, error) {
		if m.established != store.root {
			return m.establishLocked(ctx, store)
		}
		c, err := m.renew(ctx, store)
		if err != nil { // a full store accepts no token, but needs a collection
			c, _, err = m.inspect(ctx, store)
		}
		return c, err
	})
}

// adopt takes the store over from whichever cluster has it.
func (m *claimant) adopt(ctx context.Context, store *openStore) (claim, error) {
	return m.exclusively(ctx, store, func() (claim, error) {
		c, token, err := m.inspect(ctx, store)
		if err != nil && !errors.Is(err, blob.ErrMismatch) {
			return c, err
		}
		if err != nil || c.Lost != "" || m.established != store.root {
			fresh, err := newIncarnation(ctx, m.s)
			if err != nil {
				return c, err
			}
			_, err = updateClaim(ctx, m.s, store.root.storeID(), func(c *claim) {
				c.incarnation, c.Lost, c.Tokens = fresh, "", []string{token}
			})
			if err != nil {
				return c, err
			}
		}
		if c, err = m.replaceToken(ctx, store, token); err != nil {
			return c, err
		}
		m.established = store.root
		return c, m.challengeLocked(ctx, store) // makes the former owner notice its loss
	})
}

// inspect returns the claim and the store's token, which is empty if no cluster has claimed the store.
func (m *claimant) inspect(ctx context.Context, store *openStore) (c claim, token string, err error) {
	token, err = readRecord(ctx, store.Backend, tokenKey)
	switch {
	case errors.Is(err, blob.ErrMismatch):
		err = fmt.Errorf(`%w; if no other cluster needs the store, run "mw store adopt"`, err)
	case err == nil && token == "": // the whole store may be missing
		_, err = openBackend(ctx, store.root, false)
	}
	if err == nil {
		err = m.s.Sync(ctx, storesPath) // the claim must be at least as recent as the token
	}
	if err == nil {
		err = checkCurrent(ctx, m.s, store.root, store.Backend)
	}
	if err != nil {
		return c, "", err
	}
	restores, err := readRestores(ctx, m.s)
	if err == nil {
		c, err = updateClaim(ctx, m.s, store.root.storeID(), func(c *claim) {
			c.judge(restores.Label(), token)
			c.noteLocation(store.root)
		})
	}
	return c, token, err
}

func (m *claimant) renew(ctx context.Context, store *openStore) (claim, error) {
	c, token, err := m.inspect(ctx, store)
	if err != nil || c.Lost != "" {
		return c, err
	}
	return m.replaceToken(ctx, store, token)
}

func (m *claimant) replaceToken(ctx context.Context, store *openStore, current string) (claim, error) {
	first, err := newIncarnation(ctx, m.s)
	if err != nil {
		return claim{}, err
	}
	next := rand.Text()
	c, err := updateClaim(ctx, m.s, store.root.storeID(), func(c *claim) {
		c.incarnation = cmp.Or(c.incarnation, first)
		c.addToken(current, next)
	})
	if err == nil {
		err = writeRecord(ctx, store.Backend, tokenKey, next)
	}
	if err == nil {
		_ = advanceGeneration(ctx, m.s, store) // the next renewal tries again
	}
	return c, err
}

func (m *claimant) challengeLocked(ctx context.Context, store *openStore) error {
	m.answered = rand.Text()
	return writeRecord(ctx, store.Backend, challengeKey, m.answered)
}

// establishLocked determines whether a new session belongs to the cluster that has the store.
func (m *claimant) establishLocked(ctx context.Context, store *openStore) (claim, error) {
	c, before, err := m.inspect(ctx, store)
	if err != nil || c.Lost != "" {
		return c, err
	}
	if err := m.challengeLocked(ctx, store); err != nil {
		return c, err
	}
	token := before
	for until := time.Now().Add(challengeWait); token != "" && token == before && time.Now().Before(until); {
		if err := async.Sleep(ctx, time.Second); err != nil {
			return c, err
		}
		if c, token, err = m.inspect(ctx, store); err != nil || c.Lost != "" {
			return c, err
		}
	}
	if token == before { // no master has responded, so the original cluster may be stopped
		if err := m.checkForNewerTasks(ctx, store, c); err != nil {
			return c, err
		}
	}
	if c, err = m.renew(ctx, store); err == nil {
		m.established = store.root
	}
	return c, err
}

// newerTaskWindow is how far beyond the task counter an artifact shows that the cluster's data is
// outdated. A restored copy skips more numbers, so its artifacts do not suspend the original.
const newerTaskWindow task.Seq = 5_000_000

// checkForNewerTasks ends the claim if the store has artifacts of tasks that the cluster has not yet
// issued. It ignores the artifacts that an earlier collection has recorded.
func (m *claimant) checkForNewerTasks(ctx context.Context, store *openStore, c claim) error {
	namespaces := map[string]bool{}
	err := briefly(store.Backend).Walk(ctx, tasksDir, func(o blob.Object) { namespaces[artifactNamespace(o.Key)] = true })
	if err != nil {
		return err
	}
	tree, next, err := readCounter(ctx, m.s)
	if err != nil {
		return err
	}
	recorded, err := readLedger(ctx, store.Backend, c.Name)
	if err != nil {
		return err
	}
	for namespace := range namespaces {
		if n, ok := taskOf(namespace, tree); ok && n-next < newerTaskWindow && !recorded.isUnknown(namespace) {
			_, err := updateClaim(ctx, m.s, store.root.storeID(), func(now *claim) {
				if now.Name == c.Name { // not adopted in the meantime
					now.Lost = lostTasks
				}
			})
			return err
		}
	}
	return nil
}
