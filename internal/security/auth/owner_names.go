package auth

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/coordinator"
)

// ReadOwnerNames returns the sorted names of the owners that can have tasks: those of the tokens that may submit, and
// those of the revoked tokens, whose tasks and schedules continue.
func ReadOwnerNames(ctx context.Context, s *coordinator.Session) (names []string, _ error) {
	tokens, err := ReadTokens(ctx, s)
	if err != nil {
		return nil, err
	}
	revoked, err := readRevocations(ctx, s)
	if err != nil {
		return nil, err
	}
	for _, t := range tokens {
		if t.Role != Worker && t.Role != Viewer {
			names = append(names, t.Owner)
		}
	}
	for _, r := range revoked {
		names = append(names, r.Owner)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
