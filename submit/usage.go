package submit

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// Usage returns the daily totals of all finished attempts, from the first day up to but excluding the end.
func (c *Client) Usage(ctx context.Context, first, end time.Time) ([]records.UsageRow, error) {
	return fetch(ctx, c, "read the usage", func(s *coordinator.Session) ([]records.UsageRow, error) {
		ids, err := c.master.findStarted(ctx, s)
		if err == nil { // The totals must include the tasks that the master has already archived.
			err = s.Sync(ctx, records.UsagePath)
		}
		if err != nil {
			return nil, err
		}
		return taskstore.ReadUsage(ctx, s, ids, first, end)
	})
}

// findStarted returns the tasks in /tasks that may have run. It returns all tasks if they are few, or if the active
// master does not respond.
func (m *masterClient) findStarted(ctx context.Context, s *coordinator.Session) ([]task.ID, error) {
	const few = 200
	next, stat, err := taskstore.Counter(ctx, s)
	if err != nil {
		return nil, err
	}
	var known task.Named
	isAnswered := stat.NumChildren > few && m.shortcut(ctx, s, fmt.Sprint("/started?below=", uint32(next)), &known) && known.Tree == stat.Czxid
	var ids []task.ID
	if isAnswered && next-known.Next <= few {
		ids = idsFrom(known.Next, int(next-known.Next))
	} else if ids, err = listTaskIDs(ctx, s); err != nil || !isAnswered {
		return ids, err
	}
	ids = slices.DeleteFunc(ids, func(id task.ID) bool { return task.CompareIDs(id, known.Next.TaskID()) < 0 })
	for _, n := range known.Tasks {
		ids = append(ids, n.TaskID())
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

func listTaskIDs(ctx context.Context, s *coordinator.Session) ([]task.ID, error) {
	names, err := listChildren(ctx, s, task.TasksPath)
	ids := make([]task.ID, len(names))
	for i, name := range names {
		ids[i] = task.ID(name)
	}
	return ids, err
}
