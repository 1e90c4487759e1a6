package blobstore

import (
	"bytes"
	"context"
	"maps"
	"path"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
)

// spareUnknown removes the candidates that are in their grace period, and updates the [ledger].
func (c *collection) spareUnknown(ctx context.Context) error {
	before, err := readLedger(ctx, c.store.Backend, c.claim.Name)
	if err != nil {
		return err
	}
	items := make(map[string]evidence, len(c.sizes))
	for item := range c.sizes {
		items[item] = referenced
	}
	if err := c.classifyInputs(ctx, items); err != nil {
		return err
	}
	if err := c.classifyArtifacts(ctx, items, before); err != nil {
		return err
	}
	after, spared := before.next(items, c.usage.Measured)
	for _, item := range spared {
		delete(c.inputs, item)
		delete(c.namespaces, item)
		c.usage.Unknown += c.sizes[item]
	}
	if data := encode(after); !bytes.Equal(data, encode(before)) {
		c.unsavedLedger = data
		_ = c.saveLedger(ctx) // the store may be full, so the collection tries again after the sweep
	}
	return nil
}

func (c *collection) saveLedger(ctx context.Context) error {
	if c.unsavedLedger == nil {
		return nil
	}
	err := writeRecord(ctx, c.store.Backend, ledgerKey, string(c.unsavedLedger))
	if err == nil {
		c.unsavedLedger = nil
	}
	return err
}

// classifyInputs sets the evidence for the inputs that are candidates.
func (c *collection) classifyInputs(ctx context.Context, items map[string]evidence) error {
	unpinned := collection{store: c.store, inputs: maps.Clone(c.inputs), expanded: maps.Clone(c.expanded)}
	if _, err := unpinned.markAvailable(ctx, c.expiredPins); err != nil {
		return err
	}
	for key := range c.inputs {
		if c.incomplete[path.Dir(key)] {
			items[key] = doubtful
		} else if _, hadNoPin := unpinned.inputs[key]; hadNoPin {
			items[key] = noEvidence
		}
	}
	return nil
}

// classifyArtifacts sets the evidence for the namespaces of tasks.
func (c *collection) classifyArtifacts(ctx context.Context, items map[string]evidence, before ledger) error {
	tree, next, err := readCounter(ctx, c.s)
	if err != nil {
		return err
	}
	first := c.claim.First
	if tree != c.claim.Tree { // the incarnation has created /tasks again
		first = 0
	}
	unexplained := map[string]uint32{}
	for item := range items {
		n, inTree := taskOf(item, tree)
		switch {
		case inTree && n-first < next-first && !before.isUnknown(item):
			items[item] = issued
		case c.namespaces[item]:
			items[item] = noEvidence
			if inTree {
				unexplained[item] = uint32(n)
			}
		}
	}
	if len(unexplained) == 0 {
		return nil
	}
	removals, err := c.readRemovals(ctx)
	for item, n := range unexplained {
		if slices.ContainsFunc(removals, func(s records.TaskSet) bool { return s.Has(n) }) {
			items[item] = referenced
		}
	}
	return err
}

// readRemovals returns the numbers of the tasks that "mw rm" has removed recently.
func (c *collection) readRemovals(ctx context.Context) (removals []records.TaskSet, err error) {
	err = readAllChildren(ctx, c.s, records.RemovalsPath, func(_ string, got coordinator.Got) error {
		if set, err := records.ParseBulkPayload(got.Bytes); err == nil && c.usage.Measured.Sub(got.Stat.Ctime) < UnknownGrace {
			removals = append(removals, set)
		}
		return nil
	})
	return removals, err
}
