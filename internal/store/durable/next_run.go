package durable

import (
	"cmp"
	"context"
	"path"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// keptReceipts is how many of the newest messages keep their idempotency keys in the next run.
const keptReceipts = journal.MaxMessages / 10

// StartNextRun empties the journal of a function that has asked to continue, and leaves only the next run's payload
// and the published state. It does nothing otherwise. No attempt replays the journal in the meantime, because
// [Writer.Open] suspends it.
func StartNextRun(ctx context.Context, s *coordinator.Session, term *coordinator.Term, id task.ID) error {
	return retryConflicts(func() error {
		err := tryNextRun(ctx, s, term, id)
		if coordinator.IsOutdated(err) {
			return errConflict
		}
		return err
	})
}

func tryNextRun(ctx context.Context, s *coordinator.Session, term *coordinator.Term, id task.ID) error {
	dir, request := journal.Path(id), journal.EntryPath(id, journal.NextRun)
	got := s.ReadEach(ctx, []coordinator.Read{coordinator.ReadData(dir), coordinator.ReadData(request), coordinator.ReadChildren(dir)})
	h, version := parseHead(got[0]), got[0].Stat.Version
	if err := readError(got...); err != nil || !h.Continuing {
		return err
	}
	input, err := parseRecord(got[1])
	if err != nil {
		return err
	}
	garbage, err := oldReceipts(ctx, s, id)
	if err != nil {
		return err
	}
	entries := slices.DeleteFunc(got[2].Names, func(name string) bool { return name == path.Base(request) || name == stateName })
	for some := range slices.Chunk(append(garbage, childPaths(dir, entries)...), deleteBatch) {
		ops := []coordinator.Op{coordinator.CheckOp(dir, version)} // A concurrent call may have started the next run.
		for _, old := range some {
			ops = append(ops, coordinator.DeleteOp(old, coordinator.AnyVersion))
		}
		if err := term.Write(ctx, ops...); err != nil {
			return err
		}
	}
	input.Key, input.Done, input.At = journal.Input, true, time.Time{}
	data := encode(input)
	next := head{Root: h.Root, Holder: h.Holder, Entries: 1, Bytes: len(data), StateBytes: h.StateBytes}
	next.Origin, next.Declared = journal.IdempotencyKey(h.Origin, journal.NextRun), true
	return term.Write(ctx,
		coordinator.SetOp(dir, encode(next), version),
		coordinator.DeleteOp(request, coordinator.AnyVersion),
		coordinator.CreateOp(journal.EntryPath(id, journal.Input), data, coordinator.Persistent))
}

// oldReceipts returns the paths of the receipts that a new run does not keep. It reads them only if there are twice as
// many as it keeps.
func oldReceipts(ctx context.Context, s *coordinator.Session, id task.ID) ([]string, error) {
	dir := journal.SentPath + "/" + string(id)
	names, _, err := s.Children(ctx, dir)
	if err != nil || len(names) < 2*keptReceipts {
		return nil, readError(coordinator.Got{Err: err})
	}
	paths := childPaths(dir, names)
	all := s.GetEach(ctx, paths)
	created := make(map[string]int64, len(paths))
	for i, got := range all {
		created[paths[i]] = got.Stat.Czxid
	}
	slices.SortFunc(paths, func(a, b string) int { return cmp.Compare(created[a], created[b]) })
	return paths[:len(paths)-keptReceipts], readError(all...)
}
