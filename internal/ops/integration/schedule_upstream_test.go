package integration

import (
	"errors"
	"fmt"
	"net/http/httptest"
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
		must(ops.RepairTask(t.Context(), c.queue, runs[0], retries.PlanRequest{}))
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
			c.expectWait(must(ops.RepairTask(ctx, c.queue, id, retries.PlanRequest{}))[0].As.ID, "has no successful run")
		}
		itself := task.Schedule{Cron: "@yearly", Spec: task.Inline(reportSpec().Encode())}
		if _, err := c.queue.PutSchedule(ctx, "s", itself); err == nil {
			t.Error("a schedule can wait for itself")
		}
	})
}

// Airflow's example of an ExternalTaskSensor has a parent and a child that both run every five minutes. The child waits
// for the parent's run with the same time, for at most ten minutes.
func TestAirflowSensorExample(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		ctx, first := t.Context(), time.Now().Truncate(5*time.Minute).Add(5*time.Minute)
		child := reportSpec()
		child.WaitTimeout, child.OnFailure = task.Duration(10*time.Minute), &task.Spec{Handler: "alert"}
		must(c.queue.PutSchedule(ctx, "s", task.Schedule{Cron: "*/5 * * * *", Spec: `{"handler":"step"}`}))
		must(c.queue.PutSchedule(ctx, "child", task.Schedule{Cron: "*/5 * * * *", Spec: task.Inline(child.WithRequires().Encode())}))
		latest := func(name string) task.ID { return must(c.queue.Schedule(ctx, name)).Task.ID }
		sleepUntil := func(d time.Duration) { time.Sleep(time.Until(first.Add(d))) }

		sleepUntil(time.Minute)
		c.expectWait(latest("child"), "has not finished")
		c.expectBlockedWaits(0)
		c.finishAttempts(nil)
		c.expectEnd(latest("child"), task.StatusDone)

		sleepUntil(6 * time.Minute)
		parent, waiter := latest("s"), latest("child")
		must(0, c.queue.PauseSchedule(ctx, "s", 0))
		must(0, c.queue.PauseSchedule(ctx, "child", 0))
		c.finishAttempts(errors.New("broken"))
		c.expectWait(waiter, "has failed")
		c.expectBlockedWaits(1)
		c.setClock(time.Minute) // A new term does not restart the limit.
		sleepUntil(14*time.Minute - 7*time.Second)
		c.expectWait(waiter, "has failed")
		c.expectBlockedWaits(1)

		r := c.expectEnd(waiter, task.StatusExpired)
		if text := r.Last.Error; !strings.Contains(text, "waited 10m0s for the schedule s") {
			t.Errorf("the run ended with %q", text)
		}
		c.expectBlockedWaits(0)
		c.expectMetric(`mw_tasks_ended_total{queue="default",name="child",status="expired"}`, 1)
		if hooks := must(c.queue.List(ctx, submit.Query{Name: "on-failure of " + waiter.Short()})); len(hooks.Tasks) != 1 {
			t.Errorf("the expired run has %d hooks, want 1", len(hooks.Tasks))
		}

		resumed := must(ops.RepairTask(ctx, c.queue, waiter, retries.PlanRequest{}))[0].As.ID
		c.expectWait(resumed, "has failed")
		must(ops.RepairTask(ctx, c.queue, parent, retries.PlanRequest{}))
		c.settle()
		c.finishAttempts(nil)
		c.expectEnd(resumed, task.StatusDone)
	})
}

// expectBlockedWaits fails unless the master's metrics count that many blocked waits.
func (c *steppedCluster) expectBlockedWaits(want int) {
	c.t.Helper()
	c.expectMetric("mw_schedule_waits_blocked", want)
}

// expectMetric fails unless a series of the master's metrics has the value.
func (c *steppedCluster) expectMetric(series string, want int) {
	c.t.Helper()
	time.Sleep(time.Second)
	page := httptest.NewRecorder()
	c.master.Metrics().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	if line := fmt.Sprintf("\n%s %d\n", series, want); !strings.Contains(page.Body.String(), line) {
		c.t.Fatalf("the metrics lack %q:\n%s", line, page.Body)
	}
}

func TestWaitTimeoutCoversOnlyTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		c.putYearly()
		spec := reportSpec()
		spec.ScheduledAt, spec.Delay, spec.WaitTimeout = newYear(1990), task.Duration(time.Hour), task.Duration(10*time.Minute)
		met := must(c.queue.SubmitWorkflow(t.Context(), spec.WithRequires()))
		spec.ScheduledAt = newYear(1991)
		unmet := must(c.queue.SubmitWorkflow(t.Context(), spec.WithRequires()))
		time.Sleep(69 * time.Minute)
		c.expectWait(unmet.ID, "has no successful run")
		c.runYears(1990, 1990, false, nil, 1990)
		time.Sleep(2 * time.Minute)
		c.expectEnd(met.ID, task.StatusDone)
		c.expectEnd(unmet.ID, task.StatusExpired)
		c.expectEnd(unmet.Steps[0].ID, task.StatusSkipped)
	})
}

func TestBlockedWaits(t *testing.T) {
	put := func(c *steppedCluster, name, cron, overlap string, after ...string) {
		spec := reportSpec()
		spec.AfterSchedules = after
		must(c.queue.PutSchedule(c.t.Context(), name, task.Schedule{Cron: cron, Overlap: overlap, Spec: task.Inline(spec.Encode())}))
	}
	for name, row := range map[string]struct {
		prepare func(*steppedCluster)
		reason  string
		blocked int
	}{
		"queued": {func(c *steppedCluster) {
			put(c, "s", "*/2 * * * *", task.OverlapQueue)
			put(c, "report", "5 * * * *", "", "s")
		}, "has not been submitted yet", 0},
		"skipped": {func(c *steppedCluster) {
			put(c, "s", "*/2 * * * *", task.OverlapSkip)
			put(c, "report", "5 * * * *", "", "s")
		}, "mw cron backfill s", 1},
		"paused": {func(c *steppedCluster) {
			put(c, "s", "4 * * * *", "")
			must(0, c.queue.PauseSchedule(c.t.Context(), "s", 0))
			put(c, "report", "5 * * * *", "", "s")
		}, "mw cron backfill s", 1},
		"behind a slow schedule": {func(c *steppedCluster) {
			put(c, "slow", "4 * * * *", "")
			put(c, "s", "30 * * * *", "")
			put(c, "report", "5 * * * *", "", "slow", "s")
		}, "mw cron backfill s", 1},
		"cycle": {func(c *steppedCluster) {
			put(c, "s", "5 * * * *", "", "report")
			put(c, "report", "5 * * * *", "", "s")
		}, "waits for this workflow", 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startSteppedCluster(t)
				row.prepare(c)
				time.Sleep(5*time.Minute + 30*time.Second)
				c.expectWait(must(c.queue.Schedule(t.Context(), "report")).Task.ID, row.reason)
				c.expectBlockedWaits(row.blocked)
			})
		})
	}
}

// A deployment at 5:00 falls between the times of a chain. The reported backfills let its first run succeed.
func TestMissingRunsOfAFirstDeployment(t *testing.T) {
	for _, cron := range []string{"0 2 * * *", "@every 24h"} {
		synctest.Test(t, func(t *testing.T) {
			c := startSteppedCluster(t)
			time.Sleep(5*time.Hour + 300*time.Millisecond)
			ctx, report := t.Context(), reportSpec()
			report.AfterSchedules = []string{"clean"}
			must(c.queue.PutSchedule(ctx, "s", task.Schedule{Cron: cron, Spec: `{"handler":"step"}`}))
			must(c.queue.PutSchedule(ctx, "clean", task.Schedule{Cron: "0 4 * * *", Spec: task.Inline(reportSpec().Encode())}))
			must(c.queue.PutSchedule(ctx, "report", task.Schedule{Cron: "0 6 * * *", Spec: task.Inline(report.Encode())}))
			find := func() []ops.MissingRun {
				return must(ops.NewScheduleGraph(must(c.queue.Schedules(ctx))).MissingRuns(ctx, c.queue, []string{"report"}, time.Now()))
			}
			missing := find()
			if len(missing) != 2 || missing[0].Schedule != "s" || missing[1].Schedule != "clean" {
				t.Fatalf("%s: the missing runs are %+v, want one of s and one of clean", cron, missing)
			}
			for _, m := range missing {
				must(0, c.queue.Backfill(ctx, m.Schedule, ops.Backfill{From: m.At, To: m.At}, func(ops.BackfillRun) error { return nil }))
				time.Sleep(5 * time.Second)
				c.finishAttempts(nil)
			}
			time.Sleep(5 * time.Minute)
			if missing := find(); len(missing) > 0 {
				t.Errorf("%s: after the backfills, the missing runs are %+v", cron, missing)
			}
			time.Sleep(55 * time.Minute)
			c.expectEnd(must(c.queue.Schedule(ctx, "report")).Task.ID, task.StatusDone)
		})
	}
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
