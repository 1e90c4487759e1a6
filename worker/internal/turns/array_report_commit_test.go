package turns

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/output"
)

// fakeTree simulates the assignment znode of one unit. Each write consumes one entry of the faults
// field.
type fakeTree struct {
	data    []byte
	version int32
	gone    bool
	parts   int
	faults  []fault
	before  func() // called before each write
}

type fault struct {
	err     error
	applied bool // the write is applied despite the error
}

func (f *fakeTree) Get(context.Context, string) ([]byte, coordinator.Stat, error) {
	if f.gone {
		return nil, coordinator.Stat{}, coordinator.ErrNoNode
	}
	return f.data, coordinator.Stat{Czxid: 7, Version: f.version}, nil
}

func (f *fakeTree) Sync(context.Context, string) error { return nil }

// Multi accepts a unit's report: operations that create array.Part znodes, followed by one
// operation on the assignment.
func (f *fakeTree) Multi(_ context.Context, ops ...coordinator.Op) ([]coordinator.OpResult, error) {
	f.before()
	var next fault
	if len(f.faults) > 0 {
		next, f.faults = f.faults[0], f.faults[1:]
	}
	if next.err != nil && !next.applied {
		return nil, next.err
	}
	last := len(ops) - 1
	if f.gone {
		return nil, &coordinator.MultiError{Index: last, Op: ops[last], Err: coordinator.ErrNoNode}
	}
	f.parts += last
	f.gone = ops[last].String() == "delete "+ops[last].Path()
	f.version++
	return make([]coordinator.OpResult, len(ops)), next.err
}

func TestUnitIsReportedExactlyOnce(t *testing.T) {
	unknown := fmt.Errorf("%w: connection lost", coordinator.ErrUnknownOutcome)
	for _, tt := range []struct {
		name   string
		faults []fault
		gone   bool // the assignment is revoked before the report
		parts  int
		kept   int
	}{
		{name: "written", parts: 1, kept: 1},
		{name: "temporary error", faults: []fault{{err: coordinator.ErrTryLater}}, parts: 1, kept: 1},
		{name: "reply lost, not applied", faults: []fault{{err: unknown}}, parts: 1, kept: 1},
		{name: "reply lost, applied", faults: []fault{{err: unknown, applied: true}}, parts: 1, kept: 1},
		{name: "revoked", gone: true, kept: 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				kept := 0
				s := New(zerolog.Logger{}, func(_ *Turn, ended []output.Element) { kept += len(ended) })
				tree := &fakeTree{faults: tt.faults, gone: tt.gone, before: func() {
					// The output must be stored before the commit, or a crash right after the
					// commit would lose it.
					if kept != 1 {
						t.Errorf("%d elements are kept when their end is written, want 1", kept)
					}
				}}
				over := make(chan *Turn, 1)
				ctx, stop := context.WithCancel(t.Context())
				go s.Write(ctx, tree, func(t *Turn) { over <- t })
				turn := s.Add(Assigned{Unit: array.Unit{Range: array.Range{First: 3, Last: 3}}, Instance: "w1-0badcafe", Fence: 7})
				if e, ok := turn.Next(ctx); !ok || e.Position != 3 {
					t.Errorf("next is %d, %v", e.Position, ok)
				}
				turn.End(End{Letter: array.Done, Element: output.Element{Position: 3, Number: 1, Took: time.Millisecond}})
				turn.Close()
				if <-over != turn || s.Any("") || tree.parts != tt.parts || kept != tt.kept {
					t.Errorf("%d parts, %d kept, want %d and %d; left: %v", tree.parts, kept, tt.parts, tt.kept, s.Any(""))
				}
				stop()
			})
		})
	}
}
