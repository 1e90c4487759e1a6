package history

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// maxDefinitionShare is the inverse of the fraction of Limits.Bytes that one task's definition may take. A larger
// definition is not kept, because it would evict most other tasks.
const maxDefinitionShare = 4

// addToBlock adds the tasks to a block, stores their definitions, and returns the block's new data.
func (h *History) addToBlock(ctx context.Context, block *task.History, tasks []*finished) ([]byte, error) {
	parts := make(records.DefinitionParts)
	for _, t := range tasks {
		record, err := h.define(ctx, t, parts)
		if err != nil {
			return nil, err
		}
		block.AddFrom(record, t.attempt)
	}
	h.search.add(tasks)
	data := block.EncodeWith(parts)
	return data, h.storeParts(ctx, parts)
}

// define returns a task's history record. It adds the data that a rerun needs and the record cannot hold to parts.
func (h *History) define(ctx context.Context, t *finished, parts records.DefinitionParts) (task.Finished, error) {
	keepsAttempt := t.losesManifest || t.losesResult && t.lineage.isStep
	if t.record.SpecBytes == 0 && !t.isArray && !keepsAttempt && !slices.Contains(t.children, task.HeldName) {
		return t.record, nil
	}
	record, children := t.record, t.preserved
	if children == nil {
		var err error
		if children, err = h.readChildren(ctx, t); err != nil {
			return record, err
		}
	}
	own, ref := maps.Clone(children.parts), new(children.ref)
	if keepsAttempt {
		ref.Attempt = own.Add(t.attempt)
	}
	record.Spec, record.SpecBytes, record.Definition = task.Inline(t.key.Data), 0, ref
	record = record.ShortWith(own)
	if !fits(own, h.limits.Bytes/maxDefinitionShare) {
		h.log.Warn().Str("task", string(record.ID)).Msg("the task's definition is too large for the history, so it cannot be retried; raise --history-bytes")
		return t.record, nil
	}
	maps.Copy(parts, own)
	return record, nil
}

// definesRerun reports whether a rerun needs a child of a task's znode.
func definesRerun(name string) bool {
	return name == task.HeldName || taskstore.Values.Has(name) || taskstore.States.Has(name) || taskstore.Results.Has(name)
}

// A rerunChildren value holds the children of a task's znode that a rerun needs.
type rerunChildren struct {
	ref   records.DefinitionRef
	parts records.DefinitionParts
}

// preserveChildren reads the children that a rerun needs, before some of them are deleted ahead of the task.
//
// It also moves an array's values to the front, so that they are deleted first. If this master dies before the task is
// archived, the missing values show the next master that the elements are incomplete.
func (h *History) preserveChildren(ctx context.Context, t *finished) (err error) {
	others := slices.DeleteFunc(slices.Clone(t.children), taskstore.Values.Has)
	values := slices.DeleteFunc(t.children, func(name string) bool { return !taskstore.Values.Has(name) })
	t.children = append(values, others...)
	if t.preserved == nil && h.archives(t) {
		t.preserved, err = h.readChildren(ctx, t)
	}
	return err
}

// readChildren reads the children that a rerun needs.
func (h *History) readChildren(ctx context.Context, t *finished) (*rerunChildren, error) {
	ref, parts := records.DefinitionRef{Children: make(map[string]records.DefinitionDigest), Elements: t.isArray}, make(records.DefinitionParts)
	names := slices.DeleteFunc(slices.Clone(t.children), func(name string) bool { return !definesRerun(name) })
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = t.path + "/" + name
	}
	for i, got := range h.s.GetEach(ctx, paths) {
		switch {
		case got.Err == nil:
			ref.Children[names[i]] = parts.Add(got.Bytes)
		case errors.Is(got.Err, coordinator.ErrNoNode), errors.Is(got.Err, coordinator.ErrNoAuth):
			ref.Elements = false
		default:
			return nil, got.Err
		}
	}
	if len(t.interruptions.List) > 0 { // The last attempt has the rest of that child.
		ref.Children[array.CountsName] = parts.Add(t.interruptions.Encode())
	}
	for k := range t.valueBlocks {
		if ref.Children[taskstore.Values.Name(k)] == "" {
			ref.Elements = false
		}
	}
	return &rerunChildren{ref, parts}, nil
}

// fits reports whether the znodes of the parts take at most limit bytes. It compresses them only if necessary.
func fits(parts records.DefinitionParts, limit int) bool {
	size := 0
	for _, content := range parts {
		size += len(content) + znodeBytes
	}
	for _, content := range parts {
		if size > limit {
			size += len(records.PackDefinition(content)) - len(content)
		}
	}
	return size <= limit
}
