package taskstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	readBatch = 256 // the number of tasks in memory
	maxReads  = 50  // how often the totals are read if the master changes them concurrently
)

var errTotalsChanged = errors.New("the totals keep changing while they are read: try again")

// ReadUsage returns the daily totals of all finished attempts, from the first day up to but excluding the end.
func ReadUsage(ctx context.Context, s *coordinator.Session, first, end time.Time) ([]records.UsageRow, error) {
	var days []string
	for t := first; t.Before(end); t = t.AddDate(0, 0, 1) {
		days = append(days, records.UsageDay(t))
	}
	live, err := readLive(ctx, s)
	if err != nil {
		return nil, err
	}
	for range maxReads {
		rows, uncounted, err := readStored(ctx, s, days)
		if errors.Is(err, errTotalsChanged) {
			continue
		}
		for _, id := range uncounted {
			rows = append(rows, live[task.ID(id)]...)
		}
		return slices.DeleteFunc(records.SumUsage(rows), func(r records.UsageRow) bool { return !slices.Contains(days, r.Day) }), err
	}
	return nil, errTotalsChanged
}

// readStored returns the stored totals, and the tasks that were in /tasks at the same moment.
func readStored(ctx context.Context, s *coordinator.Session, days []string) (rows []records.UsageRow, tasks []string, err error) {
	got := s.ReadEach(ctx, []coordinator.Read{
		coordinator.ReadData(records.UsagePath), coordinator.ReadChildren(task.TasksPath), coordinator.ReadData(records.UsagePath),
	})
	recent, listing, after := got[0], got[1], got[2]
	if err := cmp.Or(ignoreMissing(recent.Err), ignoreMissing(listing.Err), ignoreMissing(after.Err)); err != nil {
		return nil, nil, err
	}
	if after.Stat.Mzxid != recent.Stat.Mzxid {
		return nil, nil, errTotalsChanged
	}
	rows = records.ParseUsage(recent.Bytes)
	for _, day := range days {
		data, stat, err := s.Get(ctx, dayPath(day))
		if ignoreMissing(err) != nil {
			return nil, nil, err
		}
		if stat.Mzxid > recent.Stat.Mzxid {
			return nil, nil, errTotalsChanged
		}
		rows = append(rows, records.ParseUsage(data)...)
	}
	return rows, listing.Names, nil
}

// readLive returns the usage of the tasks in /tasks.
func readLive(ctx context.Context, s *coordinator.Session) (map[task.ID][]records.UsageRow, error) {
	names, _, err := s.Children(ctx, task.TasksPath)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	live := make(map[task.ID][]records.UsageRow)
	for batch := range slices.Chunk(names, readBatch) {
		ids := make([]task.ID, len(batch))
		for i, name := range batch {
			ids[i] = task.ID(name)
		}
		tasks, err := LoadEach(ctx, s, ids, Parts{Attempts: AllAttempts})
		if err != nil {
			return nil, err
		}
		for _, t := range tasks {
			for _, a := range t.Attempts {
				live[t.ID] = append(live[t.ID], UsageOfAttempt(&t.Spec, a.Number, &a.Attempt)...)
			}
			if t.Counts != nil {
				data, _, err := s.Get(ctx, array.CountsPath(t.ID))
				if ignoreMissing(err) != nil {
					return nil, err
				}
				live[t.ID] = UsageOfArray(&t.Spec, data)
			}
		}
	}
	return live, nil
}
