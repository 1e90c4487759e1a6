package taskstore

import (
	"context"
	"errors"
	"maps"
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

	// namesPerRead is about the number of listed names that cost as much as one request.
	namesPerRead = 20
)

var errTotalsChanged = errors.New("the totals keep changing while they are read: try again")

// ReadUsage returns the daily totals of all finished attempts, from the first day up to but excluding the end.
// The ids parameter must include every task in /tasks that has run.
func ReadUsage(ctx context.Context, s *coordinator.Session, ids []task.ID, first, end time.Time) ([]records.UsageRow, error) {
	var days []string
	for t := first; t.Before(end); t = t.AddDate(0, 0, 1) {
		days = append(days, records.UsageDay(t))
	}
	live, err := readLive(ctx, s, slices.Compact(slices.Sorted(slices.Values(ids))))
	if err != nil {
		return nil, err
	}
	charged := slices.Sorted(maps.Keys(live))
	for range maxReads {
		rows, uncounted, err := readStored(ctx, s, days, charged)
		if errors.Is(err, errTotalsChanged) {
			continue
		}
		for _, id := range uncounted {
			rows = append(rows, live[id]...)
		}
		return slices.DeleteFunc(records.SumUsage(rows), func(r records.UsageRow) bool { return !slices.Contains(days, r.Day) }), err
	}
	return nil, errTotalsChanged
}

// readStored returns the stored totals, and those of the sorted tasks that were in /tasks at the same moment.
func readStored(ctx context.Context, s *coordinator.Session, days []string, ids []task.ID) (rows []records.UsageRow, tasks []task.ID, err error) {
	_, root, err := Counter(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	reads := []coordinator.Read{coordinator.ReadData(records.UsagePath), coordinator.ReadChildren(task.TasksPath)}
	isListed := root.NumChildren <= namesPerRead*len(ids)
	if !isListed {
		reads = reads[:1]
		for _, id := range ids {
			reads = append(reads, coordinator.ReadExists(task.Path(id)))
		}
	}
	got := s.ReadEach(ctx, append(reads, reads[0]))
	for _, g := range got {
		if err := ignoreMissing(g.Err); err != nil {
			return nil, nil, err
		}
	}
	recent, present, after := got[0], got[1:len(got)-1], got[len(got)-1]
	if after.Stat.Mzxid != recent.Stat.Mzxid {
		return nil, nil, errTotalsChanged
	}
	for i, g := range present {
		if !isListed && g.Err == nil {
			tasks = append(tasks, ids[i])
		}
		for _, name := range g.Names {
			if _, ok := slices.BinarySearch(ids, task.ID(name)); ok {
				tasks = append(tasks, task.ID(name))
			}
		}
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
	return rows, tasks, nil
}

// readLive returns the usage of the given tasks, for those that have run.
func readLive(ctx context.Context, s *coordinator.Session, all []task.ID) (map[task.ID][]records.UsageRow, error) {
	live := make(map[task.ID][]records.UsageRow)
	for ids := range slices.Chunk(all, readBatch) {
		tasks, err := LoadEach(ctx, s, readFirstSuccesses(ctx, s, ids, live), Parts{Attempts: AllAttempts})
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

// readFirstSuccesses adds the usage of the tasks whose only attempt has succeeded, and returns the other tasks that
// may have usage. It takes half of the requests of a snapshot, and most retained tasks are of this kind.
func readFirstSuccesses(ctx context.Context, s *coordinator.Session, ids []task.ID, live map[task.ID][]records.UsageRow) (others []task.ID) {
	const attemptAndStatus = 2
	var finished []AttemptID
	specs := make(map[task.ID][]byte)
	for i, got := range Specs(ctx, s, ids...) {
		switch {
		case errors.Is(got.Err, coordinator.ErrNoNode): // The stored totals include the task.
		case got.Err == nil && got.Stat.NumChildren == 0:
		case got.Err == nil && got.Stat.NumChildren == attemptAndStatus:
			finished, specs[ids[i]] = append(finished, AttemptID{ids[i], 1}), got.Bytes
		default:
			others = append(others, ids[i])
		}
	}
	read := func(id AttemptID) coordinator.Read { return coordinator.ReadData(task.AttemptPath(id.Task, id.Number)) }
	for i, got := range readEach(ctx, s, finished, read) {
		id, attempt := finished[i].Task, task.ParseAttempt(got.Bytes)
		spec, err := task.ParseSpec(specs[id])
		if got.Err == nil && err == nil && attempt.Outcome == task.OutcomeDone && spec.Array == nil {
			live[id] = UsageOfAttempt(&spec, 1, &attempt)
		} else {
			others = append(others, id)
		}
	}
	return others
}
