package submitcmd

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

func TestHistoryShowsMissedTimesInPlace(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2027, 1, n, 0, 0, 0, 0, time.UTC) }
	run := func(scheduled, submitted int) (run ops.Task) {
		run.ID, run.Spec.ScheduledAt, run.Submitted = task.Seq(submitted).TaskID(), day(scheduled), day(submitted)
		return run
	}
	runs, missed := []ops.Task{run(5, 8), run(7, 7), run(3, 3)}, []time.Time{day(9), day(6), day(5), day(4), day(2)}
	for since, want := range map[time.Time][]string{
		{}:     {"9 missed", "5", "7", "6 missed", "4 missed", "3", "2 missed"},
		day(3): {"9 missed", "5", "7", "6 missed", "4 missed", "3"},
	} {
		var got []string
		for _, row := range withMissedTimes(runs, missed, since) {
			text := fmt.Sprint(row.Spec.ScheduledAt.Day())
			if cells := runListing(nil, nil, day(10)).Cells(row); cells[2] == "missed" {
				text += " missed"
			}
			got = append(got, text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("since %s: rows = %q, want %q", since, got, want)
		}
	}
}
