package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// Tasks can be assigned until the moment a worker deregisters. None of them may remain assigned
// afterwards.
func TestDeregisterHandsBackLateAssignments(t *testing.T) {
	const foreign = "/assign/w/note"
	unknown := fmt.Errorf("%w: connection lost", coordinator.ErrUnknownOutcome)
	tests := []struct {
		name    string
		tasks   int
		prepare func(f *fakeTree)
		keep    map[task.ID]bool
		multis  int
		changes []string
	}{
		{name: "nothing is assigned", multis: 1, changes: []string{"-/assign/w", "-/workers/w"}},
		{name: "two late assignments", tasks: 2, multis: 2, changes: []string{"-/assign/w", "-/workers/w", "-a1", "-a2"}},
		{name: "child that is not an assignment", tasks: 1, multis: 2, changes: []string{"+" + foreign, "-/workers/w", "-a1"},
			prepare: func(f *fakeTree) { f.nodes[foreign] = 50 }},
		{name: "unfinished attempt", tasks: 2, multis: 2, changes: []string{"-/workers/w", "-a2"},
			keep: map[task.ID]bool{taskNumber(1): true}},
		{name: "reply lost, applied", multis: 2, changes: []string{"-/assign/w", "-/workers/w"},
			prepare: func(f *fakeTree) { f.faults = []fault{{unknown, true}} }},
		{name: "reply lost, not applied", multis: 2, changes: []string{"-/assign/w", "-/workers/w"},
			prepare: func(f *fakeTree) { f.faults = []fault{{unknown, false}} }},
		{name: "the parent is gone", multis: 1, changes: []string{"-/assign/w", "-/workers/w"},
			prepare: func(f *fakeTree) { delete(f.nodes, "/assign/w") }},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeTree(tt.tasks)
			if tt.prepare != nil {
				tt.prepare(f)
			}
			ctx, cancel := context.WithTimeout(t.Context(), deregisterTimeout)
			defer cancel()
			err := deregister(ctx, f, "w", tt.keep)
			if diff := cmp.Diff(tt.changes, f.changes(tt.tasks)); diff != "" || err != nil || f.multis != tt.multis {
				t.Errorf("%s: %v, %d multis, want %d; changes of the tree (-want +got):\n%s", tt.name, err, f.multis, tt.multis, diff)
			}
		})
	}
}

// The worker must not hang at shutdown if ZooKeeper accepts no writes.
func TestDeregisteringGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeTree(0)
		for range 1000 {
			f.faults = append(f.faults, fault{err: coordinator.ErrNoServer})
		}
		ctx, cancel := context.WithTimeout(t.Context(), deregisterTimeout)
		defer cancel()
		if err := deregister(ctx, f, "w", nil); err == nil {
			t.Error("deregistered from a tree that takes no writes")
		}
	})
}

// Each script step is "COUNT@MS=WANT". COUNT is the number of stopping attempts, followed by "d" if
// the worker is draining. WANT is "w" to write now, the time of the next write, or "-" for no
// write. The steps "ok@MS" and "bad@MS" complete a write.
func TestStateUpdater(t *testing.T) {
	tests := []struct{ name, script string }{
		{"attempt exits quickly", "1@0=100 0@50=- 0@200=-"},
		{"attempt exits slowly", "1@0=100 1@100=w 1@110=- ok@120 1@120=- 0@500=w ok@510 0@510=-"},
		{"count rises during a write", "1@0=100 1@100=w 3@110=- ok@120 3@120=220 3@220=w ok@230 3@231=-"},
		{"lower count is written immediately", "3@0=100 3@100=w ok@110 2@120=w 1@121=- ok@130 1@130=w"},
		{"a write that fails", "1@0=100 1@100=w bad@110 1@110=1110 1@1110=w ok@1120 1@1121=-"},
		{"draining is written immediately", "0@0=- 0d@10=w ok@20 0d@30=-"},
		{"draining with something to stop", "1@0=100 1d@10=100 1d@100=w ok@110 1d@120=- 0d@130=w"},
		{"ended before the write was tried again", "1@0=100 1@100=w bad@110 0@110=- 0@2000=-"},
	}
	for _, tt := range tests {
		var n stateUpdater
		for step := range strings.FieldsSeq(tt.script) {
			var ms, count int
			what, want, _ := strings.Cut(step, "=")
			verb, when, _ := strings.Cut(what, "@")
			_, _ = fmt.Sscan(when, &ms)
			switch verb {
			case "ok":
				n.done(nil, at(ms))
				continue
			case "bad":
				n.done(errors.New("no"), at(ms))
				continue
			}
			verb, draining := strings.CutSuffix(verb, "d")
			_, _ = fmt.Sscan(verb, &count)
			write, next := n.update(liveState{stopping: count, draining: draining}, at(ms))
			got := "-"
			switch {
			case write:
				got = "w"
			case !next.IsZero():
				got = fmt.Sprint(next.Sub(epoch).Milliseconds())
			}
			if got != want {
				t.Errorf("%s: %s: %s, want %s", tt.name, what, got, want)
			}
		}
	}
}
