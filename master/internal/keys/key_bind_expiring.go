package keys

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// maxBindTries limits how long busy direct clients can delay the history.
const maxBindTries = 50

// BindExpiring records the IDs of finished tasks in the znodes of their expiring keys. Call it before [RetireEach].
//
// A direct client reuses an expired key by deleting and creating its znode, which then has version 0 again. A write at
// version 0 could therefore overwrite or delete the record of the new task. Such a client also increments the version of
// /tasks, so BindExpiring checks that version. The transaction that retires a block takes too long to pass that check.
//
// After too many conflicts, BindExpiring returns nil and leaves the znodes to RetireEach.
func BindExpiring(ctx context.Context, s *coordinator.Session, term *coordinator.Term, tasks []Task) error {
	paths := make([]string, len(tasks))
	for i, t := range tasks {
		paths[i] = task.KeyPath(t.Key)
	}
	var binds []pendingBind
	for i, got := range s.GetEach(ctx, paths) {
		node, t := keyNode{paths[i], got}, tasks[i]
		if got.Err != nil || got.Stat.Version > 0 || !node.standsFor(task.ParseKey(got.Bytes), t.ID, t.Stat.Czxid) {
			continue
		}
		ops, err := node.bind(ctx, s, t, true)
		if err != nil {
			return err
		}
		binds = append(binds, pendingBind{node, ops})
	}
	for try := 0; len(binds) > 0 && try < maxBindTries; try++ {
		err := writeIfUnchanged(ctx, s, term, binds)
		if _, isRefused := errors.AsType[*coordinator.MultiError](err); !isRefused {
			return err
		}
		if !coordinator.IsOutdated(err) {
			break
		}
	}
	return nil
}

// A pendingBind holds the operations for a znode as it was read.
type pendingBind struct {
	node keyNode
	ops  []coordinator.Op
}

// writeIfUnchanged writes to the znodes that have not changed since they were read.
func writeIfUnchanged(ctx context.Context, s *coordinator.Session, term *coordinator.Term, binds []pendingBind) error {
	reads := []coordinator.Read{coordinator.ReadExists(task.TasksPath)}
	for _, b := range binds {
		reads = append(reads, coordinator.ReadExists(b.node.path))
	}
	got := s.ReadEach(ctx, reads)
	if got[0].Err != nil {
		return got[0].Err
	}
	ops := []coordinator.Op{coordinator.CheckOp(task.TasksPath, got[0].Stat.Version)}
	for i, b := range binds {
		if now := got[1+i]; now.Err == nil && now.Stat.Mzxid == b.node.Stat.Mzxid {
			ops = append(ops, b.ops...)
		}
	}
	return term.Write(ctx, ops...)
}
