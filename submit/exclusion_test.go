package submit_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A contest is one round of a race. All tasks with its name must exclude each other.
type contest struct {
	ctx   context.Context
	setUp *submit.Client
	name  string
	apply func(spec *task.Spec, name string) // the rule
}

// A way prepares a contest, and returns the call with which a client takes part.
type way func(contest) func(*submit.Client) error

func (x contest) ruled(spec task.Spec) task.Spec {
	x.apply(&spec, x.name)
	return spec
}

func (x contest) task() task.Spec { return x.ruled(workSpec(x.name)) }

func (x contest) array() task.Spec {
	spec := workSpec(x.name)
	spec.Array = &task.Array{Count: 1}
	return x.ruled(spec)
}

func workflowOf(step task.Spec) task.Spec {
	return task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "step", Spec: step}}}}
}

func errorOf[T any](_ T, err error) error { return err }

func single(x contest) func(*submit.Client) error {
	return func(c *submit.Client) error { return errorOf(c.Submit(x.ctx, x.task())) }
}

// dependent depends on a task that is newer than its opponent's task.
func dependent(x contest) func(*submit.Client) error {
	return func(c *submit.Client) error {
		input, err := c.Submit(x.ctx, task.Spec{Handler: "work", Held: true, Expire: task.Duration(time.Millisecond)})
		if err != nil {
			return err
		}
		spec := x.task()
		spec.After = []task.After{{Task: input.ID(), If: task.IfAny}}
		return errorOf(c.Submit(x.ctx, spec))
	}
}

func batch(x contest) func(*submit.Client) error {
	other := x
	other.name += "-other"
	specs := []task.Spec{other.task(), x.task()}
	if specs[1].Singleton {
		specs = append(specs, x.task())
	}
	return func(c *submit.Client) error { return errorOf(c.SubmitMany(x.ctx, specs)) }
}

func wholeArray(x contest) func(*submit.Client) error {
	return func(c *submit.Client) error { return errorOf(c.SubmitArray(x.ctx, x.array(), submit.Elements{})) }
}

func submitsWorkflow(ctx context.Context, spec task.Spec) func(*submit.Client) error {
	return func(c *submit.Client) error {
		_, _, err := c.SubmitWorkflow(ctx, spec)
		return err
	}
}

func workflow(x contest) func(*submit.Client) error {
	return submitsWorkflow(x.ctx, x.ruled(workflowOf(workSpec(x.name))))
}

func step(x contest) func(*submit.Client) error { return submitsWorkflow(x.ctx, workflowOf(x.task())) }

// workflowAndStep applies the rule to both. The step has the contest's name plus a suffix.
func workflowAndStep(suffix string) way {
	return func(x contest) func(*submit.Client) error {
		step := workSpec(x.name)
		x.apply(&step, x.name+suffix)
		return submitsWorkflow(x.ctx, x.ruled(workflowOf(step)))
	}
}

// retries returns the call that retries a task, once that task has finished.
func (x contest) retries(h *submit.Handle) func(*submit.Client) error {
	must(h.Wait(x.ctx))
	original := must(x.setUp.Specs(x.ctx, []task.ID{h.ID()}))[0]
	return func(c *submit.Client) error {
		if original.Spec.Workflow != nil {
			_, _, err := c.Repairer().Workflow(x.ctx, h.ID(), retries.PlanRequest{FromStart: true, Original: true})
			return err
		}
		return errorOf(c.Repairer().Resubmit(x.ctx, original.Spec, must(original.Repeat()), submit.Elements{}))
	}
}

func retry(x contest) func(*submit.Client) error {
	return x.retries(must(x.setUp.Submit(x.ctx, x.task())))
}

func arrayRetry(x contest) func(*submit.Client) error {
	return x.retries(must(x.setUp.SubmitArray(x.ctx, x.array(), submit.Elements{})).Handle)
}

func workflowRetry(x contest) func(*submit.Client) error {
	w, _, err := x.setUp.SubmitWorkflow(x.ctx, x.ruled(workflowOf(workSpec(x.name))))
	return x.retries(must(w, err))
}

// schedule stores the contest's schedule, which is never due.
func (x contest) schedule(spec task.Spec) submit.Schedule {
	_, _, err := x.setUp.SetSchedule(x.ctx, x.name, func(s *task.Schedule, _ bool) error {
		s.Cron, s.Overlap, s.Spec = "@yearly", task.OverlapSkip, task.Inline(spec.WithRequires().Encode())
		return nil
	})
	return must(x.setUp.Schedule(x.ctx, must(x.name, err)))
}

func extraRun(queue bool) way {
	return func(x contest) func(*submit.Client) error {
		s := x.schedule(x.task())
		return func(c *submit.Client) error {
			return errorOf(c.SubmitExtraRun(x.ctx, s, submit.ExtraRun{Queue: queue}))
		}
	}
}

func runRetry(spec func(contest) task.Spec) way {
	return func(x contest) func(*submit.Client) error {
		return x.retries(must(x.setUp.SubmitExtraRun(x.ctx, x.schedule(spec(x)), submit.ExtraRun{})))
	}
}

var ways = map[string]way{
	"single": single, "dependent": dependent, "batch": batch, "array": wholeArray, "workflow": workflow, "step": step,
	"workflow and step": workflowAndStep(""), "workflow and other step": workflowAndStep("-step"),
	"retry": retry, "array retry": arrayRetry, "workflow retry": workflowRetry,
	"run": extraRun(false), "queued run": extraRun(true), "run retry": runRetry(contest.task), "array run retry": runRetry(contest.array),
	"workflow run retry": runRetry(func(x contest) task.Spec { return workflowOf(x.task()) }),
}

var (
	firstRuns = []string{"single", "dependent", "batch", "array", "workflow", "step"}
	allRuns   = slices.Concat(firstRuns, []string{"retry", "array retry", "workflow retry"})

	singletonRuns = slices.Concat(allRuns, []string{"workflow and step", "workflow and other step"})
)

func makeSingleton(s *task.Spec, name string) { s.Name, s.Singleton = name, true }

// The first way of a rule is the opponent of all others.
var rules = []struct {
	name    string
	apply   func(spec *task.Spec, name string)
	ways    []string
	runsAll bool // the rule delays a task instead of refusing it
}{
	{name: "key", ways: firstRuns, apply: func(s *task.Spec, name string) { s.Key = name }},
	{name: "key-for", ways: firstRuns, apply: func(s *task.Spec, name string) { s.Key, s.KeyFor = name, task.Duration(time.Minute) }},
	{name: "unique", ways: allRuns, apply: func(s *task.Spec, name string) { s.Key, s.Unique = name, true }},
	{name: "debounce", ways: []string{"single", "batch", "array", "workflow"}, apply: func(s *task.Spec, name string) {
		s.Key, s.Unique, s.Debounce = name, true, &task.Debounce{Replace: true}
	}},
	{name: "singleton", ways: singletonRuns, runsAll: true, apply: makeSingleton},
	{name: "overlap", ways: []string{"run", "queued run", "run retry", "array run retry", "workflow run retry"}, apply: func(*task.Spec, string) {}},
	{name: "array limit", ways: []string{"array retry"}, apply: func(s *task.Spec, _ string) { s.Array.Together = 1 }},
}

func isRefusal(err error) bool {
	_, isRunning := errors.AsType[*submit.RunningError](err)
	return isRunning || errors.Is(err, submit.ErrKeyUsed) || errors.Is(err, submit.ErrNotEnded)
}

// For each request of one client's submit, another client's whole submit runs just before that request.
func TestLongRacingClientsNeverOverlap(t *testing.T) {
	for _, rule := range rules {
		for _, mine := range rule.ways {
			for _, theirs := range slices.Compact([]string{mine, rule.ways[0]}) {
				t.Run(fmt.Sprintf("%s/%s against %s", rule.name, mine, theirs), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) { race(t, rule.apply, mine, theirs, rule.runsAll) })
				})
			}
		}
	}
}

func race(t *testing.T, rule func(*task.Spec, string), mine, theirs string, runsAll bool) {
	c := startCluster(t)
	a, b := c.open(), c.open()
	for n, wasInterrupted := 1, true; wasInterrupted; n++ {
		if n > 100 {
			t.Fatal("the number of requests keeps growing")
		}
		x := contest{ctx: t.Context(), setUp: b.Client, name: fmt.Sprint("contest-", n), apply: rule}
		submitA := ways[mine](x)
		submitB := submitA
		if theirs != mine {
			submitB = ways[theirs](x)
		}
		c.takeLoad(x.name)

		resultB := make(chan error, 1)
		runB := func() { resultB <- submitB(b.Client) }
		stop := a.interrupt(n, runB)
		errA := submitA(a.Client)
		if wasInterrupted = stop(); !wasInterrupted {
			runB()
		}
		accepted := 0
		for _, err := range []error{errA, <-resultB} {
			if err == nil {
				accepted++
			} else if !isRefusal(err) {
				t.Fatalf("before request %d: %v", n, err)
			}
		}

		time.Sleep(6 * workTime)
		l := c.takeLoad(x.name)
		if accepted == 0 || l.peak != 1 || l.running > 0 || runsAll && l.total < accepted {
			t.Fatalf("before request %d: %d submits were accepted and %d tasks ran, up to %d at a time", n, accepted, l.total, l.peak)
		}
	}
}

func TestRetryOfKeyForWaitsForNewHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t).open()
		x := contest{ctx: t.Context(), setUp: c.Client, name: "a", apply: func(s *task.Spec, name string) {
			s.Key, s.KeyFor = name, task.Duration(time.Second)
		}}
		retryFirst := retry(x)
		time.Sleep(2 * time.Second)
		holder := must(c.Submit(x.ctx, x.task()))
		if err := retryFirst(c.Client); !errors.Is(err, submit.ErrNotEnded) {
			t.Errorf("while the holder is unfinished, the retry returned %v, want a refusal", err)
		}
		must(holder.Wait(x.ctx))
		if err := retryFirst(c.Client); err != nil {
			t.Error(err)
		}
	})
}

// Both guards of such a retry depend on the version of /schedules.
func TestRetryOfLimitedSingletonArray(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t).open()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		x := contest{ctx: ctx, setUp: c.Client, name: "a", apply: func(s *task.Spec, name string) {
			s.Name, s.Singleton, s.Array.Together = name, true, 1
		}}
		if err := arrayRetry(x)(c.Client); err != nil {
			t.Error(err)
		}
	})
}

// Other tasks lie between the singletons, so that their numbers form no range.
func TestBacklogOfSingletonsIsLinearAndSurvivesCancellations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 60
		ctx, cluster := t.Context(), startCluster(t)
		c := cluster.open()
		spec := workSpec("solo")
		spec.Name, spec.Singleton = "solo", true
		specs := slices.Repeat([]task.Spec{spec, {Handler: "unserved"}}, n)
		specs[0].Held = true
		var ids []task.ID
		for pair := range slices.Chunk(must(c.SubmitMany(ctx, specs)), 2) {
			ids = append(ids, pair[0].ID())
		}
		for i, stored := range must(c.Specs(ctx, ids)) {
			if listed := len(stored.Spec.Before()); listed != min(i, 16) {
				t.Fatalf("singleton %d lists %d tasks, want %d", i, listed, min(i, 16))
			}
		}

		for _, id := range ids[1 : n-2] {
			if err := c.Handle(id).Cancel(ctx); err != nil {
				t.Fatal(err)
			}
		}
		cancelled := must(c.Specs(ctx, ids[n/2:][:1]))[0]
		retried := must(c.Repairer().Resubmit(ctx, cancelled.Spec, must(cancelled.Repeat()), submit.Elements{}))
		time.Sleep(5 * workTime)
		if l := cluster.takeLoad("solo"); l.total > 0 {
			t.Fatalf("%d singletons have overtaken the held singleton", l.total)
		}
		if reason := must(c.WaitsFor(ctx, ids[n-2])); reason.Task != ids[0] {
			t.Errorf("the reason is %+v, want one that names %s", reason, ids[0])
		}

		if err := c.ReleaseMany(ctx, ids[:1], func(task.ID, error) {}); err != nil {
			t.Fatal(err)
		}
		must(retried.Wait(ctx))
		if l := cluster.takeLoad("solo"); l.total != 4 || l.peak != 1 {
			t.Errorf("%d singletons ran, up to %d at a time; want 4, one at a time", l.total, l.peak)
		}
	})
}
