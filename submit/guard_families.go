package submit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// A familyGuard refuses retries whose families have got another run since the repair was planned. Retries of different
// families do not conflict; see [lookup.ClaimsPath].
type familyGuard struct {
	planned map[task.ID]task.ID // see [submitOptions].LastPlanned
	claims  map[task.ID]coordinator.Op
}

func (g *familyGuard) check(ctx context.Context, s *coordinator.Session, sub *submission) ([]task.ID, error) {
	known := make(map[task.ID]task.ID)
	for _, root := range sub.b.retryRoots {
		if run := g.planned[root]; run != "" {
			known[root] = run
		}
	}
	runs := slices.Collect(maps.Values(known))
	ops, err := lookup.ReadClaims(ctx, s, runs)
	if err != nil {
		return nil, fmt.Errorf("submit: read the retry claims: %w", err)
	}
	g.claims = make(map[task.ID]coordinator.Op)
	for i, run := range runs {
		g.claims[run] = ops[i]
	}
	switch newer, err := sub.c.client.Retries().Finder.Newer(ctx, s, known); {
	case err != nil:
		return nil, fmt.Errorf("submit: look for retries: %w", err)
	case len(newer) > 0:
		return nil, outdatedPlanError(newer)
	}
	return nil, nil
}

func (g *familyGuard) appendOps(ops []coordinator.Op, b *batch, _ snapshot) []coordinator.Op {
	for _, root := range b.retryRoots {
		if claim, ok := g.claims[g.planned[root]]; ok {
			ops = append(ops, claim)
		}
	}
	return ops
}

// isClaimConflict reports whether a transaction has failed because a retry claim has changed.
func isClaimConflict(err error) bool {
	m, ok := errors.AsType[*coordinator.MultiError](err)
	return ok && strings.HasPrefix(m.Op.Path(), lookup.ClaimsPath+"/") && coordinator.IsOutdated(err)
}

// An outdatedPlanError holds the runs that another client has added, by the first run of each family.
type outdatedPlanError map[task.ID]retries.Link

func (e outdatedPlanError) Error() string {
	root := slices.MinFunc(slices.Collect(maps.Keys(e)), task.CompareIDs)
	return fmt.Sprintf("%s, another run of %s, was submitted concurrently; wait for it instead", e[root].ID, root)
}

func (e outdatedPlanError) Unwrap() error { return ErrNotEnded }
