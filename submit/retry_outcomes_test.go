package submit_test

import (
	"slices"
	"testing"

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
