package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

var (
	errSubmitterGone = fmt.Errorf("%w: the token that submitted this task has been revoked; "+
		"resume the task, or add its schedule again, with a valid token", ErrUnauthenticated)
	errWorkStopped = fmt.Errorf("%w: the token that submitted this task has been revoked together with its work", ErrUnauthenticated)
)

// submitterOf returns the token whose rights an attempt has. The first rule that applies decides:
//
//  1. The token that submitted the task is valid.
//  2. That token was revoked together with its work. The attempt has no rights.
//  3. A valid token has replaced it, directly or through other tokens.
//  4. The token's person has moved to another owner, and still has a token. The attempt keeps its former rights,
//     but is an administrator only while the person is one.
//  5. The task belongs to a declared durable function; see [Verifier.mayContinue].
func (v *Verifier) submitterOf(ctx context.Context, s *coordinator.Session, a seal.Attempt) (*Grant, error) {
	own := func(g *Grant) bool { return g.ID == a.Submitter && g.Owner == a.Owner }
	g, invalid := v.verify(ctx, errSubmitterGone, newest(own))
	if !errors.Is(invalid, ErrUnauthenticated) {
		return g, invalid
	}
	if err := v.Refresh(ctx); err != nil {
		return nil, err
	}
	id := a.Submitter.String()
	var former revocation
	if expired, _ := v.lookup(newest(own)); expired != nil {
		former.Token = expired.Token
	} else if data, _, err := s.Get(ctx, RevokedPath+"/"+id); err == nil {
		former = parseRevocation(id, data)
	} else if !errors.Is(err, coordinator.ErrNoNode) {
		return nil, err
	}
	if former.Stopped {
		return nil, errWorkStopped
	}
	if successor := v.validToken(a.Owner, func(g *Grant) bool { return slices.Contains(g.inherits, id) }); successor != nil {
		return successor, nil
	}
	if former.Owner != a.Owner {
		return nil, invalid
	}
	if present, _ := v.lookup(newest(func(g *Grant) bool { return former.Moved && g.Person.is(former.Person) })); present != nil {
		if former.Role == Admin && present.Role != Admin {
			former.Role = User
		}
		removals, err := seal.ReadOwnerHistory(ctx, s, a.Owner, nil)
		return &Grant{Token: former.Token, removals: removals, revoked: present.revoked}, err
	}
	peer := v.validToken(a.Owner, func(g *Grant) bool { return g.Role.Includes(former.Role) && g.Scope.Covers(former.Scope) == nil })
	if peer != nil {
		if isAllowed, err := v.mayContinue(ctx, s, a); err != nil {
			return nil, err
		} else if isAllowed {
			former.Expires = peer.Expires
			return &Grant{Token: former.Token, removals: peer.removals, revoked: peer.revoked}, nil
		}
	}
	flags := "--replaces " + former.Name
	if former.Person != (Person{}) { // The person may have another owner by now.
		flags += " --owner " + former.Owner
	}
	return nil, fmt.Errorf(`%w; "mw token create NEW %s" lets its tasks continue`, invalid, flags)
}

// mayContinue reports whether a task keeps the rights of an invalid token, given that another token of its owner has
// these rights too. That is safe only if the holder of the invalid token cannot obtain the attempt token, so the task
// must run nothing but a handler that the worker has installed.
func (v *Verifier) mayContinue(ctx context.Context, s *coordinator.Session, a seal.Attempt) (bool, error) {
	if v.IsInFunction == nil {
		return false, nil
	}
	id := taskOf(a)
	data, _, err := s.Get(ctx, task.Path(id))
	if errors.Is(err, coordinator.ErrNoNode) {
		return false, errAttemptEnded
	}
	if err != nil {
		return false, err
	}
	spec, _ := task.ParseSpec(data) // An invalid spec has no handler.
	if beyondHandlers(spec, nil) != "" || RunsSubmittedCode(spec.Handler) {
		return false, nil
	}
	return v.IsInFunction(ctx, s, id)
}

// RunsSubmittedCode reports whether a handler is that of Python's Executor, whose payload is a pickled function.
func RunsSubmittedCode(handler string) bool {
	return strings.HasPrefix(handler, "python") && strings.HasSuffix(handler, "-pickle")
}

// validToken returns the newest unexpired token of an owner that matches, or nil.
func (v *Verifier) validToken(owner string, matches func(*Grant) bool) *Grant {
	now := time.Now()
	g, _ := v.lookup(newest(func(g *Grant) bool { return g.Owner == owner && !g.Expired(now) && matches(g) }))
	return g
}

// newest returns a function that selects the newest matching grant. A token is newer than the tokens that it replaces.
func newest(matches func(*Grant) bool) func(map[string]*Grant) *Grant {
	return func(grants map[string]*Grant) (found *Grant) {
		for _, g := range grants {
			if !g.isSignIn && matches(g) && (found == nil || compareAge(g, found) > 0) {
				found = g
			}
		}
		return found
	}
}

func compareAge(a, b *Grant) int {
	return cmp.Or(cmp.Compare(len(a.inherits), len(b.inherits)), a.Created.Compare(b.Created), cmp.Compare(a.Name, b.Name))
}
