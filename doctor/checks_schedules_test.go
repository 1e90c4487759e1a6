package doctor

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestRunsThatWaitForARepair(t *testing.T) {
	at := time.Date(2027, 1, 5, 2, 0, 0, 0, time.UTC)
	const backfill = "mw cron backfill up --from 2027-01-05T02:00:00Z --to 2027-01-05T02:00:00Z"
	processed, behind := task.Schedule{Last: at}, task.Schedule{Last: at.Add(-time.Hour)}
	for name, row := range map[string]struct {
		state    workflow.UpstreamState
		upstream task.Schedule
		age      time.Duration
		want     string
	}{
		"failed":     {workflow.UpstreamFailed, processed, 0, "mw resume 3"},
		"missed":     {workflow.UpstreamMissing, processed, time.Hour, backfill},
		"paused":     {workflow.UpstreamMissing, task.Schedule{Last: behind.Last, Paused: true}, time.Hour, backfill},
		"moved":      {workflow.UpstreamMissing, task.Schedule{}, time.Hour, backfill},
		"forgotten":  {workflow.UpstreamUnknown, processed, time.Hour, backfill + " --all"},
		"unfinished": {workflow.UpstreamUnfinished, processed, time.Hour, ""},
		"queued":     {workflow.UpstreamMissing, behind, time.Hour, ""},
		"just due":   {workflow.UpstreamMissing, processed, time.Second, ""},
	} {
		wait := upstreamWait{workflow.Upstream{State: row.state, Schedule: "up", At: at, Run: "task-0000000003"}, "task-0000000007", at}
		q := &Queue{Schedules: []submit.Schedule{{Name: "up", Schedule: row.upstream}}, upstreamWaits: []upstreamWait{wait, wait}}
		found, _ := findBrokenSchedules(&Facts{Now: at.Add(row.age), Queue: q})
		var got string
		for _, f := range found {
			got += f.Do
		}
		if got != row.want {
			t.Errorf("%s: got %+v, want the remedy %q", name, found, row.want)
		}
	}
}
