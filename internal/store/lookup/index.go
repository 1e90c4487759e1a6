package lookup

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
)

// Coverage states which retries the index holds. It is the data of /retries.
//
//mw:record Retry index: The data of /retries.
type Coverage struct {
	Tree   int64    `json:"tree"`   // the creation zxid of /tasks; the statement is void for any other /tasks
	Below  task.Seq `json:"below"`  // all retries with lower numbers are in the index
	Writes int64    `json:"writes"` // how often /retries had been written when this became true
}

// readCoverage returns the stored coverage and the Stat of /retries. Both are zero if there is no index.
func readCoverage(ctx context.Context, s *coordinator.Session) (c Coverage, _ coordinator.Stat, _ error) {
	data, stat, err := s.Get(ctx, task.RetriesPath)
	if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) {
		err = nil
	}
	if json.Unmarshal(data, &c) != nil {
		c = Coverage{}
	}
	return c, stat, err
}

// coverage returns the widest coverage that is true for the session's later reads.
func (f *Finder) coverage(ctx context.Context, s *coordinator.Session) (Coverage, error) {
	var recent Coverage
	if f.AskMaster != nil {
		recent = f.AskMaster(ctx, s)
	}
	stored, _, err := readCoverage(ctx, s)
	if recent.Tree != 0 && recent.Writes == stored.Writes { // otherwise, either the server or the response is behind
		return recent, err
	}
	return stored, err
}

func linksPath(of task.ID) string { return task.RetriesPath + "/" + string(of) }

// readLinks returns the IDs that the index lists for each task.
func readLinks(ctx context.Context, s *coordinator.Session, ids []task.ID) (map[task.ID][]task.ID, error) {
	ids, err := mayHaveLinks(ctx, s, ids)
	if err != nil {
		return nil, err
	}
	reads := make([]coordinator.Read, len(ids))
	for i, id := range ids {
		reads[i] = coordinator.ReadChildren(linksPath(id))
	}
	links := make(map[task.ID][]task.ID)
	for i, got := range s.ReadEach(ctx, reads) {
		if errors.Is(got.Err, coordinator.ErrNoNode) {
			continue
		}
		if got.Err != nil {
			return nil, got.Err
		}
		links[ids[i]] = toIDs(got.Names)
	}
	return links, nil
}

// mayHaveLinks omits the tasks without an entry in the index, if listing the index is cheaper than a read per task.
func mayHaveLinks(ctx context.Context, s *coordinator.Session, ids []task.ID) ([]task.ID, error) {
	const manyTasks, namesPerRead = 16, 16
	if len(ids) < manyTasks {
		return ids, nil
	}
	stat, _, err := s.Exists(ctx, task.RetriesPath)
	if err != nil || stat.NumChildren > namesPerRead*len(ids) {
		return ids, err
	}
	names, _, err := s.Children(ctx, task.RetriesPath)
	slices.Sort(names)
	return slices.DeleteFunc(slices.Clone(ids), func(id task.ID) bool {
		_, isListed := slices.BinarySearch(names, string(id))
		return !isListed
	}), UnlessMissing(err)
}

func toIDs(names []string) []task.ID {
	ids := make([]task.ID, len(names))
	for i, name := range names {
		ids[i] = task.ID(name)
	}
	return ids
}

// Indexed returns the retries that the index holds for the given tasks and for those retries, oldest first. The
// links come from the retries' specs, so an outdated entry of the index has no effect.
func Indexed(ctx context.Context, s *coordinator.Session, ids ...task.ID) (links []retries.Link, _ error) {
	seen := make(map[task.ID]bool)
	for ids = validIDs(ids...); len(ids) > 0; {
		listed, err := readLinks(ctx, s, ids)
		if err != nil {
			return nil, err
		}
		ids = nil
		for _, id := range slices.Concat(slices.Collect(maps.Values(listed))...) {
			if !seen[id] {
				seen[id], ids = true, append(ids, id)
			}
		}
		found, err := scan(ctx, s, ids)
		if err != nil {
			return nil, err
		}
		links = append(links, found...)
	}
	return Sorted(links), nil
}

// validIDs removes duplicates, and the invalid IDs that a hand-written spec may have.
func validIDs(ids ...task.ID) []task.ID {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(ids))), func(id task.ID) bool {
		_, ok := id.Seq()
		return !ok
	})
}

// Sorted sorts links oldest first, and removes duplicates.
func Sorted(links []retries.Link) []retries.Link {
	slices.SortFunc(links, func(a, b retries.Link) int { return task.CompareIDs(a.ID, b.ID) })
	return slices.Compact(links)
}
