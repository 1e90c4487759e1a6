package submit_test

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/client/create"
	"github.com/mwqueue/mw/internal/client/repair"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An older master would merge new items with the old elements, so the retry must keep the old items.
func TestFanOutRetryAwaitsItemsOnlyIfMasterComparesThem(t *testing.T) {
	for _, compares := range []bool{true, false} {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ctx, addr := t.Context(), server(t)
		q := &manualQueue{t: t, s: connect(t, addr), c: open(t, addr)}
		knows := slices.DeleteFunc(slices.Clone(task.Words()), func(word string) bool { return !compares && word == create.WordBehindOlder })
		_, err := q.s.CampaignAs(ctx, task.Term{Master: "m1:1", Knows: knows})
		must(err)
		source, err := q.c.Submit(ctx, task.Spec{Shell: "list"})
		must(err)
		must(finish(q.s, source.ID(), task.StatusDone, task.Attempt{Outcome: task.OutcomeDone}))
		shape, e := elements(t, 2)
		a, err := q.c.SubmitArray(ctx, task.Spec{Shell: "use {}", Array: &shape, After: []task.After{{Task: source.ID(), Each: task.EachItem}}}, e)
		must(err)
		progress := array.NewProgress(2)
		failed, _ := array.LetterOf(task.StatusFailed)
		progress.End(array.Range{Last: 1}, failed)
		q.writeProgress(a.ID(), progress)

		var last task.ID
		must(q.c.Repairs().Retry(ctx, repair.Targets{IDs: []task.ID{source.ID(), a.ID()}}, func(_ task.ID, as repair.Ref, err error) error {
			last = as.ID
			return err
		}))
		retry, _, err := q.c.Task(ctx, last)
		must(err)
		if got := retry.Spec.AwaitsItems(); got != compares {
			t.Errorf("the retry awaits items = %v, want %v", got, compares)
		}
	}
}
