package submit

import (
	"context"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/taskindex"
	"github.com/mwqueue/mw/task"
)

// One search for all tasks with links is cheaper than more searches, or a longer query, than this.
const (
	maxLinkSearches = 32
	maxLinksToFind  = 20_000
)

// downstream returns the tasks outside workflows that depend on the given tasks or retry them, directly or indirectly,
// newest first; see [inputsOf]. A retry also stands for the first run of its family. The result may include other tasks with
// dependencies, and other retries. The tasks have neither workers nor last attempts.
//
// With the master's index, each level of dependents takes one search. Otherwise, all newer tasks are read once.
func (c *Client) downstream(ctx context.Context, ids []task.ID) ([]Task, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	return fetch(ctx, c, "find dependents", func(s *coordinator.Session) ([]Task, error) {
		x := search{master: c.master, oldest: slices.MinFunc(ids, task.CompareIDs)}
		found, reached := make(map[task.ID]Task), make(map[task.ID]bool)
		var level []task.ID
		reach := func(ids ...task.ID) {
			for _, id := range ids {
				if !reached[id] {
					reached[id], level = true, append(level, id)
				}
			}
		}
		reach(ids...)
		for searches := 0; len(level) > 0; searches++ {
			x.filter = taskindex.Query{LinksTo: level}
			if searches == maxLinkSearches || len(level) > maxLinksToFind {
				x.filter = taskindex.Query{HasLinks: true}
			}
			tasks, hasAll, err := x.readLinked(ctx, s)
			if err != nil || hasAll {
				return tasks, err
			}
			level = nil
			for _, t := range tasks {
				hasInput := slices.ContainsFunc(inputsOf(t.Spec), func(a task.After) bool { return reached[a.Task] })
				if hasInput || reached[t.Spec.RetryOf] || reached[t.Spec.RetryRoot] {
					found[t.ID] = t
					reach(t.ID, retries.LinkOf(t.ID, t.Spec).FamilyRoot())
				}
			}
		}
		return slices.SortedFunc(maps.Values(found), func(a, b Task) int { return task.CompareIDs(b.ID, a.ID) }), nil
	})
}

// readLinked returns the candidates that have links, newest first, and whether they are all such tasks.
func (x search) readLinked(ctx context.Context, s *coordinator.Session) (linked []Task, hasAll bool, _ error) {
	left, _, err := x.open(ctx, s)
	if err != nil {
		return nil, false, err
	}
	for !left.done() {
		tasks, err := left.next(ctx, s, 4*readsInFlight, nil)
		if err != nil {
			return nil, false, err
		}
		linked = append(linked, slices.DeleteFunc(tasks, func(t Task) bool { return len(taskindex.Links(&t.Spec)) == 0 })...)
	}
	return linked, left.indexed == nil || x.filter.HasLinks, nil
}
