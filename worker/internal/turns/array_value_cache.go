package turns

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// maxBlocks is the capacity of the LRU cache of value blocks. Most blocks are smaller than 1 MiB.
const maxBlocks = 8

// Values is a cache for the values of array elements. It reads whole blocks, because consecutive
// units usually share a block. Its methods are safe for concurrent use.
type Values struct {
	lock   chan struct{} // capacity 1; a cancellable mutex that guards the blocks field
	blocks []block       // most recently used last
}

type block struct {
	path   string
	sum    [sha256.Size]byte // of the znode's data
	values []json.RawMessage
}

// NewValues returns an empty cache.
func NewValues() *Values { return &Values{lock: make(chan struct{}, 1)} }

// Of returns an element's value, or nil if the array has no values. It blocks on a cache miss. The
// error is permanent if it wraps [ErrNoValue].
func (v *Values) Of(ctx context.Context, tree Reader, id task.ID, a task.Array, position int) (json.RawMessage, error) {
	return v.Checked(ctx, tree, id, a, position, func(int, [sha256.Size]byte) bool { return true })
}

// Checked is like [Values.Of], but fails permanently unless the accept function returns true for the
// index and the SHA-256 of the block that holds the value.
func (v *Values) Checked(ctx context.Context, tree Reader, id task.ID, a task.Array, position int, accept func(block int, sum [sha256.Size]byte) bool) (json.RawMessage, error) {
	k, line, ok := array.ValuesOf(a, position)
	if !ok {
		return nil, nil
	}
	select {
	case v.lock <- struct{}{}:
		defer func() { <-v.lock }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	b, err := v.block(ctx, tree, array.ValuesPath(id, k))
	if err == nil && !accept(k, b.sum) {
		err = fmt.Errorf("%w: %s differs from the values that the array's owner submitted", ErrNoValue, b.path)
	}
	if err == nil && line >= len(b.values) {
		err = fmt.Errorf("%w: %s has %d values", ErrNoValue, b.path, len(b.values))
	}
	if err != nil {
		return nil, fmt.Errorf("element %d: %w", a.Number(position), err)
	}
	return b.values[line], nil
}

// ErrNoValue means that an element's value is permanently missing or invalid.
var ErrNoValue = errors.New("the array element's input value is missing or invalid")

func (v *Values) block(ctx context.Context, tree Reader, path string) (block, error) {
	if i := slices.IndexFunc(v.blocks, func(b block) bool { return b.path == path }); i >= 0 {
		b := v.blocks[i]
		v.blocks = append(slices.Delete(v.blocks, i, i+1), b)
		return b, nil
	}
	b := block{path: path}
	pause := coordinator.Backoff{First: minBackoff, Most: maxBackoff}
	for {
		data, _, err := tree.Get(ctx, path)
		if err == nil {
			if b.values, err = array.ParseValues(data); err != nil {
				return b, fmt.Errorf("%w: %s: %w", ErrNoValue, path, err)
			}
			b.sum = sha256.Sum256(data)
			break
		}
		if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) {
			return b, fmt.Errorf("%w: %w", ErrNoValue, err)
		}
		if pause.Wait(ctx) != nil {
			return b, context.Cause(ctx)
		}
	}
	if len(v.blocks) == maxBlocks {
		v.blocks = slices.Delete(v.blocks, 0, 1)
	}
	v.blocks = append(v.blocks, b)
	return b, nil
}
