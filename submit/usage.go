package submit

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/taskindex"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// Usage returns the daily totals of all finished attempts, from the first day up to but excluding the end.
func (c *Client) Usage(ctx context.Context, first, end time.Time) ([]records.UsageRow, error) {
	return fetch(ctx, c, "read the usage", func(s *coordinator.Session) ([]records.UsageRow, error) {
		ids, err := c.findStarted(ctx, s)
		if err != nil {
			return nil, err
		}
		return taskstore.ReadUsage(ctx, s, ids, first, end)
	})
}

// findStarted returns the tasks in /tasks that may have run. Without the master's index, it returns all tasks.
func (c *Client) findStarted(ctx context.Context, s *coordinator.Session) (ids []task.ID, _ error) {
	next, tasks, err := taskstore.Counter(ctx, s)
	if err != nil {
		return nil, err
	}
	var found *taskindex.Result
	if tasks.NumChildren > fewTasks {
		x := search{master: c.master, filter: taskindex.Query{HasRun: true}}
		if found, err = x.askIndex(ctx, s, next, tasks); err != nil {
			return nil, err
		}
	}
	if found == nil {
		names, err := listChildren(ctx, s, task.TasksPath)
		for _, name := range names {
			ids = append(ids, task.ID(name))
		}
		return ids, err
	}
	for _, n := range slices.Concat(numbersOf(found.Live), numbersBetween(found.Next, next)) {
		ids = append(ids, n.TaskID())
	}
	return ids, nil
}
