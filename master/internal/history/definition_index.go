package history

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// A definitionIndex tracks the stored parts of definitions, and the blocks that refer to them. It is derived from the
// znodes at the start of a term, so no reference count is stored.
//
// A part is created before the first record that refers to it, and deleted after the last. A master that dies in
// between leaves an unused part, which the next master deletes. The same holds for a block that mw 1.2 has deleted.
type definitionIndex struct {
	exists  bool                                    // [records.DefinitionsPath] exists
	sizes   map[records.DefinitionDigest]int        // of the stored parts, including the server's overhead
	byBlock map[task.Seq][]records.DefinitionDigest // without duplicates
	users   map[records.DefinitionDigest]int        // the number of blocks that refer to a part
	unused  map[records.DefinitionDigest]bool       // the stored parts without users
	bytes   int                                     // the size of the parts that have users
}

func newDefinitionIndex() *definitionIndex {
	return &definitionIndex{
		sizes: make(map[records.DefinitionDigest]int), byBlock: make(map[task.Seq][]records.DefinitionDigest),
		users: make(map[records.DefinitionDigest]int), unused: make(map[records.DefinitionDigest]bool),
	}
}

// addStored records that a part's znode exists.
func (x *definitionIndex) addStored(d records.DefinitionDigest, dataBytes int) {
	x.sizes[d] = dataBytes + znodeBytes
	if x.users[d] > 0 {
		x.bytes += x.sizes[d]
	} else {
		x.unused[d] = true
	}
}

// setBlock records the parts that block n refers to, after the block has been written or deleted.
func (x *definitionIndex) setBlock(n task.Seq, parts []records.DefinitionDigest) {
	for _, d := range parts {
		x.users[d]++
		if x.users[d] == 1 {
			x.bytes += x.sizes[d]
			delete(x.unused, d)
		}
	}
	for _, d := range x.byBlock[n] {
		x.users[d]--
		if x.users[d] > 0 {
			continue
		}
		delete(x.users, d)
		if size, isStored := x.sizes[d]; isStored {
			x.bytes -= size
			x.unused[d] = true
		}
	}
	if len(parts) == 0 {
		delete(x.byBlock, n)
	} else {
		x.byBlock[n] = parts
	}
}

// blockBytes returns the size of the parts that only block n refers to.
func (x *definitionIndex) blockBytes(n task.Seq) (bytes int) {
	for _, d := range x.byBlock[n] {
		if x.users[d] == 1 {
			bytes += x.sizes[d]
		}
	}
	return bytes
}

// loadDefinitions builds the index. It reads the blocks only if parts exist.
func (h *History) loadDefinitions(ctx context.Context) error {
	x := newDefinitionIndex()
	names, _, err := h.s.Children(ctx, records.DefinitionsPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) && !errors.Is(err, coordinator.ErrNoAuth) {
		return err
	}
	x.exists = !errors.Is(err, coordinator.ErrNoNode)
	names = slices.DeleteFunc(names, func(name string) bool { return !records.DefinitionDigest(name).IsValid() })
	for some := range slices.Chunk(names, retireOps) {
		reads := make([]coordinator.Read, len(some))
		for i, name := range some {
			reads[i] = coordinator.ReadExists(records.DefinitionDigest(name).Path())
		}
		for i, got := range h.s.ReadEach(ctx, reads) {
			switch {
			case got.Err == nil, errors.Is(got.Err, coordinator.ErrNoAuth):
				x.addStored(records.DefinitionDigest(some[i]), got.Stat.DataLength)
			case !errors.Is(got.Err, coordinator.ErrNoNode):
				return got.Err
			}
		}
	}
	if len(names) > 0 {
		err := h.eachBlock(ctx, h.blocks, func(b storedBlock) error {
			x.setBlock(b.n, b.tasks.Definitions())
			return nil
		})
		if err != nil {
			return err
		}
	}
	h.definitions = x
	return nil
}

// storeParts creates the znodes of the parts that are not stored yet. If ZooKeeper can never accept a part, storeParts
// logs that and continues, because the task must leave /tasks nevertheless.
func (h *History) storeParts(ctx context.Context, parts records.DefinitionParts) error {
	x := h.definitions
	var ops []coordinator.Op
	pending, size := make(map[records.DefinitionDigest]int), 0
	flush := func() error {
		if !x.exists {
			ops = slices.Insert(ops, 0, coordinator.CreateOp(records.DefinitionsPath, nil, coordinator.Persistent))
		}
		err := h.term.Write(ctx, ops...)
		if err == nil {
			x.exists = true
			for d, dataBytes := range pending {
				x.addStored(d, dataBytes)
			}
		}
		ops, size = nil, 0
		clear(pending)
		if errors.Is(err, coordinator.ErrNoAuth) || errors.Is(err, coordinator.ErrTooLarge) {
			h.log.Warn().Str("path", records.DefinitionsPath).Err(err).Msg("cannot keep the definitions of finished tasks")
			return nil
		}
		return err
	}
	for d, content := range parts {
		if _, isStored := x.sizes[d]; isStored {
			continue
		}
		data := records.PackDefinition(content)
		op := coordinator.CreateOp(d.Path(), data, coordinator.Persistent)
		if len(ops) == retireOps || len(ops) > 0 && size+op.Size() > partBatchBytes {
			if err := flush(); err != nil {
				return err
			}
		}
		ops, pending[d], size = append(ops, op), len(data), size+op.Size()
	}
	if len(ops) == 0 {
		return nil
	}
	return flush()
}

// partBatchBytes is the size up to which parts share a transaction.
const partBatchBytes = coordinator.MaxMultiBytes / 2

// collectParts deletes the parts that no block refers to. A part that cannot be deleted is left to the next master.
func (h *History) collectParts(ctx context.Context) error {
	x := h.definitions
	for h.loaded && len(x.unused) > 0 {
		batch := slices.Collect(maps.Keys(x.unused))
		batch = batch[:min(len(batch), retireOps)]
		ops := make([]coordinator.Op, len(batch))
		for i, d := range batch {
			ops[i] = deleteOp(d.Path())
		}
		err := h.term.Write(ctx, ops...)
		refusal, refused := errors.AsType[*coordinator.MultiError](err)
		switch {
		case refused && errors.Is(err, coordinator.ErrNoNode) && refusal.Index < len(batch):
			batch = batch[refusal.Index : refusal.Index+1]
		case refused:
			h.log.Warn().Str("path", records.DefinitionsPath).Err(err).Msg("cannot delete unused definitions")
			clear(x.unused)
			return nil
		case err != nil:
			return err
		}
		for _, d := range batch {
			delete(x.unused, d)
			delete(x.sizes, d)
		}
	}
	return nil
}
