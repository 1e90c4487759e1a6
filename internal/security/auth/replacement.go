package auth

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
)

// succeed completes a token that replaces another token, and returns the IDs of the tokens whose tasks it takes over.
//
// A sign-in reuses a person's name, so that name stands for all tokens that the person has had with the owner.
func succeed(ctx context.Context, s *coordinator.Session, t Token) (_ Token, inherits []string, _ error) {
	old, _, err := findToken(ctx, s, t.Replaces)
	if err != nil {
		return t, nil, fmt.Errorf("replace %.70q: %w", t.Replaces, err)
	}
	t.Owner = cmp.Or(t.Owner, old.Owner)
	earlier, err := earlierTokens(ctx, s, old)
	if err != nil {
		return t, nil, fmt.Errorf("replace %.70q: %w", t.Replaces, err)
	}
	for _, r := range slices.Backward(earlier) {
		switch {
		case r.Owner != t.Owner:
		case old.Owner != t.Owner:
			old = r.revocation
		default:
			inherits = append(inherits, r.ID)
		}
	}
	if old.Role == "" {
		return t, nil, fmt.Errorf("%w: the record of %s is damaged", ErrNotReplaceable, t.Replaces)
	}
	if t.Owner != old.Owner && old.Role.Includes(User) {
		return t, nil, fmt.Errorf("%w: %s belongs to %s, not to %s", ErrNotReplaceable, old.Name, old.Owner, t.Owner)
	}
	t = t.inherit(old.Token)
	if err := t.Validate(); err != nil {
		return t, nil, fmt.Errorf("%w: %w", ErrNotReplaceable, err)
	}
	if t.Role == Worker || t.Owner != old.Owner { // A task must not get the rights of a worker, or of another owner.
		return t, nil, nil
	}
	return t, slices.Concat(inherits, old.Inherits, []string{old.ID}), nil
}

// inherit fills in the role, the lifetime and each list of the scope from the replaced token, so that a rotation never
// widens rights by accident. The lifetime starts at t.Created.
func (t Token) inherit(old Token) Token {
	t.Role = cmp.Or(t.Role, old.Role)
	if t.Expires.IsZero() && !t.NeverExpires && !old.Expires.IsZero() {
		t.Expires = t.Created.Add(old.Expires.Sub(old.Created))
	}
	orInherited := func(names, inherited []string) []string {
		if len(names) == 0 {
			return inherited
		}
		return names
	}
	if t.Role == User || t.Role == Worker {
		t.Scope.Queues = orInherited(t.Scope.Queues, old.Scope.Queues)
		t.Scope.Handlers = orInherited(t.Scope.Handlers, old.Scope.Handlers)
	}
	if t.Role == old.Role || t.Role == Worker { // The list restricts a worker, but it would give a new viewer access.
		t.Scope.Owners = orInherited(t.Scope.Owners, old.Scope.Owners)
	}
	return t
}
