package integration

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// incrementalLoad returns a workflow whose step "load" has an order key, and follows the step "extract".
func incrementalLoad() task.Spec {
	return task.Spec{Workflow: &task.Workflow{Plan: []task.Step{
		{Name: "extract", Spec: task.Spec{Handler: "step"}},
		{Name: "load", Spec: task.Spec{Name: "load", Handler: "step", OrderKey: "k"}, After: []task.StepAfter{{Step: 0}}},
	}}}
}

func (c *steppedCluster) schedule(cron, overlap string, spec task.Spec) {
	must(c.queue.PutSchedule(c.t.Context(), "s", task.Schedule{Cron: cron, Overlap: overlap, Spec: task.Inline(spec.WithRequires().Encode())}))
}

// succeed lets all attempts succeed for some rounds.
func (c *steppedCluster) succeed() {
	for range 12 {
		time.Sleep(time.Second)
		c.finishAttempts(nil)
	}
}

// loadedYears returns the scheduled years of the successful tasks named "load", in the order of their ends.
func (c *steppedCluster) loadedYears() (years []int) {
	var loads []ops.Task
	for t, err := range c.queue.All(c.t.Context(), submit.Query{Name: "load"}) {
		if must(t, err).Group == ops.GroupDone {
			loads = append(loads, t)
		}
	}
	slices.SortFunc(loads, func(a, b ops.Task) int { return a.Ended.Compare(b.Ended) })
	for _, t := range loads {
		years = append(years, t.Spec.ScheduledAt.Year())
	}
	return years
}

func TestLongScheduledRunWaitsForTheRepairOfAnEarlierRun(t *testing.T) {
	broken, twoKeyed := errors.New("broken"), incrementalLoad()
	twoKeyed.Workflow.Plan[0].Spec.OrderKey = "k"
	failures := map[string]struct {
		spec task.Spec
		fail func(*steppedCluster)
	}{
		"failed step":           {incrementalLoad(), func(c *steppedCluster) { c.finishAttempts(nil); c.finishAttempts(broken) }},
		"failed preceding step": {twoKeyed, func(c *steppedCluster) { c.finishAttempts(broken) }},
		"plain task":            {task.Spec{Name: "load", Handler: "step", OrderKey: "k"}, func(c *steppedCluster) { c.finishAttempts(broken) }},
	}
	repairs := map[string]func(*steppedCluster, task.ID){
		"resume": func(c *steppedCluster, id task.ID) {
			must(ops.RepairTask(c.t.Context(), c.queue, id, retries.PlanRequest{}))
		},
		"backfill": func(c *steppedCluster, _ task.ID) { backfillYears(c.t.Context(), c.queue, 1990, 1992, false) },
	}
	for failure, tt := range failures {
		for name, repair := range repairs {
			for _, overlap := range []string{"", task.OverlapQueue} {
				t.Run(failure+"/"+name+"/"+overlap, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						c := startSteppedCluster(t)
						c.schedule("@yearly", overlap, tt.spec)
						_, first := backfillYears(t.Context(), c.queue, 1990, 1990, false)
						c.settle()
						tt.fail(c)
						backfillYears(t.Context(), c.queue, 1991, 1992, false)
						c.succeed()
						time.Sleep(2 * retention)
						if got := c.loadedYears(); len(got) > 0 {
							t.Fatalf("%v overtook the failed run", got)
						}
						repair(c, first[0])
						c.succeed()
						if got, want := c.loadedYears(), []int{1990, 1991, 1992}; !slices.Equal(got, want) {
							t.Errorf("loaded %v, want %v", got, want)
						}
					})
				})
			}
		}
	}
}

func TestScheduledRunWarnsIfLaterRunsCanOvertakeItsStep(t *testing.T) {
	const warning = `later runs do not wait for load (2), because a skipped or cancelled step releases its order key; ` +
		`run "mw resume 0", and give the preceding steps the same order-key if their failure must block later runs`
	fail := func(c *steppedCluster, _ task.ID) { c.finishAttempts(errors.New("broken")) }
	for name, tt := range map[string]struct {
		change  func(*task.Spec)
		end     func(*steppedCluster, task.ID)
		loaded  []int
		warning string
	}{
		"skipped step": {func(*task.Spec) {}, fail, []int{1991}, warning},
		"timeout": {
			func(s *task.Spec) { s.WorkflowTimeout = task.Duration(5 * time.Minute) },
			func(*steppedCluster, task.ID) { time.Sleep(6 * time.Minute) }, []int{1991}, warning,
		},
		"cancelled run":  {func(*task.Spec) {}, func(c *steppedCluster, id task.ID) { c.control(ops.Cancel, id) }, []int{1991}, ""},
		"unneeded step":  {func(s *task.Spec) { s.Workflow.Plan[0].Spec.If = "scheduled.year > 1990" }, fail, []int{1991}, ""},
		"order-continue": {func(s *task.Spec) { s.Workflow.Plan[1].Spec.OrderContinue = true }, fail, []int{1991}, ""},
		"blocked key":    {func(s *task.Spec) { s.Workflow.Plan[0].Spec.OrderKey = "k" }, fail, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, spec := startSteppedCluster(t), incrementalLoad()
				tt.change(&spec)
				c.schedule("@yearly", task.OverlapQueue, spec)
				_, first := backfillYears(t.Context(), c.queue, 1990, 1990, false)
				c.settle()
				tt.end(c, first[0])
				backfillYears(t.Context(), c.queue, 1991, 1991, false)
				c.succeed()
				if got := c.loadedYears(); !slices.Equal(got, tt.loaded) {
					t.Errorf("loaded %v, want %v", got, tt.loaded)
				}
				if got := must(c.queue.Describe(t.Context(), first[0], ops.Lookups{})).Last.Warning; got != tt.warning {
					t.Errorf("the warning is %q, want %q", got, tt.warning)
				}
			})
		})
	}
}

func TestLongChangedWorkflowRepairsABlockedKeyOrIsRefused(t *testing.T) {
	renamed, extended, twoKeyed := incrementalLoad(), incrementalLoad(), incrementalLoad()
	renamed.Workflow.Plan[1].Name = "store"
	plan := extended.Workflow.Plan
	plan[1].After = []task.StepAfter{{Step: 1}}
	fix := task.Step{Name: "fix", Spec: task.Spec{Handler: "step", OrderKey: "k"}, After: []task.StepAfter{{Step: 0}}}
	extended.Workflow.Plan = slices.Insert(plan, 1, fix)
	twoKeyed.Workflow.Plan[0].Spec.OrderKey = "k"
	split := task.Spec{Workflow: &task.Workflow{Plan: slices.Clone(extended.Workflow.Plan)}}
	split.Workflow.Plan[2].Name = "store"
	repairs := map[string]func(*steppedCluster, task.ID, task.Spec) error{
		"resume": func(c *steppedCluster, id task.ID, file task.Spec) (refusal error) {
			must(0, c.queue.Repair(c.t.Context(), []task.ID{id}, retries.PlanRequest{File: &file}, func(_ ops.Rerun, err error) { refusal = err }))
			return refusal
		},
		"backfill": func(c *steppedCluster, _ task.ID, file task.Spec) error {
			c.schedule("@yearly", task.OverlapQueue, file)
			return c.queue.Backfill(c.t.Context(), "s", ops.Backfill{From: newYear(1990), To: newYear(1990)}, func(ops.BackfillRun) error { return nil })
		},
	}
	for change, tt := range map[string]struct {
		old, new task.Spec
		refusal  string
	}{
		"renamed step":    {incrementalLoad(), renamed, ""},
		"two keyed steps": {twoKeyed, twoKeyed, ""},
		"split step":      {incrementalLoad(), split, "keep the name of the blocking step"},
		"new keyed step":  {incrementalLoad(), extended, "remove order-key from fix"},
	} {
		for name, repair := range repairs {
			t.Run(change+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := startSteppedCluster(t)
					c.schedule("@yearly", task.OverlapQueue, tt.old)
					_, runs := backfillYears(t.Context(), c.queue, 1990, 1991, false)
					c.settle()
					c.finishAttempts(nil)
					c.finishAttempts(errors.New("broken"))
					c.succeed()
					err := repair(c, runs[0], tt.new)
					if tt.refusal != "" && err != nil && strings.Contains(err.Error(), tt.refusal) {
						return
					}
					if err != nil || tt.refusal != "" {
						t.Fatalf("the repair returned %v, want %q", err, tt.refusal)
					}
					c.succeed()
					if got, want := c.loadedYears(), []int{1990, 1991}; !slices.Equal(got, want) {
						t.Errorf("loaded %v, want %v", got, want)
					}
				})
			})
		}
	}
}

func TestUnneededOrCancelledScheduledStepBlocksNothing(t *testing.T) {
	for _, cancels := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, spec := startSteppedCluster(t), incrementalLoad()
			spec.Workflow.Plan[0].Spec.If = "scheduled.year > 1990"
			c.schedule("@yearly", task.OverlapQueue, spec)
			_, runs := backfillYears(t.Context(), c.queue, 1990, 1992, false)
			c.settle()
			want := []int{1991, 1992}
			if cancels {
				c.control(ops.Cancel, runs[1])
				want = want[1:]
			}
			c.succeed()
			if got := c.loadedYears(); !slices.Equal(got, want) {
				t.Errorf("loaded %v, want %v", got, want)
			}
		})
	}
}

// No run of a backfill expires before its turn, and the regular run obeys the overlap policy.
func TestRegularRunDuringAQueuedBackfill(t *testing.T) {
	for overlap, want := range map[string][]int{
		task.OverlapQueue: {1990, 1991, 1992, 1993, 2000},
		task.OverlapSkip:  {1990, 1991, 1992, 1993},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := startSteppedCluster(t) // The virtual time begins with the year 2000.
			c.schedule("2 0 1 1 *", overlap, task.Spec{Name: "load", Handler: "step", Expire: task.Duration(time.Minute)})
			backfillYears(t.Context(), c.queue, 1990, 1994, false)
			for range 5 {
				time.Sleep(45 * time.Second)
				c.finishAttempts(nil)
			}
			if got := c.loadedYears(); !slices.Equal(got, want) {
				t.Errorf("%s: loaded %v, want %v", overlap, got, want)
			}
		})
	}
}

// startWithoutMaster returns a cluster whose master cannot connect until the returned function is called.
func startWithoutMaster(t *testing.T) (_ *steppedCluster, connect func()) {
	var isReachable atomic.Bool
	c := startSteppedCluster(t, func(cfg *master.Config) {
		dial := cfg.Coordinator.Dial
		cfg.Coordinator.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if !isReachable.Load() {
				return nil, syscall.ECONNREFUSED
			}
			return dial(ctx, network, addr)
		}
	})
	return c, func() {
		isReachable.Store(true)
		time.Sleep(time.Minute)
	}
}

func TestBackfillWithoutAMasterKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, connect := startWithoutMaster(t)
		c.schedule("@yearly", "", incrementalLoad())
		want, _ := backfillYears(t.Context(), c.queue, 1990, 1995, false)
		connect()
		c.succeed()
		if got := c.loadedYears(); len(got) != 6 || !slices.Equal(got, want) {
			t.Errorf("loaded %v, want 1990 to 1995", got)
		}
	})
}

func TestRunThatExpiresBeforeItStartsBlocksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, connect := startWithoutMaster(t)
		spec := incrementalLoad()
		spec.Expire = task.Duration(5 * time.Minute)
		c.schedule("@yearly", "", spec)
		_, expired := backfillYears(t.Context(), c.queue, 1990, 1990, false)
		time.Sleep(6 * time.Minute)
		backfillYears(t.Context(), c.queue, 1991, 1992, false)
		connect()
		c.succeed()
		if got := c.loadedYears(); !slices.Equal(got, []int{1991, 1992}) {
			t.Errorf("loaded %v, want 1991 and 1992", got)
		}
		if got := must(c.queue.Describe(t.Context(), expired[0], ops.Lookups{})).State; got != string(task.StatusExpired) {
			t.Errorf("the run is %s, want expired", got)
		}
	})
}
