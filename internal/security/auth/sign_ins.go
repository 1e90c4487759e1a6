package auth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// This file adds and removes sign-ins. A sign-in is an additional secret of a token, which expires. Tasks refer to the
// token and not to the secret, so they keep their rights after a sign-out.

const (
	// SignInLifetime is how long the secret of a sign-in is valid.
	SignInLifetime = 12 * time.Hour

	// maxSignIns limits a token's sign-ins. A further sign-in replaces the oldest secret.
	maxSignIns = 20

	// SignInGuardPath is the znode whose version every change of sign-ins increments. A token's znode is replaced and so
	// keeps its version, which would let concurrent changes overwrite each other. Package sso owns the data.
	SignInGuardPath = "/sso"
)

// A signIn is an additional secret of a token.
//
//mw:record Sign-in: One secret that a sign-in has added to a token.
type signIn struct {
	SHA256  string    `json:"sha256"`  // the hash of the secret, in hexadecimal
	Expires time.Time `json:"expires"` // at most 12 hours after the sign-in

	// Stored is when the secret's rights were granted, on the servers' clock. If it is absent, the token's time applies.
	Stored time.Time `json:"stored,omitzero"`

	// Parent is the hash of the sign-in that has created this sign-in. Removing the parent also removes this sign-in.
	Parent string `json:"parent,omitempty"`
}

// IsSignIn reports whether the grant's secret comes from a sign-in.
func (g *Grant) IsSignIn() bool { return g.isSignIn }

// UIToken returns the admin token that holds a direct client's sign-ins to the web UI.
func UIToken(owner string) Token {
	owner = cmp.Or(owner, "admin")
	return Token{Name: "ui-" + owner, Owner: owner, Role: Admin}
}

// SignIn returns a new secret of the grant's token. The secret is valid no longer than the grant's secret.
func (st Store) SignIn(ctx context.Context, g *Grant) (secret string, _ error) {
	secret = newSecret()
	in := signIn{SHA256: hashOf(secret), Expires: signInExpiry(), Stored: g.stored.UTC()}
	if !g.Expires.IsZero() && g.Expires.Before(in.Expires) {
		in.Expires = g.Expires
	}
	if g.isSignIn {
		in.Parent = g.hash
	}
	err := st.changeSignIns(ctx, g.Name, func(r *record, exists bool) error {
		if !exists || g.hash == "" || g.hash != r.SHA256 && !r.hasSignIn(g.hash) {
			return errUnknownToken
		}
		return r.addSignIn(in)
	})
	st.audit(ctx, err, audit.Entry{Action: audit.SignIn, Target: g.Name})
	if err != nil {
		return "", fmt.Errorf("sign in: %w", err)
	}
	return secret, nil
}

// SignInAs returns a new secret of a token that has only sign-ins. It creates that token if necessary, and revokes any
// other token with its name.
func (st Store) SignInAs(ctx context.Context, t Token) (secret string, _ error) {
	if err := t.Validate(); err != nil {
		return "", err
	}
	secret = newSecret()
	in := signIn{SHA256: hashOf(secret), Expires: signInExpiry()}
	fresh := record{Token: t, SHA256: hashOf(newSecret())}
	fresh.Created, fresh.SignedInUntil = in.Expires.Add(-SignInLifetime), in.Expires
	isNew := false
	add := func(r *record, exists bool) error {
		if !exists {
			*r = fresh
		} else if r.SignedInUntil.IsZero() || !r.hasRightsOf(t) {
			return ErrTokenExists
		}
		isNew = r.SHA256 == fresh.SHA256
		return r.addSignIn(in)
	}
	err := st.changeSignIns(ctx, t.Name, add)
	if errors.Is(err, ErrTokenExists) {
		if err = st.RevokeToken(ctx, t.Name); err == nil || errors.Is(err, ErrNoToken) {
			err = st.changeSignIns(ctx, t.Name, add)
		}
	}
	if isNew {
		st.audit(ctx, err, audit.Entry{Action: "token create", Target: t.Name, Detail: t.Rights()})
	}
	st.audit(ctx, err, audit.Entry{Action: audit.SignIn, Target: t.Name})
	if err != nil {
		return "", fmt.Errorf("sign in: %w", err)
	}
	return secret, nil
}

// SignOut revokes the secret of a sign-in, and the sign-ins that descend from it. The token and its other secrets stay valid.
func (st Store) SignOut(ctx context.Context, g *Grant) error {
	err := st.changeSignIns(ctx, g.Name, func(r *record, _ bool) error {
		if !r.hasSignIn(g.hash) {
			return errUnknownToken
		}
		r.removeSignIns(func(in signIn) bool { return in.SHA256 == g.hash })
		return nil
	})
	if errors.Is(err, errUnknownToken) { // An earlier try or another request has revoked the secret.
		err = nil
	}
	st.audit(ctx, err, audit.Entry{Action: audit.SignOut, Target: g.Name})
	if err != nil {
		return fmt.Errorf("sign out: %w", err)
	}
	return nil
}

func signInExpiry() time.Time { return time.Now().UTC().Truncate(time.Second).Add(SignInLifetime) }

func (r record) hasSignIn(hash string) bool {
	return slices.ContainsFunc(r.SignIns, func(in signIn) bool { return in.SHA256 == hash })
}

// addSignIn adds a sign-in, unless the record has it. To make room, it removes the expired sign-ins, and then the oldest
// sign-in from which the added sign-in does not descend.
func (r *record) addSignIn(added signIn) error {
	now := time.Now()
	r.removeSignIns(func(in signIn) bool { return in.SHA256 == added.SHA256 || !now.Before(in.Expires) })
	if len(r.SignIns) >= maxSignIns {
		oldest, ancestor := "", added.Parent
		for _, in := range slices.Backward(r.SignIns) {
			if in.SHA256 == ancestor {
				ancestor = in.Parent
			} else {
				oldest = in.SHA256
			}
		}
		if oldest == "" {
			return fmt.Errorf("%w: this sign-in is the last of a chain of %d; %w", ErrUnauthenticated, maxSignIns, ErrSignInExpired)
		}
		r.removeSignIns(func(in signIn) bool { return in.SHA256 == oldest })
	}
	r.SignIns = append(r.SignIns, added)
	return nil
}

// removeSignIns removes the matching sign-ins, and all sign-ins that descend from them.
func (r *record) removeSignIns(matches func(signIn) bool) {
	all := r.SignIns
	r.SignIns = nil
	for _, in := range all { // A parent comes before its children.
		if !matches(in) && (in.Parent == "" || r.hasSignIn(in.Parent)) {
			r.SignIns = append(r.SignIns, in)
		}
	}
}

// noteLastSignIn updates when the last secret expires, for a token that has only sign-ins.
func (r *record) noteLastSignIn() {
	last := time.Now().UTC().Truncate(time.Second)
	for _, in := range r.SignIns {
		if in.Expires.After(last) {
			last = in.Expires
		}
	}
	switch {
	case r.Person != (Person{}):
		r.Person.SignedInUntil = last
	case !r.SignedInUntil.IsZero():
		r.SignedInUntil = last
	}
}

// changeSignIns applies a function to a token's record, and stores the result. It may call the function repeatedly.
func (st Store) changeSignIns(ctx context.Context, name string, change func(r *record, exists bool) error) error {
	return zkretry.Reconnecting(st.Sessions.Session, zkretry.WriteConflicts...).Do(ctx, func(s *coordinator.Session) error {
		guard, err := readGuard(ctx, s)
		if err != nil {
			return err
		}
		old, stat, err := s.Get(ctx, tokenPath(name))
		exists := err == nil
		if !exists && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		r := parseRecord(name, old)
		if exists { // The new znode has another creation time.
			r.Stored = cmp.Or(r.Stored, stat.Ctime.UTC())
		}
		if err := change(&r, exists); err != nil {
			return err
		}
		r.noteLastSignIn()
		_, err = s.Multi(ctx, append(replaceToken(name, r.encodeOver(old), exists), guard)...)
		return err
	})
}

// readGuard returns the operation that fails if any sign-ins change after the call.
func readGuard(ctx context.Context, s *coordinator.Session) (op coordinator.Op, _ error) {
	if err := s.Sync(ctx, "/"); err != nil {
		return op, err
	}
	data, stat, err := s.Get(ctx, SignInGuardPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return op, err
	}
	op = coordinator.SetOp(SignInGuardPath, data, stat.Version)
	if err != nil {
		op = coordinator.CreateOp(SignInGuardPath, []byte("{}"), coordinator.Persistent)
	}
	// In a new queue, this sets up access control. Otherwise the znodes could be created without an ACL.
	if err := s.EnsureTree(ctx); err != nil {
		return op, err
	}
	if _, err := s.Create(ctx, task.TokensPath, nil, coordinator.Persistent); !errors.Is(err, coordinator.ErrNodeExists) {
		return op, err
	}
	return op, nil
}

// abortSignIns makes the sign-ins in progress read their tokens again. Otherwise a sign-in could write a deleted token
// over a new token with the same name.
func abortSignIns(ctx context.Context, s *coordinator.Session) error {
	guard, err := readGuard(ctx, s)
	if err != nil {
		return err
	}
	_, err = s.Multi(ctx, guard)
	if errors.Is(err, coordinator.ErrBadVersion) || errors.Is(err, coordinator.ErrNodeExists) {
		return nil // The concurrent write has the same effect.
	}
	return err
}

// encodeOver returns the data of the record's znode, with the unknown fields of its earlier data.
func (r record) encodeOver(old []byte) []byte {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(old, &fields) // A new token has no earlier data.
	delete(fields, "sign_ins")
	data, _ := json.Marshal(r.encodable()) // A record always encodes.
	_ = json.Unmarshal(data, &fields)
	data, _ = json.Marshal(fields)
	return data
}

// replaceToken returns the operations that store a token's data. They delete and create its znode, because masters may
// not write to it, and because verifiers notice only changes to the list of tokens.
func replaceToken(name string, data []byte, exists bool) (ops []coordinator.Op) {
	if exists {
		ops = append(ops, coordinator.DeleteOp(tokenPath(name), coordinator.AnyVersion))
	}
	return append(ops, coordinator.CreateOp(tokenPath(name), data, coordinator.Persistent))
}
