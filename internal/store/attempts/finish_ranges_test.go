package attempts

import (
	"context"
	"reflect"
	"slices"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task/array"
)

// A rangeTree rejects the operations on some paths. All of its znodes have the creation zxid 7 and the version 5.
type rangeTree struct {
	rejects    map[string]error
	losesReply bool
	written    []string
}

func (f *rangeTree) Sync(context.Context, string) error { return nil }

func (f *rangeTree) Get(_ context.Context, path string) ([]byte, coordinator.Stat, error) {
	if f.rejects[path] == coordinator.ErrNoNode {
		return nil, coordinator.Stat{}, coordinator.ErrNoNode
	}
	return nil, coordinator.Stat{Czxid: 7, Version: 5}, nil
}

func (f *rangeTree) Multi(_ context.Context, ops ...coordinator.Op) ([]coordinator.OpResult, error) {
	if f.losesReply {
		return nil, coordinator.ErrUnknownOutcome
	}
	var paths []string
	for i, op := range ops {
		if err := f.rejects[op.Path()]; err != nil {
			return nil, &coordinator.MultiError{Index: i, Op: op, Err: err}
		}
		paths = append(paths, op.Path())
	}
	f.written = append(f.written, paths...)
	return make([]coordinator.OpResult, len(ops)), nil
}

func TestCommitRanges(t *testing.T) {
	part := array.PartPrefix("task-0000000000")
	both := []RangeResult{{Committed: true}, {Index: 1, Committed: true}}
	rejecting := func(path string, err error) rangeTree { return rangeTree{rejects: map[string]error{path: err}} }
	for _, tt := range []struct {
		name    string
		tree    rangeTree
		want    []RangeResult // nil for an error
		written []string
	}{
		{"ranges share a part", rangeTree{}, both, []string{part, "/a", "/b", "/record"}},
		{"array was deleted", rejecting(part, coordinator.ErrNoNode), both, []string{"/a", "/b"}},
		{"record exists", rejecting("/record", coordinator.ErrNodeExists), both, []string{part, "/a", "/b"}},
		{"assignment has changed", rejecting("/a", coordinator.ErrBadVersion), []RangeResult{{Version: 5}}, nil},
		{"assignment is gone", rejecting("/b", coordinator.ErrNoNode), []RangeResult{{Index: 1, Stale: true}}, nil},
		{"reply is lost", rangeTree{losesReply: true}, []RangeResult{{ReplyLost: true, Version: 5}, {Index: 1, ReplyLost: true, Stale: true, Version: 5}}, nil},
		{"access is denied", rejecting(part, coordinator.ErrNoAuth), nil, nil},
	} {
		spans := []array.Span{{Letters: array.Letters{byte(array.Done)}}}
		got, err := CommitRanges(t.Context(), &tt.tree, []*Range{
			{Path: "/a", Fence: 7, Spans: spans},
			{Path: "/b", Fence: 6, Spans: spans, Records: map[string][]byte{"/record": nil}},
		})
		if (err != nil) != (tt.want == nil) || !reflect.DeepEqual(got, tt.want) || !slices.Equal(tt.tree.written, tt.written) {
			t.Errorf("%s: got %+v (%v) and wrote %q, want %+v and %q", tt.name, got, err, tt.tree.written, tt.want, tt.written)
		}
	}
}
