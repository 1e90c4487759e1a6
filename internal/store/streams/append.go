// Package streams stores the streams of tasks. Native workers append directly, and masters append for remote workers.
//
// A stream is the znode Root/T, whose data is a [stream.Head]. Its children are the older blocks, named by their
// offsets. A block never changes, and anyone may delete it, because a reader reports a missing block as a gap.
package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// Root is the directory of all streams. Its data is the highest ID of a task whose whole stream was deleted.
const Root = journal.RootPath + "/streams"

func headPath(id task.ID) string { return Root + "/" + string(id) }

func blockPath(id task.ID, offset int64) string {
	return headPath(id) + "/" + strconv.FormatInt(offset, 10)
}

// blockOffsets returns the offsets in the names of a head's children, in ascending order.
func blockOffsets(names []string) (offsets []int64) {
	for _, name := range names {
		if offset, err := strconv.ParseInt(name, 10, 64); err == nil {
			offsets = append(offsets, offset)
		}
	}
	slices.Sort(offsets)
	return offsets
}

// A Write holds the new items of one attempt.
type Write struct {
	Task       task.ID
	Assignment string // the path of the attempt's assignment; without that znode or its cancel marker, the items are dropped
	stream.Part
}

// An update holds the writes of a request to one stream.
type update struct {
	id     task.ID
	writes []Write

	ops      []coordinator.Op // empty if nothing remains to be written
	from, to int64            // the stream's end before and after ops
	err      error            // of the last transaction
}

const maxConflicts = 50

// Append adds the items of a worker's request to their streams. It returns [stream.ErrFull] if the servers have no room.
// A repeated request has no effect, and succeeds.
func Append(ctx context.Context, s *coordinator.Session, r stream.Request, writes []Write) error {
	var updates []*update
	byTask := make(map[task.ID]*update, len(writes))
	usage := memoryUsageFor(ctx, s, writes)
	for _, w := range writes {
		w.IsRefused = usage.DropsStreams()
		if byTask[w.Task] == nil {
			byTask[w.Task] = &update{id: w.Task}
			updates = append(updates, byTask[w.Task])
		}
		byTask[w.Task].writes = append(byTask[w.Task].writes, w)
	}
	var refusal error
	for range maxConflicts {
		if err := prepare(ctx, s, r, updates); err != nil {
			return err
		}
		updates = slices.DeleteFunc(updates, func(u *update) bool { return len(u.ops) == 0 })
		if len(updates) > 0 && usage.DropsStreams() {
			refusal = fmt.Errorf("%w: %s are in use; emit less, %s", stream.ErrFull, usage, limits.MemoryRemedy)
		}
		commit(ctx, s, updates)
		trim(ctx, s, updates)
		if updates = slices.DeleteFunc(updates, func(u *update) bool { return u.err == nil }); len(updates) == 0 {
			return refusal
		}
		for _, u := range updates {
			if err := u.resolveConflict(ctx, s); err != nil {
				return err
			}
		}
	}
	return fmt.Errorf("%w: concurrent writes to the stream of %s", coordinator.ErrTryLater, updates[0].id)
}

// checkedBytes is the size from which a request costs a read of the memory budget. The sweeper keeps up with smaller
// requests.
const checkedBytes = 16 << 10

// memoryUsageFor returns the usage of the memory budget, or zero for a small request.
func memoryUsageFor(ctx context.Context, s *coordinator.Session, writes []Write) limits.MemoryUsage {
	size := 0
	for _, w := range writes {
		for i := range w.Items {
			size += len(w.Items[i].Value)
		}
	}
	if size < checkedBytes {
		return limits.MemoryUsage{}
	}
	data, _, _ := s.Get(ctx, limits.BacklogPath) // The record is usually missing, and the write reports an outage.
	return limits.ParseBacklog(data).Memory()
}

// prepare reads the heads, and sets the operations of each update.
func prepare(ctx context.Context, s *coordinator.Session, r stream.Request, updates []*update) error {
	paths := make([]string, len(updates))
	for i, u := range updates {
		paths[i] = headPath(u.id)
	}
	for i, got := range s.GetEach(ctx, paths) {
		if err := readError(got); err != nil {
			return err
		}
		updates[i].prepare(r, got)
	}
	return nil
}

func (u *update) prepare(r stream.Request, stored coordinator.Got) {
	head := stream.ParseHead(stored.Bytes)
	if u.ops = nil; head.Has(r) || len(u.writes) == 0 {
		return
	}
	parts := make([]stream.Part, len(u.writes))
	for i, w := range u.writes {
		parts[i], u.ops = w.Part, append(u.ops, coordinator.CheckOp(w.Assignment, coordinator.AnyVersion))
	}
	u.from = head.End()
	sealed := head.Append(r, parts)
	if u.to = head.End(); stored.Err != nil {
		u.ops = append(u.ops, coordinator.CreateOp(headPath(u.id), head.Encode(), coordinator.Persistent))
	} else {
		u.ops = append(u.ops, coordinator.SetOp(headPath(u.id), head.Encode(), stored.Stat.Version))
	}
	for _, b := range sealed {
		u.ops = append(u.ops, coordinator.CreateOp(blockPath(u.id, b.Offset), b.Lines, coordinator.Persistent))
	}
}

// commit writes the updates in as few transactions as possible, and sets their errors.
func commit(ctx context.Context, s *coordinator.Session, updates []*update) {
	var transactions sync.WaitGroup
	for len(updates) > 0 {
		n := fitting(updates)
		some := updates[:n]
		transactions.Go(func() { commitTogether(ctx, s, some) })
		updates = updates[n:]
	}
	transactions.Wait()
}

// fitting returns how many of the first updates fit into one transaction, but at least 1.
func fitting(updates []*update) int {
	ops, size := 0, 0
	for i, u := range updates {
		for _, op := range u.ops {
			ops, size = ops+1, size+op.Size()
		}
		if i > 0 && (ops > coordinator.MaxMultiOps || size > coordinator.MaxMultiBytes) {
			return i
		}
	}
	return len(updates)
}

// commitTogether tries one transaction. If that fails, it sends the updates separately but concurrently.
func commitTogether(ctx context.Context, s *coordinator.Session, updates []*update) {
	var ops []coordinator.Op
	for _, u := range updates {
		ops = append(ops, u.ops...)
	}
	_, err := s.Commit(ctx, ops...)
	_, isConflict := errors.AsType[*coordinator.MultiError](err)
	var separate sync.WaitGroup
	for _, u := range updates {
		if u.err = err; isConflict && len(updates) > 1 {
			separate.Go(func() { _, u.err = s.Commit(ctx, u.ops...) })
		}
	}
	separate.Wait()
}

// resolveConflict prepares another try of an update that has failed, or returns its error.
func (u *update) resolveConflict(ctx context.Context, s *coordinator.Session) error {
	failed, ok := errors.AsType[*coordinator.MultiError](u.err)
	switch {
	case !ok:
		return u.err
	case errors.Is(u.err, coordinator.ErrBadVersion), errors.Is(u.err, coordinator.ErrNodeExists):
		return nil
	case !errors.Is(u.err, coordinator.ErrNoNode):
		return u.err
	case failed.Index >= len(u.writes):
		return createRoot(ctx, s)
	}
	w := &u.writes[failed.Index]
	if _, isMarker := task.CutCancel(w.Assignment); isMarker {
		u.writes = slices.Delete(u.writes, failed.Index, failed.Index+1)
	} else {
		w.Assignment += task.CancelSuffix
	}
	return nil
}

func createRoot(ctx context.Context, s *coordinator.Session) error {
	for _, dir := range []string{task.GroupsPath, journal.RootPath, Root} {
		_, exists, err := s.Exists(ctx, dir) // Only masters may even try to create the first.
		if err == nil && !exists {
			_, err = s.Create(ctx, dir, nil, coordinator.Persistent)
		}
		if err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
			return err
		}
	}
	return nil
}

// trimStep is how much a stream grows between two trims, each of which lists its blocks.
const trimStep = 64 << 10

// trimmedBefore returns an offset in a stream with the given end. [trim] deletes the blocks that begin before it.
func trimmedBefore(end int64) int64 { return end - (stream.MaxTask - trimStep) }

// trim deletes the oldest blocks of the streams that have outgrown [stream.MaxTask]. It ignores errors, because the
// items are stored, and the next trim deletes the same blocks.
func trim(ctx context.Context, s *coordinator.Session, updates []*update) {
	var trims sync.WaitGroup
	for _, u := range updates {
		keepFrom := trimmedBefore(u.to)
		if u.err != nil || keepFrom <= 0 || u.from/trimStep == u.to/trimStep {
			continue
		}
		trims.Go(func() {
			names, _, _ := s.Children(ctx, headPath(u.id))
			var paths []string
			for _, offset := range blockOffsets(names) {
				if offset < keepFrom {
					paths = append(paths, blockPath(u.id, offset))
				}
			}
			_ = deleteBlocks(paths, func(ops ...coordinator.Op) error {
				_, err := s.Commit(ctx, ops...)
				return err
			})
		})
	}
	trims.Wait()
}

const deleteBatch = 400

// deleteBlocks deletes znodes that a writer or the sweeper may be deleting too.
func deleteBlocks(paths []string, write func(...coordinator.Op) error) error {
	for some := range slices.Chunk(paths, deleteBatch) {
		ops := make([]coordinator.Op, len(some))
		for i, path := range some {
			ops[i] = coordinator.DeleteOp(path, coordinator.AnyVersion)
		}
		for len(ops) > 0 {
			err := write(ops...)
			if err == nil {
				break
			}
			failed, ok := errors.AsType[*coordinator.MultiError](err)
			at := slices.IndexFunc(ops, func(op coordinator.Op) bool { return ok && op.Path() == failed.Op.Path() })
			if at < 0 || !errors.Is(err, coordinator.ErrNoNode) {
				return err
			}
			ops = slices.Delete(ops, at, at+1)
		}
	}
	return nil
}

// readError returns the first error, except for missing znodes.
func readError(all ...coordinator.Got) error {
	for i := range all {
		if err := all[i].Err; err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
	}
	return nil
}
