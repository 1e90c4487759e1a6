package lookup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// ClaimsPath is the parent of the retry claims. A claim is an optimistic lock that is named after the newest run of a
// family. The transaction that adds the next run writes the claim, so only one of several concurrent repairs succeeds.
const ClaimsPath = task.GroupsPath + "/.retry-claims"

// claimLifetime must exceed the time between a client's read of a claim and its transaction.
const claimLifetime = 10 * time.Minute

// ReadClaims returns one operation for each of the given runs, which fails if another client has claimed that run since.
// The caller must then check with [Finder.Newer] that the runs are still the newest of their families.
func ReadClaims(ctx context.Context, s *coordinator.Session, runs []task.ID) ([]coordinator.Op, error) {
	reads := []coordinator.Read{coordinator.ReadExists(ClaimsPath)}
	for _, id := range runs {
		reads = append(reads, coordinator.ReadExists(claimPath(id)))
	}
	got := s.ReadEach(ctx, reads)
	if errors.Is(got[0].Err, coordinator.ErrNoNode) {
		if err := createClaimsPath(ctx, s); err != nil {
			return nil, err
		}
	}
	ops := make([]coordinator.Op, len(runs))
	for i, id := range runs {
		switch claim := got[1+i]; {
		case claim.Err == nil: // The run that has followed may have been removed.
			ops[i] = coordinator.SetOp(claimPath(id), nil, claim.Stat.Version)
		case errors.Is(claim.Err, coordinator.ErrNoNode):
			ops[i] = coordinator.CreateOp(claimPath(id), nil, coordinator.Persistent)
		default:
			return nil, claim.Err
		}
	}
	return ops, nil
}

func claimPath(run task.ID) string { return ClaimsPath + "/" + string(run) }

// createClaimsPath ignores a lost reply. If the znode is still missing, the caller's transaction fails and is repeated.
func createClaimsPath(ctx context.Context, s *coordinator.Session) error {
	for _, dir := range []string{task.GroupsPath, ClaimsPath} {
		_, exists, err := s.Exists(ctx, dir) // Only masters may even try to create the first.
		if err == nil && !exists {
			_, err = s.Create(ctx, dir, nil, coordinator.Persistent)
		}
		if err != nil && !errors.Is(err, coordinator.ErrNodeExists) && !errors.Is(err, coordinator.ErrUnknownOutcome) {
			return err
		}
	}
	return nil
}

// Newer takes one run for each family, by the family's first run. For the families that have later runs, it returns the
// newest run. All families share their requests.
func (f *Finder) Newer(ctx context.Context, s *coordinator.Session, known map[task.ID]task.ID) (map[task.ID]retries.Link, error) {
	if len(known) == 0 {
		return nil, nil
	}
	var roots, runs []task.ID
	for root, run := range known {
		roots, runs = append(roots, root), append(runs, run)
	}
	from, _ := slices.MinFunc(runs, task.CompareIDs).Seq()
	unindexed, err := f.Unindexed(ctx, s, from, Everything)
	if err != nil {
		return nil, err
	}
	indexed, err := Indexed(ctx, s, roots...)
	if err != nil {
		return nil, err
	}
	links := slices.DeleteFunc(Sorted(slices.Concat(unindexed, indexed)), func(l retries.Link) bool {
		run, isAsked := known[l.FamilyRoot()]
		return !isAsked || task.CompareIDs(l.ID, run) <= 0
	})
	if len(links) == 0 {
		return nil, nil
	}
	ids := make([]task.ID, len(links))
	for i, l := range links {
		ids[i] = l.ID
	}
	tasks, err := taskstore.LoadEach(ctx, s, ids, taskstore.Parts{}) // The cache also holds removed tasks.
	newer := make(map[task.ID]retries.Link)
	for i, t := range tasks {
		if t.Place != taskstore.Gone {
			newer[links[i].FamilyRoot()] = links[i]
		}
	}
	return newer, err
}

// sweepClaims deletes the claims that no transaction can still depend on.
func (x *Indexer) sweepClaims(ctx context.Context) error {
	names, _, err := x.s.Children(ctx, ClaimsPath)
	if err != nil {
		return UnlessMissing(err)
	}
	for runs := range slices.Chunk(toIDs(names), linksPerWrite) {
		var ops []coordinator.Op
		for i, got := range GetEach(ctx, x.s, runs, claimPath) {
			if got.Err == nil && time.Since(got.Stat.Mtime) > claimLifetime {
				ops = append(ops, coordinator.DeleteOp(claimPath(runs[i]), got.Stat.Version))
			}
		}
		if len(ops) == 0 {
			continue
		}
		if _, err := x.s.Commit(ctx, ops...); err != nil && !coordinator.IsOutdated(err) {
			return err
		}
	}
	return nil
}
