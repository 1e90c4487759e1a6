package doctor

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
)

func TestRunsThatWaitForARepair(t *testing.T) {
	at := time.Date(2027, 1, 5, 2, 0, 0, 0, time.UTC)
	const backfill = "mw cron backfill up --from 2027-01-05T02:00:00Z --to 2027-01-05T02:00:00Z"
	for name, row := range map[string]struct {
		state   workflow.UpstreamState
		pending bool
		age     time.Duration
		want    string
	}{
		"failed":     {workflow.UpstreamFailed, false, 0, "mw resume 3"},
		"missed":     {workflow.UpstreamMissing, false, time.Hour, backfill},
		"forgotten":  {workflow.UpstreamUnknown, false, time.Hour, backfill + " --all"},
		"unfinished": {workflow.UpstreamUnfinished, false, time.Hour, ""},
		"queued":     {workflow.UpstreamMissing, true, time.Hour, ""},
		"just due":   {workflow.UpstreamMissing, false, time.Second, ""},
	} {
		upstream := workflow.Upstream{State: row.state, Schedule: "up", At: at, Run: "task-0000000003", Pending: row.pending}
		wait := workflow.Wait{Upstream: upstream, Waiter: "task-0000000007", Since: at}
		q := &Queue{upstreamWaits: []workflow.Wait{wait, wait}}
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
