package clustertest_test

import (
	"cmp"
	"context"
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

var chaosWorkflowTime = flag.Duration("chaos.workflow-time", 4*time.Second, "how long TestLongScheduledWorkflowUnderKills kills processes")

// A schedule submits a workflow of five steps every second while masters, workers and servers are killed.
// Each tick must have one workflow, and each of its steps must have exactly one recorded outcome.
func TestLongScheduledWorkflowUnderKills(t *testing.T) {
	c := newChaos(t, cmp.Or(*chaosSeed, rand.Uint64()), clustertest.Config{Members: max(*chaosMembers, 1)})
	ctx, cancel := context.WithTimeout(t.Context(), *chaosWorkflowTime+3*time.Minute)
	defer cancel()
	step := func(name string, after ...task.StepAfter) task.Step {
		return task.Step{Name: name, Spec: task.Spec{Shell: "sleep 0.1"}, After: after}
	}
	plan := []task.Step{
		step("a"), step("b", task.StepAfter{Step: 0}), step("c", task.StepAfter{Step: 0}),
		step("d", task.StepAfter{Step: 1}, task.StepAfter{Step: 2}), step("e", task.StepAfter{Step: 3}),
	}
	must(0, clustertest.StartTicks(ctx, c.client, "tick", task.Spec{Workflow: &task.Workflow{Plan: plan}}.WithRequires()))(t)

	killing, stop := context.WithTimeout(ctx, *chaosWorkflowTime)
	defer stop()
	kinds := []string{"kill master", "kill worker", "kill server"}
	for i := 0; c.pause(killing, 300*time.Millisecond, time.Second); i++ {
		victims := [][]*clustertest.Process{c.masters, c.workers, c.cluster.Members()}[i%len(kinds)]
		must(0, c.restart(ctx, kinds[i%len(kinds)], pick(c.rng, victims)))(t)
	}
	must(0, c.cluster.AwaitServer(ctx))(t)
	session := openSession(t, c.cluster)
	c.awaitFirstTick(ctx)
	must(0, clustertest.StopTicks(ctx, c.client, session, "tick"))(t) // checks that there is one workflow per second

	ticks := make(map[time.Time]bool)
	var steps []task.ID
	for w, err := range c.client.All(ctx, submit.Query{Name: "tick"}) {
		ticks[must(w, err)(t).Spec.ScheduledAt] = true
		if r := must(c.client.Handle(w.ID).Wait(ctx))(t); r.Status != task.StatusDone {
			t.Errorf("%s is %s: %s", w.ID, r.Status, r.Last.Error)
		}
	}
	for s, err := range c.client.All(ctx, submit.Query{}) {
		if must(s, err)(t).Spec.StepOf != "" {
			steps = append(steps, s.ID)
		}
	}
	if len(steps) != len(plan)*len(ticks) {
		t.Errorf("%d ticks have %d steps, want %d each", len(ticks), len(steps), len(plan))
	}
	for _, r := range must(clustertest.ReadRecords(ctx, session, steps))(t) {
		if r.Recorded() != 1 || r.Status != task.StatusDone {
			t.Errorf("want one outcome: %v", r)
		}
	}
	t.Logf("%d ticks, %d steps, faults: %v", len(ticks), len(steps), c.faults)
}
