package queuemodel

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// A scene runs one workflow whose steps take 10 seconds each, and records what has run.
type scene struct {
	*cluster
	ctx context.Context

	mu     sync.Mutex // protects the fields below against handlers
	ran    []string
	alerts []string
	broken []string // step names, or elements such as load.2
	list   string   // the result of every step
}

func inScene(t *testing.T, test func(*scene)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		s := &scene{ctx: ctx}
		s.cluster = startCluster(t, 4, map[string]worker.Handler{"work": s.work, "alert": s.alert})
		test(s)
	})
}

func (s *scene) work(ctx context.Context, t worker.Task) ([]byte, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(10 * time.Second):
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ran = append(s.ran, t.Name)
	if slices.Contains(s.broken, t.Name) || slices.Contains(s.broken, t.Name+"."+strconv.Itoa(t.Index)) {
		return nil, errors.New("broken")
	}
	return nil, t.SetResult([]byte(s.list))
}

func (s *scene) alert(_ context.Context, t worker.Task) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.alerts = append(s.alerts, t.EndedOutput)
	return nil, nil
}

func (s *scene) set(list string, broken ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list, s.broken = list, broken
}

func step(name string, spec task.Spec, after ...task.StepAfter) task.Step {
	spec.Name, spec.Handler = name, "work"
	return task.Step{Name: name, Spec: spec, After: after}
}

func (s *scene) submit(spec task.Spec, plan ...task.Step) ops.WorkflowRef {
	spec.Workflow, spec.OnFailure = &task.Workflow{Plan: plan}, &task.Spec{Handler: "alert"}
	return must(s.queue.SubmitWorkflow(s.ctx, must(workflow.Prepare(spec))))
}

func (s *scene) control(action ops.Action, id task.ID) {
	s.t.Helper()
	if err := ops.ControlOne(s.ctx, s.queue, action, id); err != nil {
		s.t.Fatalf("%s %s: %v", action, id, err)
	}
}

func (s *scene) resume(id task.ID) task.ID {
	return must(ops.RepairTask(s.ctx, s.queue, id, retries.PlanRequest{}))[0].As.ID
}

func (s *scene) failOver() {
	s.stopMaster()
	s.startMaster()
}

// expect lets a minute pass. It checks the task's state, and the steps that have run since the last call.
func (s *scene) expect(id task.ID, state, ran string) {
	s.t.Helper()
	advance(time.Minute)
	got := must(s.queue.Lookup(s.ctx, []task.ID{id}))[0].State
	s.mu.Lock()
	defer s.mu.Unlock()
	if names := strings.Join(s.ran, " "); got != state || names != ran {
		s.t.Errorf("%s is %s after %q, want %s after %q", id, got, names, state, ran)
	}
	s.ran = nil
}

// expectAlerts checks that each alert so far contains the corresponding text.
func (s *scene) expectAlerts(want ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.EqualFunc(s.alerts, want, strings.Contains) {
		s.t.Errorf("got the alerts %q, want %q", s.alerts, want)
	}
}

func TestRepairsRepeatUndoneSetup(t *testing.T) {
	inScene(t, func(s *scene) {
		s.set("", "load")
		w := s.submit(task.Spec{}, step("lock", task.Spec{}), step("load", task.Spec{}, task.StepAfter{Step: 0}),
			step("unlock", task.Spec{Finally: true}, task.StepAfter{Step: 0}))
		s.expect(w.ID, "failed", "lock load unlock")
		s.expect(s.resume(w.ID), "failed", "lock load unlock")
		s.set("", "unlock")
		s.expect(s.resume(w.ID), "failed", "lock load unlock")
		s.set("")
		s.expect(s.resume(w.ID), "done", "unlock")
	})
}

func TestResumeReusesStepsThatFinallyStepOnlyReads(t *testing.T) {
	for name, reads := range map[string]task.StepAfter{"after-any": {If: task.IfAny}, "each-from": {Each: task.EachItem}} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				s.set(`["a"]`, "load")
				w := s.submit(task.Spec{}, step("fetch", task.Spec{}), step("load", task.Spec{}, task.StepAfter{Step: 0}),
					step("report", task.Spec{Finally: true}, reads))
				s.expect(w.ID, "failed", "fetch load report")
				s.set(`["a"]`)
				s.expect(s.resume(w.ID), "done", "load report")
			})
		})
	}
}

func TestRetryOfStepRepeatsUndoneSetup(t *testing.T) {
	inScene(t, func(s *scene) {
		s.set("", "load")
		w := s.submit(task.Spec{}, step("lock", task.Spec{}), step("load", task.Spec{}, task.StepAfter{Step: 0}),
			step("unlock", task.Spec{Finally: true}, task.StepAfter{Step: 0}))
		s.expect(w.ID, "failed", "lock load unlock")
		s.set("")
		var retry task.ID
		must(0, s.queue.Repair(s.ctx, []task.ID{w.Steps[1].ID}, retries.PlanRequest{Retry: true}, func(r ops.Rerun, err error) {
			retry = must(r, err).As.ID
		}))
		s.expect(retry, "done", "lock load unlock")
	})
}

func TestFailedTeardownAfterCancelAlerts(t *testing.T) {
	inScene(t, func(s *scene) {
		s.set("", "clean")
		w := s.submit(task.Spec{}, step("work", task.Spec{}), step("clean", task.Spec{Finally: true}))
		advance(time.Second)
		if err := ops.CancelOne(s.ctx, s.queue, w.Ref); err != nil {
			s.t.Errorf("cancel: got %v, want success", err)
		}
		s.expect(w.ID, "failed", "clean")
		s.expectAlerts("step clean")
	})
}

func TestMissingSecretStopsOnlyStepsThatNeedIt(t *testing.T) {
	inScene(t, func(s *scene) {
		secrets := map[string]string{"DB": "db"}
		w := s.submit(task.Spec{Secrets: secrets}, step("load", task.Spec{}), step("clean", task.Spec{Finally: true}),
			step("log-out", task.Spec{Finally: true, Secrets: secrets}))
		s.expect(w.ID, "failed", "clean")
		s.expectAlerts("the secret db does not exist")
	})
}

func TestTimeoutAlertNamesUnfinishedSteps(t *testing.T) {
	inScene(t, func(s *scene) {
		w := s.submit(task.Spec{Timeout: task.Duration(15 * time.Second)},
			step("gate", task.Spec{Held: true}), step("fetch", task.Spec{}), step("load", task.Spec{}, task.StepAfter{Step: 1}))
		s.expect(w.ID, "expired", "fetch")
		s.expectAlerts("unfinished steps: load (3), gate (1)")
	})
}

func TestFailureIsReportedDuringApproval(t *testing.T) {
	for _, alerts := range [][]string{{"step audit"}, {"step audit", "step deploy"}} {
		t.Run(alerts[len(alerts)-1], func(t *testing.T) {
			inScene(t, func(s *scene) {
				s.set("", "audit", strings.TrimPrefix(alerts[len(alerts)-1], "step "))
				w := s.submit(task.Spec{}, step("audit", task.Spec{}), step("deploy", task.Spec{Held: true}),
					step("publish", task.Spec{Held: true}, task.StepAfter{Step: 0}))
				s.expect(w.ID, "waiting", "audit")
				s.expectAlerts(alerts[0])
				s.failOver()
				s.expect(w.ID, "waiting", "")
				s.control(ops.Release, w.Steps[1].ID)
				s.expect(w.ID, "failed", "deploy")
				s.expectAlerts(alerts...)
			})
		})
	}
}

func TestPauseIsNotApproval(t *testing.T) {
	inScene(t, func(s *scene) {
		first := task.StepAfter{Step: 0}
		w := s.submit(task.Spec{}, step("build", task.Spec{}), step("check", task.Spec{}, first), step("deploy", task.Spec{Held: true}, first),
			step("before", task.Spec{}, first), step("during", task.Spec{}, first))
		advance(time.Second)
		s.control(ops.Hold, w.Steps[3].ID)
		s.control(ops.Hold, w.ID)
		s.control(ops.Hold, w.Steps[4].ID)
		s.expect(w.ID, "held", "build")
		s.failOver()
		s.control(ops.Release, w.ID)
		s.expect(w.ID, "waiting", "check")
	})
}

func TestPauseHoldsStepsThatTheMasterIsCreating(t *testing.T) {
	inScene(t, func(s *scene) {
		plan := []task.Step{step("build", task.Spec{Delay: task.Duration(time.Second)}), step("deploy", task.Spec{}, task.StepAfter{Step: 0})}
		id := must(s.queue.Submit(s.ctx, task.Spec{Workflow: &task.Workflow{Plan: plan}})).ID
		s.control(ops.Hold, id)
		s.expect(id, "held", "")
		s.control(ops.Release, id)
		s.expect(id, "done", "build deploy")
	})
}

func TestKeyOfTeardownMatchesStepWithoutRecord(t *testing.T) {
	inScene(t, func(s *scene) {
		plan := func() []task.Step {
			return []task.Step{step("lock", task.Spec{}), step("unlock", task.Spec{Finally: true, Key: "k"}, task.StepAfter{If: task.IfAny})}
		}
		old := must(s.queue.SubmitWorkflow(s.ctx, task.Spec{Workflow: &task.Workflow{Plan: plan()}})) // Prepare adds the record.
		s.expect(old.ID, "done", "lock unlock")
		if got := s.submit(task.Spec{}, plan()...).Steps[1].ID; got != old.Steps[1].ID {
			t.Errorf("the step is %s, want %s", got, old.Steps[1].ID)
		}
	})
}

func TestResumeKeepsPauseApartFromGates(t *testing.T) {
	inScene(t, func(s *scene) {
		first := task.StepAfter{Step: 0}
		w := s.submit(task.Spec{}, step("build", task.Spec{}), step("deploy", task.Spec{Held: true}, first), step("check", task.Spec{}, first))
		advance(time.Second)
		s.control(ops.Hold, w.ID)
		s.control(ops.Cancel, w.ID)
		next := s.resume(w.ID)
		s.expect(next, "held", "")
		s.control(ops.Release, next)
		s.expect(next, "waiting", "build check")
	})
}

func TestHeldWorkflowEndsWithItsLastStep(t *testing.T) {
	for name, failsOver := range map[string]bool{"one master": false, "failover": true} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				w := s.submit(task.Spec{}, step("build", task.Spec{}), step("clean", task.Spec{Finally: true}))
				unstarted := s.submit(task.Spec{Delay: task.Duration(5 * time.Second)}, step("late", task.Spec{Finally: true}))
				advance(time.Second)
				s.control(ops.Hold, w.ID)
				s.control(ops.Hold, unstarted.ID)
				if failsOver {
					s.failOver()
				}
				s.expect(w.ID, "done", "build clean")
				s.control(ops.Release, unstarted.ID)
				s.expect(unstarted.ID, "done", "late")
			})
		})
	}
}

func TestTwoListsAreNeverMerged(t *testing.T) {
	inScene(t, func(s *scene) {
		s.set(`["a", "b"]`, "load.2")
		w := s.submit(task.Spec{}, step("list", task.Spec{}), step("load", task.Spec{}, task.StepAfter{Each: task.EachItem}))
		s.expect(w.ID, "failed", "list load load")
		s.set(`["x", "y", "z"]`, "load.1")
		var next task.ID
		must(0, s.queue.Repair(s.ctx, []task.ID{w.ID}, retries.PlanRequest{From: []string{"list"}}, func(r ops.Rerun, err error) {
			next = must(r, err).As.ID
		}))
		s.expect(next, "failed", "list load load load")
		check := func(status task.Status, done int) {
			r := must(ops.ReadRepairedArray(s.ctx, s.queue, w.Steps[1].ID))
			waited := must(s.queue.WaitWithRetries(s.ctx, w.Steps[1]))
			if r.Status != status || waited.Status != status || r.Counts.All() != 3 || r.Counts.Done != done {
				s.t.Errorf("the first array is %s and %s with %+v, want %s with %d of 3 done", r.Status, waited.Status, r.Counts, status, done)
			}
		}
		check(task.StatusFailed, 2)
		s.set("")
		s.expect(s.resume(w.ID), "done", "load")
		check(task.StatusDone, 3)
	})
}

func TestResumeRunsSkippedOutsideDependents(t *testing.T) {
	inScene(t, func(s *scene) {
		s.set("", "load")
		w := s.submit(task.Spec{}, step("load", task.Spec{}))
		outside := must(s.queue.Submit(s.ctx, task.Spec{Name: "report", Handler: "work", After: []task.After{{Task: w.ID}}}))
		s.expect(outside.ID, "skipped", "load")
		s.set("")
		reruns := must(ops.RepairTask(s.ctx, s.queue, w.ID, retries.PlanRequest{}))
		s.expect(reruns[len(reruns)-1].As.ID, "done", "load report")
	})
}
