package auth

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

const (
	// RecheckInterval is the maximum age of the cached tokens when a secret is accepted.
	RecheckInterval = 2 * time.Second

	// refreshTimeout limits how long a request waits for ZooKeeper before it is refused.
	refreshTimeout = 5 * time.Second
)

// A Verifier checks secrets against a cache of the stored tokens. It reads ZooKeeper only while
// requests arrive, and accepts no secret while it cannot read ZooKeeper. It is safe for concurrent
// use.
type Verifier struct {
	// IsInFunction, if set, reports whether a task is a declared durable function or a descendant of one.
	IsInFunction func(ctx context.Context, s *coordinator.Session, id task.ID) (bool, error)

	sessions *coordinator.Client
	sealKey  seal.KeyCache

	refreshing chan struct{} // A lock that a context can interrupt. Its holder refreshes the cache.

	mu      sync.RWMutex      // protects the fields below
	grants  map[string]*Grant // by the secret's hash
	zxid    int64             // the last change to /tokens that is in the cache
	checked time.Time         // when the last successful refresh began

	removals map[string]seal.OwnerHistory // of the owners that the tokens have or list, by name
}

// A Grant is a verified token.
type Grant struct {
	Token
	ID seal.TokenID

	// Attempt is set for an attempt token. The other fields then describe the token that submitted its task.
	Attempt  *seal.Attempt
	verifier *Verifier // nil for a grant from [NewGrant]

	removals seal.OwnerHistory // of the earlier owners with the same name
	inherits []string          // see [record]
	stored   time.Time         // see [record]
	hash     string            // of the secret; the key of the token's tickets
	isSignIn bool              // the caller has presented a sign-in's secret; never set for an attempt
	revoked  context.Context
	revoke   context.CancelCauseFunc
}

// NewGrant returns a grant that is never revoked, for a caller that was authenticated without a token.
func NewGrant(t Token) *Grant { return &Grant{Token: t, revoked: context.Background()} }

// OnRevoke calls f when the token has been revoked or has expired, or when an attempt token has become
// invalid. Callers with long requests must call [Verifier.Refresh] regularly. The stop function unregisters f.
func (g *Grant) OnRevoke(f func(cause error)) (stop func() bool) {
	if g.Attempt != nil {
		return g.onAttemptEnd(f)
	}
	return context.AfterFunc(g.revoked, func() { f(context.Cause(g.revoked)) })
}

// NewVerifier returns a verifier with an empty cache.
func NewVerifier(sessions *coordinator.Client) *Verifier {
	return &Verifier{sessions: sessions, refreshing: make(chan struct{}, 1)}
}

// Verify returns the token with the given secret. The error wraps [ErrUnauthenticated] if the secret
// is not valid. Any other error means that ZooKeeper is unavailable.
func (v *Verifier) Verify(ctx context.Context, secret string) (*Grant, error) {
	if strings.HasPrefix(secret, seal.AttemptPrefix) {
		return v.verifyAttempt(ctx, secret)
	}
	hash := hashOf(secret)
	return v.verify(ctx, errUnknownToken, func(grants map[string]*Grant) *Grant { return grants[hash] })
}

var errUnknownToken = fmt.Errorf("%w: the token is unknown or has been revoked", ErrUnauthenticated)

// verify returns the grant that the find function selects, or else the given error.
func (v *Verifier) verify(ctx context.Context, notFound error, find func(map[string]*Grant) *Grant) (*Grant, error) {
	now := time.Now()
	g, checked := v.lookup(find)
	// Refresh for an unknown credential too, so that a new token works immediately on every master.
	if g == nil || now.Sub(checked) >= RecheckInterval {
		if err := v.Refresh(ctx); err != nil {
			return nil, err
		}
		g, _ = v.lookup(find)
	}
	switch {
	case g == nil:
		return nil, notFound
	case g.Expired(now):
		return nil, g.expiredError()
	}
	return g, nil
}

func (g *Grant) expiredError() error {
	if g.isSignIn {
		return fmt.Errorf("%w: the sign-in of %s expired at %s; %w", ErrUnauthenticated, g.Name, g.Expires.Format(time.RFC3339), ErrSignInExpired)
	}
	return fmt.Errorf("%w: the token %s expired at %s", ErrUnauthenticated, g.Name, g.Expires.Format(time.RFC3339))
}

func (g *Grant) revokedError() error {
	if g.isSignIn {
		return fmt.Errorf("%w: the sign-in of %s has been revoked", ErrUnauthenticated, g.Name)
	}
	return fmt.Errorf("%w: the token %s has been revoked", ErrUnauthenticated, g.Name)
}

func (v *Verifier) lookup(find func(map[string]*Grant) *Grant) (*Grant, time.Time) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return find(v.grants), v.checked
}

// Refresh brings the cache up to date with every change that was made before the call. Concurrent
// calls share one read.
func (v *Verifier) Refresh(ctx context.Context) error {
	called := time.Now()
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	select {
	case v.refreshing <- struct{}{}:
		defer func() { <-v.refreshing }()
	case <-ctx.Done():
		return fmt.Errorf("check the token: %w", coordinator.ErrNoServer)
	}
	if v.checked.After(called) {
		return nil
	}
	if err := v.reload(ctx); err != nil {
		return fmt.Errorf("check the token: %w: %v", coordinator.ErrNoServer, err)
	}
	return nil
}

// reload reads the tokens if they have changed. The caller must hold the refreshing lock, which
// also permits reading the cache without mu.
func (v *Verifier) reload(ctx context.Context) error {
	began := time.Now()
	s, err := v.sessions.Session(ctx)
	if err != nil {
		return err
	}
	if err := s.Sync(ctx, "/"); err != nil {
		return err
	}
	stat, _, err := s.Exists(ctx, task.TokensPath)
	if err != nil {
		return err
	}
	grants, removals, zxid := v.grants, v.removals, v.zxid
	if stat.Pzxid != zxid {
		var records []record
		if records, zxid, err = readRecords(ctx, s); err != nil {
			return err
		}
		if removals, err = readAllRemovals(ctx, s, records); err != nil {
			return err
		}
		grants = v.replaceGrants(records, removals)
	}
	for _, g := range grants {
		if g.Expired(began) {
			g.revoke(g.expiredError())
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.grants, v.removals, v.zxid, v.checked = grants, removals, zxid, began
	return nil
}

// replaceGrants returns the grants for the given records, and revokes all other cached grants.
func (v *Verifier) replaceGrants(records []record, removals map[string]seal.OwnerHistory) map[string]*Grant {
	grants := make(map[string]*Grant, len(records))
	add := func(g Grant) {
		if grants[g.hash] = v.grants[g.hash]; grants[g.hash] == nil {
			g.revoked, g.revoke = context.WithCancelCause(context.Background())
			grants[g.hash] = &g
		}
	}
	for _, r := range records {
		g := Grant{Token: r.Token, ID: r.id(), removals: removals[r.Owner], inherits: r.Inherits, hash: r.SHA256}
		g.verifier, g.stored = v, r.Stored
		add(g)
		for _, in := range r.SignIns {
			g.hash, g.Created, g.Expires, g.isSignIn = in.SHA256, in.Expires.Add(-SignInLifetime), in.Expires, true
			g.stored, g.SignedInUntil = cmp.Or(in.Stored, r.Stored), in.Expires
			add(g)
		}
	}
	for hash, g := range v.grants {
		if grants[hash] == nil {
			g.revoke(g.revokedError())
		}
	}
	return grants
}
