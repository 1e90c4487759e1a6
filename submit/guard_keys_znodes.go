package submit

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
)

// This file writes the znodes of idempotency keys. There are two protocols; see docs/internals/znodes.md.
//
// The keys of a token's user are independent: a transaction writes nothing that submits of other keys check. It
// creates the znode of an unused key. It overwrites the znode of an expired key at the version that it has read, because a
// znode that is deleted and created again could have that version a second time.
//
// Other keys are serialized: each transaction increments the version of /tasks, and so invalidates all concurrent
// lookups. Direct clients need that, because they share their keys with programs that create no key znodes.

// chooseKeyProtocol decides whether the keys of the next try are independent.
func (sub *submission) chooseKeyProtocol(ctx context.Context) {
	b := sub.b
	isMaster := caller.From(ctx).Verified // Only masters may overwrite a key's znode.
	b.isIndependent = b.keyed && isMaster && b.hasOnlyScopedKeys()
}

func (b *batch) hasOnlyScopedKeys() bool {
	for i, key := range b.keys {
		if b.isCallerKey[i] && caller.UnscopedKey(key) == key {
			return false
		}
	}
	return true
}

// isSerialized reports whether the batch's transaction increments the version of /tasks.
func (b *batch) isSerialized() bool {
	for _, node := range b.nodes {
		if node.isStale || node.version == 0 { // A serialized submit may replace a znode with another one of version 0.
			return true
		}
	}
	return b.keyed && !b.isIndependent
}

// overwrites reports whether the batch sets a key's existing znode, instead of deleting it and creating it again.
func (b *batch) overwrites(node keyNode) bool { return b.isIndependent && !node.isStale }

// appendOps creates or replaces the znodes of the caller's keys.
func (keyGuard) appendOps(ops []coordinator.Op, b *batch, at snapshot) []coordinator.Op {
	for i, key := range b.keys {
		if !b.isCallerKey[i] || !task.HasKeyNode(key) {
			continue
		}
		path, data := task.KeyPath(key), b.keyRecord(i, at).Encode()
		switch node, exists := b.nodes[key]; {
		case exists && b.overwrites(node):
			if node.task.isLive { // Removing the holder deletes the znode, whose successor could reach the same version.
				ops = append(ops, coordinator.CheckOp(task.Path(node.task.id), coordinator.AnyVersion))
			}
			ops = append(ops, coordinator.SetOp(path, data, node.version))
		case exists:
			ops = append(ops, coordinator.DeleteOp(path, node.version), coordinator.CreateOp(path, data, coordinator.Persistent))
		case b.isIndependent && b.keysExpire: // The znode starts at version 1; see isSerialized.
			ops = append(ops, coordinator.CreateOp(path, nil, coordinator.Persistent), coordinator.SetOp(path, data, 0))
		default:
			ops = append(ops, coordinator.CreateOp(path, data, coordinator.Persistent))
		}
	}
	return ops
}

// keyRecord returns the record for the key of task i, which is about to be created at the given snapshot.
func (b *batch) keyRecord(i int, at snapshot) (k task.Key) {
	key := b.keys[i]
	if !b.isIndependent || !caller.IsCallKey(key) || b.keysExpire {
		k = task.NewKey(key, b.specs[i])
		if forms := b.forms[key]; len(forms) > 0 {
			k.Spec = task.DigestSpec(forms[0])
		}
	}
	k.From, k.By = at.next+task.Seq(i), b.submitID
	if previous, ok := b.nodes[key].task.id.Seq(); ok { // The previous holder can be newer than the snapshot.
		k.From = newer(k.From.Near(previous), previous+1)
	}
	return k
}

// recordHolders writes the IDs of new tasks to the znodes that their transaction has overwritten. Older masters expect a
// znode without an ID to be as old as its task, so they need the ID after a rollback. Current masters do not, so an
// error is ignored.
func (b *batch) recordHolders(ctx context.Context, s *coordinator.Session, at snapshot, ids []task.ID) {
	var ops []coordinator.Op
	for key, node := range b.nodes {
		if !b.overwrites(node) {
			continue
		}
		i := slices.Index(b.keys, key)
		k := b.keyRecord(i, at)
		k.Task = ids[i]
		ops = append(ops, coordinator.CheckOp(task.Path(k.Task), coordinator.AnyVersion),
			coordinator.SetOp(task.KeyPath(key), k.Encode(), node.version+1))
	}
	if len(ops) > 0 {
		_, _ = s.Commit(ctx, ops...)
	}
}
