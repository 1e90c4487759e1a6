package submit_test

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A retry is found if it is several history blocks later, and if it is on an earlier page of a listing.
func TestDistantRetryIsFound(t *testing.T) {
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	const failed = task.ID("task-0000000000")
	specs := slices.Repeat([]task.Spec{{Shell: "true"}}, 3*task.HistoryBlock)
	if _, err := c.SubmitMany(t.Context(), specs); err != nil {
		t.Fatal(err)
	}
	if err := finish(s, failed, task.StatusFailed); err != nil {
		t.Fatal(err)
	}
	if got, err := c.Retry(t.Context(), failed); got != "" || err != nil { // fills the cache
		t.Fatalf("before the retry: got %q, %v", got, err)
	}
	retry, err := c.Submit(t.Context(), specs[0].Again(failed))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := c.Retry(t.Context(), failed); got != retry.ID() || err != nil {
		t.Errorf("got %q, %v, want %s", got, err, retry.ID())
	}
	page, err := c.Tasks(t.Context(), submit.Query{Before: "task-0000000001"})
	if err != nil || len(page.Tasks) != 1 || page.Tasks[0].RetriedAs != retry.ID() {
		t.Errorf("the last page is %+v, %v, want one task that was retried as %s", page.Tasks, err, retry.ID())
	}
}

// A partial retry has no RetryOf, but its seal must cover its updated dependencies too.
func TestPartialRetryKeepsVerifiedOwner(t *testing.T) {
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	ctx := caller.With(t.Context(), caller.Identity{Name: "alice", Verified: true})
	specOf := func(h *submit.Handle, err error) task.Spec {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		stored, _, err := c.Task(ctx, h.ID())
		if err != nil {
			t.Fatal(err)
		}
		return stored.Spec
	}
	specOf(c.Submit(ctx, task.Spec{Shell: "true"}))
	original := specOf(c.Submit(ctx, task.Spec{Shell: "true", Array: &task.Array{Count: 2}, After: []task.After{{Task: "task-0000000000"}}}))
	spec := original.Again("task-0000000001")
	spec.RetryOf, spec.After = "", []task.After{{Task: "task-0000000000", If: task.IfAny}}
	retry := specOf(c.Resubmit(ctx, original, spec, submit.Elements{}))
	key, err := new(seal.KeyCache).Get(ctx, s)
	if err == nil {
		err = key.Verify(retry)
	}
	if err != nil {
		t.Error(err)
	}
}
