package server

import (
	"testing"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
)

func TestResumeKeepsToOneOwner(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, token := range []string{"alice", "admin"} {
		failed := f.run("alice", `{"handler":"fail"}`)
		own := f.run("alice", `{"handler":"echo","after":["`+failed.Short()+`"]}`)
		f.run("admin", `{"handler":"echo","env":{"PASSWORD":"private"},"after":["`+failed.Short()+`"]}`)
		// The retry must stay waiting. If it failed first, its dependent would not be submitted.
		unplaceable := retries.Changes{On: map[string]string{"zone": "none"}}
		reruns := must(ops.RepairTask(t.Context(), f.client(token), failed, retries.PlanRequest{Changes: unplaceable}))
		if len(reruns) != 2 || reruns[0].Of != failed || reruns[1].Of != own {
			t.Errorf("%s resumed %v, want only %s and %s", token, reruns, failed, own)
		}
		for _, r := range reruns {
			if d := must(f.client("admin").Describe(t.Context(), r.As.ID, ops.Lookups{})); d.Owner != "alice" {
				t.Errorf("after a resume by %s, the retry of %s belongs to %s", token, r.Of, d.Owner)
			}
		}
		f.expect(200, `"action":"resume"`, "viewer", "GET /v1/audit?user="+token, "")
	}
}

// The name of a deleted schedule can pass to another owner.
func TestRetryLeavesAnotherOwnersScheduleAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const schedule = `{"cron":"0 0 1 1 *","overlap":"` + task.OverlapSkip + `","task":{"handler":"fail"}}`
	f.expect(200, "", "alice", "PUT /v1/schedules/s", schedule)
	run := must(f.client("alice").RunSchedule(t.Context(), "s", nil))
	must(f.client("alice").Wait(t.Context(), run))
	f.expect(204, "", "alice", "DELETE /v1/schedules/s", "")
	f.expect(200, "", "bob", "PUT /v1/schedules/s", schedule)
	must(ops.RetryOne(t.Context(), f.client("alice"), run.ID))
	if s := must(f.client("bob").Schedule(t.Context(), "s")); s.Task != nil {
		t.Errorf("the last run of bob's schedule is %s of %s", s.Task.ID, s.Task.Owner)
	}
}

func TestScheduleCanWaitForAnotherOwnersSchedule(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const report = `{"cron":"0 0 1 7 *","missed":"all","workflow":{"version":2,"after":["schedule=s"],"tasks":{"a":{"handler":"echo"}}}}`
	f.expect(200, "", "alice", "PUT /v1/schedules/s", `{"cron":"0 0 1 1 *","task":{"handler":"echo"}}`)
	f.expect(400, "cannot wait for itself", "alice", "PUT /v1/schedules/s", report)
	f.expect(200, "", "bob", "PUT /v1/schedules/report", report)
	f.expect(200, `"after_schedules":["s"]`, "bob", "GET /v1/schedules/report", "")
	f.expect(400, "use overlap queue", "bob", "PUT /v1/schedules/other", `{"cron":"@daily","missed":"all","overlap":"skip","task":{"run":"true"}}`)
}
