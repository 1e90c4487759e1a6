package submit_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A different workflow holds a unique workflow's key during the lookup, and finishes before the
// submit reads its result.
func TestUniqueWorkflowWhoseKeyHolderFinishesDuringSubmit(t *testing.T) {
	tests := []struct {
		name   string
		unique bool // the holder frees its key when it finishes
		want   error
	}{
		{name: "unique key", unique: true},
		{name: "permanent key", want: submit.ErrKeyUsed},
	}
	workflow := func(name string, unique bool) task.Spec {
		plan := []task.Step{{Name: "load", Spec: task.Spec{Shell: "true"}}}
		return task.Spec{Name: name, Key: "nightly", Unique: unique, Workflow: &task.Workflow{Plan: plan}}
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newRacingQueue(t)
				holder, _, err := q.c.SubmitWorkflow(t.Context(), workflow("old", tt.unique))
				if err != nil {
					t.Fatal(err)
				}
				q.before(task.AttemptPath(holder.ID(), 1), func() {
					if err := finish(q.s, holder.ID(), task.StatusDone); err != nil {
						t.Error(err)
					}
				})
				w, steps, err := q.c.SubmitWorkflow(t.Context(), workflow("new", true))
				if !errors.Is(err, tt.want) {
					t.Fatalf("err = %v, want %v", err, tt.want)
				}
				if err == nil && (w.Joined() || len(steps) != 1) {
					t.Errorf("got %s with %d steps, want a new workflow with 1 step", w.ID(), len(steps))
				}
			})
		})
	}
}
