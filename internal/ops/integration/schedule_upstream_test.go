package integration

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// reportSpec returns a workflow that waits for the schedule "s".
func reportSpec() task.Spec {
	plan := []task.Step{{Name: "report", Spec: task.Spec{Handler: "step"}}}
	return task.Spec{AfterSchedules: []string{"s"}, Workflow: &task.Workflow{Plan: plan}}.WithRequires()
}

// putYearly creates the schedule "s", and the schedule "report" that runs in July and waits for it.
func (c *steppedCluster) putYearly() {
	ctx := c.t.Context()
	must(c.queue.PutSchedule(ctx, "s", task.Schedule{Cron: "@yearly", Spec: `{"handler":"step","owner":"alice"}`}))
	must(c.queue.PutSchedule(ctx, "report", task.Schedule{Cron: "0 0 1 7 *", Spec: task.Inline(reportSpec().Encode())}))
}

func (c *steppedCluster) backfillReport(year int) (id task.ID) {
	period := ops.Backfill{From: newYear(year), To: newYear(year + 1)}
	must(0, c.queue.Backfill(c.t.Context(), "report", period, func(r ops.BackfillRun) error { id = r.Task; return nil }))
	return id
}

// expectWait fails unless a task's first pending reason contains the text.
func (c *steppedCluster) expectWait(id task.ID, text string) {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	reasons := must(c.queue.Explain(c.t.Context(), id)).Reasons
	if len(reasons) == 0 || !strings.Contains(reasons[0].Text, text) {
		c.t.Fatalf("%s waits for %+v, want %q", id, reasons, text)
	}
}

// expectEnd lets the running steps succeed, and fails unless the task then has the status.
func (c *steppedCluster) expectEnd(id task.ID, want task.Status) submit.Result {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	c.finishAttempts(nil)
	c.settle()
	r, err := c.queue.Result(c.t.Context(), ops.Ref{ID: id})
	if r.Status != want {
		c.t.Fatalf("%s is %q (%v), want %q", id, r.Status, err, want)
	}
	return r
}

func TestRunWaitsForTheRepairOfItsUpstreamTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		c.putYearly()
		report := c.backfillReport(1991)
		c.expectWait(report, "mw cron backfill s --from 1991-01-01T00:00:00Z")

		c.runYears(1990, 1990, false, nil, 1990) // Other times do not count.
		c.runYears(1992, 1992, false, nil, 1992)
		_, runs := backfillYears(t.Context(), c.queue, 1991, 1991, false)
		c.expectWait(report, "its run "+runs[0].Short()+" has not finished")
		c.finishAttempts(errors.New("broken"))
		c.expectWait(report, "mw resume "+runs[0].Short())
		if steps := must(c.queue.Steps(t.Context(), report)); len(steps) > 0 {
			t.Errorf("the waiting run has %d steps", len(steps))
		}

		c.setClock(time.Minute) // starts a new term, and the failed run moves to the history
		c.expectWait(report, "mw resume "+runs[0].Short())
		must(c.queue.Resume(t.Context(), runs[0], retries.Changes{}))
		c.settle()
		c.finishAttempts(nil)
		c.expectEnd(report, task.StatusDone)
	})
}

func TestUpstreamSuccessOutlivesItsRun(t *testing.T) {
	for name, history := range map[string]time.Duration{"history": 24 * time.Hour, "ledger": -1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startSteppedCluster(t, func(cfg *master.Config) { cfg.History = history })
				c.putYearly()
				for _, year := range []int{1990, 1991} { // The master searches once, and then follows the changes.
					c.runYears(year, year, false, nil, year)
					time.Sleep(5 * time.Minute)
					c.expectEnd(c.backfillReport(year), task.StatusDone)
				}
				_, again := backfillYears(t.Context(), c.queue, 1990, 1990, true)
				spec := reportSpec()
				spec.ScheduledAt = newYear(1990)
				report := c.submit(spec)
				c.expectWait(report, "its run "+again[0].Short()+" has not finished")
			})
		})
	}
}

// The steps that a client has created wait too. The timeout starts after the wait, and a started workflow stays started.
func TestSubmittedWorkflowWaitsForASchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		c.putYearly()
		spec := reportSpec()
		spec.ScheduledAt, spec.WorkflowTimeout = newYear(1990), task.Duration(10*time.Minute)
		w := must(c.queue.SubmitWorkflow(t.Context(), spec))
		time.Sleep(time.Hour)
		c.expectWait(w.ID, "waits for the schedule s")
		c.expectWait(w.Steps[0].ID, "waits for the schedule s")
		c.runYears(1990, 1990, false, nil, 1990)
		time.Sleep(5 * time.Second)
		must(0, c.queue.DeleteSchedule(t.Context(), "s"))
		c.setClock(time.Minute)
		c.expectEnd(w.ID, task.StatusDone)
	})
}

func TestWaitForAScheduleEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		ctx := t.Context()
		c.putYearly()
		withCleanup := reportSpec()
		cleanup := task.Step{Name: "cleanup", Spec: task.Spec{Handler: "unserved", Finally: true}}
		withCleanup.Workflow.Plan = append(withCleanup.Workflow.Plan, cleanup)
		cancelled, submitted, scheduled := c.submit(withCleanup), c.submit(reportSpec()), c.backfillReport(1990)
		c.control(ops.Cancel, cancelled)
		c.expectEnd(cancelled, task.StatusCancelled)

		must(0, c.queue.DeleteSchedule(ctx, "s"))
		for _, id := range []task.ID{submitted, scheduled} {
			if r := c.expectEnd(id, task.StatusFailed); !strings.Contains(r.Last.Error, "schedule s, because it does not exist") {
				t.Errorf("%s failed with %q", id, r.Last.Error)
			}
		}
		c.putYearly()
		for _, id := range []task.ID{submitted, scheduled} {
			c.expectWait(must(c.queue.Resume(ctx, id, retries.Changes{}))[0].As.ID, "has no successful run")
		}
		itself := task.Schedule{Cron: "@yearly", Spec: task.Inline(reportSpec().Encode())}
		if _, err := c.queue.PutSchedule(ctx, "s", itself); err == nil {
			t.Error("a schedule can wait for itself")
		}
	})
}

func TestRunWaitsForAnInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		time.Sleep(1500 * time.Millisecond)
		must(c.queue.PutSchedule(t.Context(), "s", task.Schedule{Cron: "@every 7m", Spec: `{"handler":"step"}`}))
		time.Sleep(10 * time.Minute)
		report := c.submit(reportSpec())
		c.expectWait(report, "has not finished")
		c.finishAttempts(nil)
		c.expectEnd(report, task.StatusDone)
	})
}

func TestScheduleListsItsMissedTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t, func(cfg *master.Config) { cfg.History = -1 })
		ctx, midnight := t.Context(), time.Now().UTC().Truncate(time.Hour)
		expectMissed := func(want ...int) {
			t.Helper()
			var hours []int
			for _, at := range must(c.queue.Schedule(ctx, "s")).MissedTimes {
				hours = append(hours, at.Hour())
			}
			if !slices.Equal(hours, want) {
				t.Errorf("the missed hours are %v, want %v", hours, want)
			}
		}
		must(c.queue.PutSchedule(ctx, "s", task.Schedule{Cron: "@yearly", Spec: `{"handler":"step"}`}))
		c.setClock(-4 * time.Hour)
		must(0, c.queue.Reschedule(ctx, "s", ops.Timing{Cron: "@hourly"}))
		c.setClock(0) // like an outage from 20:00 until midnight
		c.finishAttempts(nil)
		expectMissed(23, 22, 21)

		at := midnight.Add(-2 * time.Hour)
		must(0, c.queue.Backfill(ctx, "s", ops.Backfill{From: at, To: at}, func(ops.BackfillRun) error { return nil }))
		c.settle()
		c.finishAttempts(nil)
		time.Sleep(5 * time.Minute)
		must(0, c.queue.Reschedule(ctx, "s", ops.Timing{Cron: "@daily"}))
		expectMissed(23, 21)
	})
}
