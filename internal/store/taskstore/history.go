package taskstore

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// BlocksInFlight is the number of history blocks that are read and decompressed concurrently.
const BlocksInFlight = 4

// History reads one block of the history. A missing block is empty.
func History(ctx context.Context, s *coordinator.Session, n task.Seq) (*task.History, error) {
	data, _, err := s.Get(ctx, task.HistoryBlockPath(n))
	return task.ParseHistory(n, data), ignoreMissing(err)
}

// BlocksPerBatch is the number of blocks that a search of the whole history reads together. Every kept failure can have
// a small block of its own, so one request per block would be too slow.
const BlocksPerBatch = 32

// BlockPaths returns the paths of history blocks.
func BlockPaths(blocks []task.Seq) []string {
	paths := make([]string, len(blocks))
	for i, n := range blocks {
		paths[i] = task.HistoryBlockPath(n)
	}
	return paths
}

// SearchHistory returns the records that a function selects from each of the blocks, in the order of the blocks.
// It calls that function concurrently.
func SearchHistory(
	ctx context.Context, s *coordinator.Session, blocks []task.Seq, selectFrom func(*task.History) []task.Finished,
) (found []task.Finished, _ error) {
	for some := range slices.Chunk(blocks, BlocksPerBatch) {
		selected := make([][]task.Finished, len(some))
		var g errgroup.Group
		g.SetLimit(BlocksInFlight)
		for i, got := range s.GetEach(ctx, BlockPaths(some)) {
			g.Go(func() error {
				selected[i] = selectFrom(task.ParseHistory(some[i], got.Bytes))
				return ignoreMissing(got.Err)
			})
		}
		if err := g.Wait(); err != nil {
			return nil, err
		}
		found = append(found, slices.Concat(selected...)...)
	}
	return found, nil
}

// FromHistory converts a history record to a snapshot. The snapshot has a large spec only after [RestoreSpecs].
func FromHistory(f task.Finished) Snapshot {
	spec, whole := f.Known()
	t := Snapshot{
		ID: f.ID, Place: Archived, Spec: spec, SpecGone: !whole, Submitted: f.Submitted,
		Status: f.Status, Ended: f.Ended, EndZxid: f.Zxid, LastNumber: f.Attempts, Manifest: f.Last.Steps, Earlier: f.Earlier,
		UnreadMessages: f.UnreadMessages,
	}
	if f.Attempts > 0 {
		t.Attempts = []Attempt{{Number: f.Attempts, Attempt: f.Last}}
	}
	if len(f.Last.Elements) > 0 {
		t.Counts = new(array.ParseCounts(f.Last.Elements))
	}
	return t
}

// fillArchived replaces the snapshots of the tasks that are not in /tasks, but in the history or in a key record.
func fillArchived(ctx context.Context, s *coordinator.Session, all []Snapshot, parts Parts) error {
	missing := make(map[task.Seq][]*Snapshot) // by history block
	for i := range all {
		if seq, ok := all[i].ID.Seq(); ok && all[i].Place == Gone {
			missing[task.HistoryOf(seq)] = append(missing[task.HistoryOf(seq)], &all[i])
		}
	}
	g, reading := errgroup.WithContext(ctx)
	g.SetLimit(BlocksInFlight)
	for n, tasks := range missing {
		g.Go(func() error {
			block, err := History(reading, s, n)
			if err != nil {
				return err
			}
			var records []task.Finished
			var found []*Snapshot
			for _, t := range tasks {
				seq, _ := t.ID.Seq()
				if f, ok := block.Find(seq); ok {
					records, found = append(records, f), append(found, t)
				}
			}
			restored, err := Restore(reading, s, records, parts)
			for i := range restored {
				*found[i] = restored[i]
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return fillKeyRecords(ctx, s, all)
}

// LoadArchived returns the snapshot of a task that is known not to be in /tasks. The task may be [Gone].
func LoadArchived(ctx context.Context, s *coordinator.Session, id task.ID) (Snapshot, error) {
	one := []Snapshot{{ID: id}}
	err := fillArchived(ctx, s, one, Parts{Attempts: 1})
	return one[0], err
}
