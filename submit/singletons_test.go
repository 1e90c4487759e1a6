package submit_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func singletonWorkflow(name, stepName string) task.Spec {
	step := workSpec("steps")
	makeSingleton(&step, stepName)
	spec := workflowOf(step)
	makeSingleton(&spec, name)
	return spec
}

func TestStepsDoNotWaitForTheirOwnSingletonWorkflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = submit.ListedSingletons + 2 // The master would order a longer backlog by age.
		cluster := startCluster(t)
		c := cluster.open()
		for range n {
			if err := submitsWorkflow(t.Context(), singletonWorkflow("a", "a"))(c.Client); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * n * workTime)
		if l := cluster.takeLoad("steps"); l.total != n || l.peak != 1 {
			t.Errorf("%d steps ran, up to %d at a time; want %d, one at a time", l.total, l.peak, n)
		}
	})
}

// Each workflow has the name of the other's step. One submit runs before each request of the other submit.
func TestOnlyDeadlockingSingletonWorkflowIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := startCluster(t)
		a, b := cluster.open(), cluster.open()
		refusals := 0
		for n, wasInterrupted := 1, true; wasInterrupted; n++ {
			errs := make(chan error, 2)
			submitB := func() { errs <- submitsWorkflow(t.Context(), singletonWorkflow("y", "x"))(b.Client) }
			stop := a.interrupt(n, submitB)
			errs <- submitsWorkflow(t.Context(), singletonWorkflow("x", "y"))(a.Client)
			if wasInterrupted = stop(); !wasInterrupted {
				submitB()
			}
			accepted := 2
			for _, err := range []error{<-errs, <-errs} {
				if err == nil {
					continue
				}
				if !wasInterrupted || !strings.Contains(err.Error(), "would deadlock") {
					t.Fatalf("before request %d: %v", n, err)
				}
				accepted--
				refusals++
			}
			time.Sleep(4 * workTime)
			if l := cluster.takeLoad("steps"); l.total != accepted || l.peak != 1 {
				t.Fatalf("before request %d: %d workflows were accepted and %d ran, up to %d at a time", n, accepted, l.total, l.peak)
			}
		}
		if refusals == 0 {
			t.Error("no order of the requests led to the deadlock")
		}
	})
}

func TestRetryOfStepWaitsForDependentOfItsFinishedWorkflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cluster := t.Context(), startCluster(t)
		c := cluster.open()
		spec := workSpec("solo")
		makeSingleton(&spec, "solo")
		w, steps, err := c.SubmitWorkflow(ctx, workflowOf(spec))
		must(must(w, err).Wait(ctx))
		retry := must(must(c.Specs(ctx, []task.ID{steps[0].ID()}))[0].Repeat())
		spec.After = []task.After{{Task: w.ID()}}
		must(c.Submit(ctx, spec))
		must(must(c.Submit(ctx, retry)).Wait(ctx))
		if l := cluster.takeLoad("solo"); l.total != 3 || l.peak != 1 {
			t.Errorf("%d singletons ran, up to %d at a time; want 3, one at a time", l.total, l.peak)
		}
	})
}

func TestScheduledSingletonsRunOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cluster := t.Context(), startCluster(t)
		c := cluster.open()
		spec := workSpec("solo")
		makeSingleton(&spec, "solo")
		_, _, err := c.SetSchedule(ctx, "solo", func(s *task.Schedule, _ bool) error {
			s.Cron, s.Spec = "* * * * *", task.Inline(spec.WithRequires().Encode())
			return nil
		})
		spec.Held = true
		first := must(c.Submit(ctx, must(spec, err)))
		time.Sleep(3*time.Minute + 10*time.Second)
		if l := cluster.takeLoad("solo"); l.total > 0 {
			t.Fatalf("%d runs have overtaken the held singleton", l.total)
		}
		if err := c.ReleaseMany(ctx, []task.ID{first.ID()}, func(task.ID, error) {}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * workTime)
		if l := cluster.takeLoad("solo"); l.total != 4 || l.peak != 1 {
			t.Errorf("%d singletons ran, up to %d at a time; want 4, one at a time", l.total, l.peak)
		}
	})
}

func TestSingletonListsOnlyItsNewestPredecessors(t *testing.T) {
	t.Parallel()
	const backlog = submit.ListedSingletons + 3
	c, spec := open(t, server(t)), workSpec("a")
	makeSingleton(&spec, "a")
	last := must(c.SubmitMany(t.Context(), slices.Repeat([]task.Spec{spec}, backlog+1)))[backlog]
	stored := must(c.Specs(t.Context(), []task.ID{last.ID()}))[0].Spec
	if n := len(stored.Before()); n != submit.ListedSingletons || !stored.BehindOlder {
		t.Errorf("the singleton lists %d tasks, BehindOlder = %v; want %d and true", n, stored.BehindOlder, submit.ListedSingletons)
	}
}
