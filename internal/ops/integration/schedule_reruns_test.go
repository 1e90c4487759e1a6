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

// backfill returns the reports of a backfill of the schedule "s".
func (c *steppedCluster) backfill(from, to int, b ops.Backfill) (reports []ops.BackfillRun) {
	b.From, b.To = newYear(from), newYear(to)
	must(0, c.queue.Backfill(c.t.Context(), "s", b, func(r ops.BackfillRun) error {
		reports = append(reports, r)
		return nil
	}))
	c.settle()
	return reports
}

func TestRerunThatExpiresHalfwayIsAFailure(t *testing.T) {
	const limit = task.Duration(time.Minute)
	plan := func(spec task.Spec) *task.Workflow {
		return &task.Workflow{Plan: []task.Step{{Name: "load", Spec: spec}}}
	}
	single, array := task.Spec{Handler: "step"}, task.Spec{Handler: "step", Array: &task.Array{Count: 2}}
	for name, spec := range map[string]task.Spec{
		"workflow's timeout":  {Workflow: plan(single), WorkflowTimeout: limit},
		"workflow's deadline": {Workflow: plan(single), Expire: limit},
		"array step":          {Workflow: plan(array), WorkflowTimeout: limit},
		"task":                {Handler: "step", Expire: limit},
	} {
		for place, history := range map[string]time.Duration{"history": 24 * time.Hour, "ledger": -1} {
			t.Run(name+"/"+place, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := startSteppedCluster(t, func(cfg *master.Config) { cfg.History = history })
					c.schedule("@yearly", "", spec)
					c.backfill(1990, 1990, ops.Backfill{})
					c.succeed()
					c.backfill(1990, 1990, ops.Backfill{All: true})
					for _, pause := range []time.Duration{75 * time.Second, 10 * retention} {
						time.Sleep(pause)
						if got := c.backfill(1990, 1990, ops.Backfill{DryRun: true})[0]; got.Exists {
							t.Fatalf("after %v, the backfill omits the time: %+v", pause, got)
						}
					}
				})
			})
		}
	}
}

func TestDependentRunWaitsForARerunThatHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spec := startSteppedCluster(t), incrementalLoad()
		c.putYearly()
		spec.Owner, spec.WorkflowTimeout = "alice", task.Duration(time.Minute)
		c.schedule("@yearly", "", spec)
		c.backfill(1990, 1990, ops.Backfill{})
		c.succeed()
		rerun := c.backfill(1990, 1990, ops.Backfill{All: true})[0].Task
		time.Sleep(75 * time.Second)
		report := c.backfillReport(1990)
		c.expectWait(report, "mw resume "+rerun.Short())
		must(ops.RepairTask(t.Context(), c.queue, rerun, retries.PlanRequest{}))
		c.succeed()
		c.expectEnd(report, task.StatusDone)
	})
}

func TestBackfillNamesARerunThatHasDecidedNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spec := startSteppedCluster(t), incrementalLoad()
		c.schedule("@yearly", "", spec)
		first := c.backfill(1990, 1992, ops.Backfill{})
		c.succeed()
		cancelled := c.backfill(1990, 1990, ops.Backfill{All: true})[0].Task
		c.control(ops.Cancel, cancelled)
		spec.Workflow.Plan[0].Spec.Handler, spec.Expire = "unserved", task.Duration(time.Minute)
		notify := task.Step{Name: "notify", Spec: task.Spec{Handler: "step", Finally: true}, After: []task.StepAfter{{Step: 1, If: task.IfAny}}}
		spec.Workflow.Plan = append(spec.Workflow.Plan, notify)
		c.schedule("@yearly", "", spec)
		unstarted := c.backfill(1991, 1991, ops.Backfill{All: true})[0].Task
		time.Sleep(time.Minute)
		c.expectEnd(unstarted, task.StatusExpired)
		time.Sleep(10 * retention)

		for i, got := range c.backfill(1990, 1992, ops.Backfill{}) {
			if want := []task.ID{cancelled, unstarted, ""}[i]; !got.Exists || got.Stopped != want {
				t.Errorf("the report is %+v, want an omitted time with the stopped rerun %q", got, want)
			}
		}
		// The cancelled rerun may have overwritten what the first run had extracted.
		for i, got := range c.backfill(1990, 1992, ops.Backfill{Steps: []string{"load"}, DryRun: true}) {
			if want := []task.ID{cancelled, first[1].Task, first[2].Task}[i]; got.Resumes != want {
				t.Errorf("the report is %+v, want a resume of %s", got, want)
			}
		}
	})
}

func TestBackfillOfAStepQueuesBehindUnfinishedRuns(t *testing.T) {
	// With an order key, a step that runs again takes its old place, so its run must not wait for a later place.
	for key, want := range map[string][]int{"": {1991, 1990, 1992, 1990, 1991}, "k": {1991, 1990, 1990, 1991, 1992}} {
		synctest.Test(t, func(t *testing.T) {
			c, spec := startSteppedCluster(t), incrementalLoad()
			spec.Workflow.Plan[1].Spec.OrderKey = key
			c.schedule("@yearly", task.OverlapQueue, spec)
			c.backfill(1991, 1991, ops.Backfill{})
			c.succeed()
			c.backfill(1990, 1990, ops.Backfill{}) // The order of the IDs differs from the order of the times.
			c.succeed()
			time.Sleep(10 * retention)
			c.backfill(1992, 1992, ops.Backfill{})

			reports := c.backfill(1989, 1992, ops.Backfill{Steps: []string{"load"}})
			for i, refusal := range []string{"no stored run", "", "", "has not ended"} {
				if got := reports[i]; !strings.Contains(got.Refused, refusal) || (got.Task == "") != (refusal != "") {
					t.Errorf("order key %q: the report is %+v, want the refusal %q", key, got, refusal)
				}
			}
			c.succeed()
			got := c.loadedYears()
			if key != "" && len(got) == len(want) { // The first rerun may start before the second is submitted.
				slices.Sort(got[2:4])
			}
			if !slices.Equal(got, want) {
				t.Errorf("order key %q: loaded %v, want %v", key, got, want)
			}
		})
	}
}

func TestBackfillOfAStepCanAddAnOrderedStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spec := startSteppedCluster(t), incrementalLoad()
		c.schedule("@yearly", task.OverlapQueue, spec)
		c.backfill(1990, 1992, ops.Backfill{})
		c.succeed()
		check := task.Step{Name: "check", Spec: task.Spec{Handler: "step", OrderKey: "k"}, After: []task.StepAfter{{Step: 1}}}
		spec.Workflow.Plan = append(spec.Workflow.Plan, check)
		c.schedule("@yearly", task.OverlapQueue, spec)
		reports := c.backfill(1990, 1992, ops.Backfill{Steps: []string{"load"}})
		c.succeed()
		for _, r := range reports {
			c.expectEnd(r.Task, task.StatusDone)
		}
	})
}

func TestBackfillOfAStepRepairsABlockedOrderKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSteppedCluster(t)
		c.schedule("@yearly", task.OverlapQueue, incrementalLoad())
		c.backfill(1990, 1990, ops.Backfill{})
		c.finishAttempts(nil)
		c.finishAttempts(errors.New("broken"))
		c.backfill(1991, 1992, ops.Backfill{})
		c.succeed()
		c.backfill(1990, 1990, ops.Backfill{Steps: []string{"load"}})
		c.succeed()
		if got, want := c.loadedYears(), []int{1990, 1991, 1992}; !slices.Equal(got, want) {
			t.Errorf("loaded %v, want %v", got, want)
		}
	})
}

func TestResumeWithThePresentDefinitionReplacesTheWorkflowSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spec := startSteppedCluster(t), incrementalLoad()
		spec.WorkflowTimeout, spec.OnFailure = task.Duration(time.Minute), &task.Spec{Handler: "alert"}
		c.schedule("@yearly", "", spec)
		expired := c.backfill(1990, 1990, ops.Backfill{})[0].Task
		time.Sleep(10 * retention)
		c.schedule("@yearly", "", incrementalLoad())
		resume := func(how retries.PlanRequest) (rerun ops.Rerun) {
			must(0, c.queue.Repair(t.Context(), []task.ID{expired}, how, func(r ops.Rerun, err error) { rerun = must(r, err) }))
			return rerun
		}
		if _, err := ops.RepairTask(t.Context(), c.queue, expired, retries.PlanRequest{}); !errors.Is(err, submit.ErrDefinitionChanged) {
			t.Errorf("a resume without a choice: got %v, want ErrDefinitionChanged", err)
		}
		got := must(c.queue.Describe(t.Context(), resume(retries.PlanRequest{Current: true}).As.ID, ops.Lookups{})).Spec
		if got.WorkflowTimeout != 0 || got.OnFailure != nil || got.RetryOf != expired || !got.ScheduledAt.Equal(newYear(1990)) {
			t.Errorf("the new run has the spec %s", got.Encode())
		}
	})
}
