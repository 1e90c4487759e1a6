package submit_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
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

// A standby of mw 1.2 announces no capabilities. After a takeover, it would obey only the listed predecessors.
func TestSingletonsListWholeBacklogForOlderStandby(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c := &cluster{t: t, service: coordinator.Config{Servers: []string{zktest.NewServer(t).Addr()}, SessionTimeout: coordinator.LongTimeout}}
	m := must(master.New(master.Config{Coordinator: c.service}))
	c.run(m.Run)
	for m.View(ctx).Role != "leading" {
		select {
		case <-ctx.Done():
			t.Fatal("the master does not lead")
		case <-time.After(10 * time.Millisecond):
		}
	}

	const backlog = submit.ListedSingletons + 3
	listedByLast := func(name string) int {
		client := must(submit.Open(submit.Config{Coordinator: c.service}))
		defer client.Close()
		spec := workSpec(name)
		makeSingleton(&spec, name)
		last := must(client.SubmitMany(ctx, slices.Repeat([]task.Spec{spec}, backlog+1)))[backlog]
		return len(must(client.Specs(ctx, []task.ID{last.ID()}))[0].Spec.Before())
	}
	// A racingClient also lists the whole backlog if the master does not respond within a second.
	got := backlog
	for n, deadline := 0, time.Now().Add(time.Minute); got == backlog && time.Now().Before(deadline); n++ {
		got = listedByLast(fmt.Sprint("before-", n))
	}
	if got != submit.ListedSingletons {
		t.Errorf("without a standby, the singleton lists %d tasks, want %d", got, submit.ListedSingletons)
	}

	sessions := coordinator.NewClient(c.service)
	defer sessions.Close()
	term, _, err := must(sessions.Session(ctx)).Get(ctx, task.AssignPath)
	active := task.ParseTerm(must(term, err)).Direct
	announcement := must(http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/standby?addr=old:1&version=1.2.0-dev", nil))
	defer must(direct.Transport(active, active.Addr).RoundTrip(announcement)).Body.Close()
	if got := listedByLast("after"); got != backlog {
		t.Errorf("with an older standby, the singleton lists %d tasks, want %d", got, backlog)
	}
}
