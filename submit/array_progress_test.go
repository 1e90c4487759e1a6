package submit_test

import (
	"errors"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// The history keeps an array's status, but not its elements.
func TestArrayThatMovesToHistoryAfterItWasOpened(t *testing.T) {
	t.Parallel()
	for status, wantFollow := range map[task.Status]error{task.StatusDone: submit.ErrNoTask, task.StatusSkipped: nil} {
		ctx, addr := t.Context(), server(t)
		s, spec := connect(t, addr), task.Spec{Shell: "true", Array: &task.Array{Count: 2, Values: []int{0}}}
		id := task.Seq(0).TaskID()
		if _, err := s.Create(ctx, task.PathPrefix, spec.Encode(), coordinator.Sequential); err != nil {
			t.Fatal(err)
		}
		a, err := open(t, addr).Array(ctx, id)
		if err != nil {
			t.Fatal(err)
		}
		block := task.ParseHistory(0, nil)
		block.Add(task.Finished{ID: id, Spec: task.Inline(spec.Encode()), Status: status})
		if _, err := s.Multi(ctx,
			coordinator.DeleteOp(task.Path(id), coordinator.AnyVersion),
			coordinator.CreateOp(task.HistoryPath, nil, coordinator.Persistent),
			coordinator.CreateOp(task.HistoryBlockPath(0), block.Encode(), coordinator.Persistent)); err != nil {
			t.Fatal(err)
		}
		if counts, err := a.Counts(ctx); !errors.Is(err, submit.ErrNoTask) {
			t.Errorf("%s: Counts = %+v, %v, want ErrNoTask", status, counts, err)
		}
		if _, err := a.Value(ctx, 0); !errors.Is(err, submit.ErrNoTask) {
			t.Errorf("%s: Value returned %v, want ErrNoTask", status, err)
		}
		if err := a.CancelElements(ctx, array.Range{Last: 1}); !errors.Is(err, submit.ErrFinal) {
			t.Errorf("%s: CancelElements returned %v, want ErrFinal", status, err)
		}
		for range 100 { // Follow reads the status and the elements concurrently, and either may finish first.
			r, err := a.Follow(ctx, func(*array.Progress, []array.Range) error { return nil })
			if !errors.Is(err, wantFollow) || r.Status != status {
				t.Fatalf("%s: Follow = %s, %v, want the error %v", status, r.Status, err, wantFollow)
			}
		}
	}
}
