package dashboard

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestRunPages(t *testing.T) {
	// Each run is scheduled for an earlier time than the previous run, except that the runs 19 and 20 share a time.
	// Run 21 has no scheduled time, and was submitted before all times.
	var tasks []submit.Task
	var bySubmission, byTime []task.ID
	for n := range 22 {
		spec := task.Spec{Schedule: "nightly"}
		if n < 21 {
			spec.ScheduledAt = second(100 - min(n, 19))
		}
		tasks = append(tasks, waiting(n, spec))
		bySubmission, byTime = append(bySubmission, id(21-n)), append(byTime, id(n))
	}
	byTime[19], byTime[20] = id(20), id(19)
	tasks = append(tasks, waiting(22, task.Spec{Schedule: "nightly", StepOf: id(0)}), waiting(23, task.Spec{Schedule: "hourly"}))

	for page, want := range map[RunPage][]task.ID{{}: bySubmission, {ByTime: true}: byTime} {
		first, next, _ := indexOf(tasks...).runs("nightly", page)
		// The last run of the first page leaves the history.
		left := slices.DeleteFunc(slices.Clone(tasks), func(t submit.Task) bool { return t.ID == want[runsPerPage-1] })
		page.Cursor = next
		rest, next, err := indexOf(left...).runs("nightly", page)
		var got []task.ID
		for _, e := range slices.Concat(first, rest) {
			got = append(got, e.id)
		}
		if !slices.Equal(got, want) || next != "" || err != nil {
			t.Errorf("%+v: the pages have %v, the cursor %q and the error %v, want only %v", page, got, next, err, want)
		}
	}
}

func FuzzRunCursor(f *testing.F) {
	for _, cursor := range []string{"task-0000000007", "task-0000000007_-1000", "7_x", "_"} {
		f.Add(cursor)
	}
	f.Fuzz(func(t *testing.T, cursor string) {
		position, err := parseRunCursor(cursor)
		if again, _ := parseRunCursor(position.cursor()); err == nil && again != position {
			t.Errorf("%q is the position %v, whose cursor is the position %v", cursor, position, again)
		}
	})
}
