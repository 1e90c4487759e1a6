package local_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

type scenarioStep struct {
	name string
	do   func(context.Context, *scenario, *submit.Client) error
}

// scenarioSteps are the client operations of the scenario, in order. Each step is safe to repeat
// after a crash.
var scenarioSteps = []scenarioStep{
	{"a task is done", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		return submitAndExpect(ctx, c, task.Spec{Handler: "succeed"}, task.StatusDone)
	}},
	{"a task has an idempotency key", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		return submitAndExpect(ctx, c, task.Spec{Key: "done", Handler: "succeed"}, task.StatusDone)
	}},
	{"a task is tried again", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		return submitAndExpect(ctx, c, task.Spec{Key: "retried", Handler: "try twice", Retries: 3}, task.StatusDone)
	}},
	{"retries are indexed", indexRetries},
	{"a task runs at most once", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		return submitAndExpect(ctx, c, task.Spec{Key: "once", Handler: "succeed", AtMostOnce: true}, task.StatusDone, task.StatusLost)
	}},
	{"a task is cancelled", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		h, err := c.Submit(ctx, task.Spec{Key: "cancelled", Handler: "wait"})
		if err != nil {
			return err
		}
		time.Sleep(time.Second) // wait until the task is assigned
		if err := h.Cancel(ctx); err != nil && !errors.Is(err, submit.ErrFinal) {
			return err
		}
		return expectStatus(ctx, h, task.StatusCancelled)
	}},
	{"the elements of an array are tried again", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		spec := task.Spec{Key: "many", Handler: "try twice", Retries: 3, Array: &task.Array{Count: 40, Values: []int{0}}}
		a, err := c.SubmitArray(ctx, spec, submit.Elements{Values: [][]byte{bytes.Repeat([]byte("1\n"), 40)}})
		if err != nil {
			return err
		}
		return expectStatus(ctx, a.Handle, task.StatusDone)
	}},
	{"a secret is created, replaced and removed", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		return errors.Join(c.SetSecret(ctx, "key", "first"), c.SetSecret(ctx, "key", "second"), c.RemoveSecret(ctx, "key"))
	}},
	{"a token is created and revoked", manageToken},
	{"a private secret is created, replaced and removed", managePrivateSecret},
	{"a remote worker runs a task, and another one disappears", runRemoteWorkers},
	{"webhooks are retried and then fail", deliverWebhooks},
	{"a held task is released", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		return submitAndRelease(ctx, c, task.Spec{Key: "held", Handler: "succeed", Held: true})
	}},
	{"a waiting task is edited", editWaitingTask},
	{"a debounced task is replaced", replaceWaitingTask},
	{"a key has a rate limit", rateLimitPerKey},
	{"a retry unblocks an order key", retryOrderedTask},
	{"a queue's settings are created, changed and removed", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		for _, weight := range []int{2, 3, 0} {
			if _, err := c.SetQueue(ctx, "night", func(q *task.Queue) { q.Weight = weight }); err != nil {
				return err
			}
		}
		return nil
	}},
	{"a limit is set, changed and removed, and a task starts within it", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		for _, starts := range []int64{2, 3} {
			if err := c.SetLimit(ctx, "api", task.Limit{Starts: starts, Per: task.Duration(time.Second)}); err != nil {
				return err
			}
		}
		err := submitAndExpect(ctx, c, task.Spec{Key: "limited", Handler: "succeed", Needs: task.Amounts{"api": 1}}, task.StatusDone)
		return errors.Join(err, c.RemoveLimit(ctx, "api"))
	}},
	{"a schedule makes a task each second", func(ctx context.Context, d *scenario, c *submit.Client) error {
		name := fmt.Sprint("tick", time.Now().UnixNano()) // use a new name, in case the previous client crashed
		if err := clustertest.StartTicks(ctx, c, name, task.Spec{Handler: "succeed"}); err != nil {
			return err
		}
		time.Sleep(2 * virtualTimeout) // allow time for a master failover
		return clustertest.StopTicks(ctx, c, d.shell, name)
	}},
	{"a schedule is made, changed and deleted", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		for _, cron := range []string{"@yearly", "@monthly"} {
			_, _, err := c.SetSchedule(ctx, "rare", func(s *task.Schedule, _ bool) error {
				s.Cron, s.Spec = cron, "true"
				return nil
			})
			if err != nil {
				return err
			}
		}
		if err := c.DeleteSchedule(ctx, "rare"); !errors.Is(err, submit.ErrNoSchedule) {
			return err
		}
		return nil
	}},
	{"a worker is drained and undrained", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		for _, draining := range []bool{true, false} {
			for {
				_, err := c.Drain(ctx, "w1", task.Drain{Draining: draining})
				if err == nil {
					break
				}
				if !errors.Is(err, submit.ErrNoWorker) {
					return err
				}
				time.Sleep(time.Second) // the worker is restarting
			}
		}
		return nil
	}},
	{"a worker is unhealthy for two reasons in turn, and recovers", func(ctx context.Context, d *scenario, _ *submit.Client) error {
		name, registration := task.NewInstance("sick"), task.Registration{Name: "sick", Slots: 1, Queues: []string{"none"}}
		_, err := d.shell.Multi(ctx,
			coordinator.CreateOp(task.WorkerPath(name), registration.Encode(), coordinator.Ephemeral),
			coordinator.CreateOp(task.AssignmentsPath(name), nil, coordinator.Persistent))
		if err != nil {
			return err
		}
		for _, registration.Unhealthy = range []string{"no mount", "no license", ""} {
			if _, err := d.shell.Multi(ctx, coordinator.SetOp(task.WorkerPath(name), registration.Encode(), coordinator.AnyVersion)); err != nil {
				return err
			}
			if err := awaitHealthReason(ctx, d.shell, name, registration.Unhealthy); err != nil {
				return err
			}
		}
		return d.shell.Delete(ctx, task.WorkerPath(name), coordinator.AnyVersion)
	}},
	{"tasks have dependencies", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		first, err := c.Submit(ctx, task.Spec{Key: "first", Handler: "succeed", Held: true})
		if err != nil {
			return err
		}
		then, err := c.Submit(ctx, task.Spec{Key: "then", Handler: "succeed", After: []task.After{{Task: first.ID()}}})
		if err != nil {
			return err
		}
		never, err := c.Submit(ctx, task.Spec{Key: "never", Handler: "succeed", After: []task.After{{Task: first.ID(), If: task.IfFailed}}})
		if err != nil {
			return err
		}
		if err := c.ReleaseMany(ctx, []task.ID{first.ID()}, func(task.ID, error) {}); err != nil {
			return err
		}
		return errors.Join(expectStatus(ctx, then, task.StatusDone), expectStatus(ctx, never, task.StatusSkipped))
	}},
	{"a client submits a workflow with a fan-out", submitWorkflow},
	{"the master creates the steps of a workflow", submitPlan},
	{"a workflow is cancelled", cancelWorkflow},
	{"a workflow with an element-wise dependency is resumed", resumeWorkflow},
	{"a finished task runs its hook", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		return submitWithHook(ctx, c, task.Spec{Key: "hooked", Handler: "succeed", OnSuccess: &task.Spec{Handler: "succeed"}}, task.StatusDone)
	}},
	{"an expired task runs its hook", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		spec := task.Spec{Key: "expired", Queue: "nobody", On: map[string]string{"no": "worker"}, Handler: "succeed", Expire: task.Duration(time.Second)}
		spec.OnFailure = &task.Spec{Handler: "succeed", Queue: task.DefaultQueue}
		return submitWithHook(ctx, c, spec, task.StatusExpired)
	}},
	{"a worker dies with its task", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		return submitAndExpect(ctx, c, task.Spec{Key: "dies", Handler: "end the worker"}, task.StatusDone)
	}},
	{"a worker dies while the death records are full", func(ctx context.Context, d *scenario, c *submit.Client) error {
		time.Sleep(time.Minute) // wait until the previous death is recorded
		filler := coordinator.CreateOp(records.DeathPathPrefix, nil, coordinator.Sequential)
		for range 4 {
			if _, err := d.shell.Multi(ctx, slices.Repeat([]coordinator.Op{filler}, records.KeepDeaths/4)...); err != nil {
				return err
			}
		}
		return submitAndExpect(ctx, c, task.Spec{Key: "dies too", Handler: "end the worker"}, task.StatusDone)
	}},
	{"a client that does not use the key index submits", func(ctx context.Context, d *scenario, c *submit.Client) error {
		spec := task.Spec{Key: "by hand", Handler: "succeed"}
		if _, err := d.shell.Create(ctx, task.PathPrefix, spec.Encode(), coordinator.Sequential); err != nil {
			return err
		}
		time.Sleep(time.Second)
		return submitAndExpect(ctx, c, spec, task.StatusDone)
	}},
	{"the next task ID was taken manually", func(ctx context.Context, d *scenario, c *submit.Client) error {
		h, err := c.Submit(ctx, task.Spec{Handler: "succeed"})
		if err != nil {
			return err
		}
		n, _ := task.ParseSeq(string(h.ID()))
		if _, err := d.shell.Create(ctx, task.Path((n + 2).TaskID()), []byte("true"), coordinator.Persistent); err != nil {
			return err
		}
		err = submitAndExpect(ctx, c, task.Spec{Handler: "succeed"}, task.StatusDone)
		if errors.Is(err, coordinator.ErrUnknownOutcome) {
			// An unknown outcome is acceptable: the client cannot rule out that a skipped task
			// number belonged to a deleted task.
			return nil
		}
		return err
	}},
	{"a hook's task ID was taken manually", func(ctx context.Context, d *scenario, c *submit.Client) error {
		spec := task.Spec{Key: "passes over", Handler: "succeed", Held: true, OnSuccess: &task.Spec{Handler: "succeed"}}
		h, err := c.Submit(ctx, spec)
		if err != nil {
			return err
		}
		n, _ := task.ParseSeq(string(h.ID()))
		// Occupy the number that the hook would get. It is n+3, because this create and the release
		// request each consume a sequence number.
		_, _ = d.shell.Create(ctx, task.Path((n + 3).TaskID()), []byte("true"), coordinator.Persistent)
		return errors.Join(submitAndRelease(ctx, c, spec), submitWithHook(ctx, c, spec, task.StatusDone))
	}},
	{"a task with an idempotency key was deleted manually", func(ctx context.Context, d *scenario, c *submit.Client) error {
		spec := task.Spec{Key: "deleted", Handler: "succeed", Held: true}
		h, err := c.Submit(ctx, spec)
		if err != nil {
			return err
		}
		// Ignore the error: the delete fails if an earlier client completed it before crashing.
		_ = d.shell.Delete(ctx, task.Path(h.ID()), coordinator.AnyVersion)
		return submitAndRelease(ctx, c, spec)
	}},
	{"an owner's limits change", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		for _, l := range []limits.Owner{{MaxRunning: new(2)}, {MaxRunning: new(1)}} {
			if err := c.SetOwnerLimits(ctx, "alice", l); err != nil {
				return err
			}
		}
		if err := submitAndExpect(ctx, c, task.Spec{Key: "owned", Handler: "succeed", Owner: "alice"}, task.StatusDone); err != nil {
			return err
		}
		return c.SetOwnerLimits(ctx, "alice", limits.Owner{})
	}},
	{"the owners' usage is saved", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		if _, err := c.SetQueue(ctx, "fair", func(q *task.Queue) { q.HalfLife = task.Duration(time.Hour) }); err != nil {
			return err
		}
		return submitAndExpect(ctx, c, task.Spec{Key: "fair", Handler: "succeed", Queue: "fair"}, task.StatusDone)
	}},
	{"a queue is full", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		spec := task.Spec{Key: "fills", Handler: "wait", Queue: "small", Held: true}
		if _, err := c.SetQueue(ctx, spec.Queue, func(q *task.Queue) { q.MaxWaiting = 1 }); err != nil {
			return err
		}
		if _, err := c.Submit(ctx, spec); err != nil {
			return err
		}
		time.Sleep(time.Minute) // allows for a failover
		spec.Key = ""
		if _, err := c.Submit(ctx, spec); !errors.Is(err, submit.ErrFull) {
			return fmt.Errorf("second submit: got %v, want ErrFull", err)
		}
		return nil
	}},
	{"tasks are cancelled and removed in bulk", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		handles, err := c.SubmitMany(ctx, []task.Spec{{Key: "bulk 1", Handler: "wait", Held: true}, {Key: "bulk 2", Handler: "wait", Held: true}})
		if err != nil {
			return err
		}
		var errs []error
		ids, answered := []task.ID{handles[0].ID(), handles[1].ID()}, func(_ task.ID, err error) { errs = append(errs, err) }
		errs = append(errs, c.CancelMany(ctx, ids, answered))
		errs = append(errs, c.RemoveMany(ctx, ids[:1], answered))
		time.Sleep(15 * time.Second) // the second task moves to the history
		errs = append(errs, c.RemoveMany(ctx, ids[1:], answered))
		if left, err := c.Specs(ctx, ids); err != nil || len(left) > 0 {
			return fmt.Errorf("removed tasks: got %v and %v, want none", left, err)
		}
		return errors.Join(errs...)
	}},
	{"finished tasks go into the history", func(ctx context.Context, _ *scenario, c *submit.Client) error {
		time.Sleep(time.Minute)
		return submitAndExpect(ctx, c, task.Spec{Key: "done", Handler: "succeed"}, task.StatusDone)
	}},
	{"the history is full", fillHistory},
}

// fillHistory runs tasks that exceed the history's size limit together.
func fillHistory(ctx context.Context, _ *scenario, c *submit.Client) error {
	for i := range 8 {
		noise := make([]byte, 1000)
		rand.NewChaCha8([32]byte{byte(i)}).Read(noise)
		spec := task.Spec{Key: fmt.Sprint("full", i), Handler: "succeed", Payload: must(json.Marshal(noise))}
		if err := submitAndExpect(ctx, c, spec, task.StatusDone); err != nil {
			return err
		}
	}
	time.Sleep(time.Minute)
	return submitAndExpect(ctx, c, task.Spec{Key: "done", Handler: "succeed"}, task.StatusDone)
}

// awaitHealthReason waits until a worker's health record has the given reason. A missing record has
// the reason "".
func awaitHealthReason(ctx context.Context, s *coordinator.Session, instance, want string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for record := range s.FollowData(ctx, workerhealth.Path+"/"+instance) {
		if workerhealth.Parse(record.Bytes).Reason == want {
			return nil
		}
	}
	return fmt.Errorf("the health record of %s never had the reason %q", instance, want)
}

// submitAndExpect submits a task and checks its final status.
func submitAndExpect(ctx context.Context, c *submit.Client, spec task.Spec, want ...task.Status) error {
	h, err := c.Submit(ctx, spec)
	if err != nil {
		return err
	}
	return expectStatus(ctx, h, want...)
}

// submitWithHook submits a task and waits for the task and its single hook to finish.
func submitWithHook(ctx context.Context, c *submit.Client, spec task.Spec, want task.Status) error {
	h, err := c.Submit(ctx, spec)
	if err != nil {
		return err
	}
	if err := expectStatus(ctx, h, want); err != nil {
		return err
	}
	hooks := 0
	for t, err := range c.All(ctx, submit.Query{}) {
		if err != nil {
			return err
		}
		if t.Spec.HookOf == h.ID() {
			hooks++
			if err := expectStatus(ctx, c.Handle(t.ID), task.StatusDone); err != nil {
				return err
			}
		}
	}
	if hooks != 1 {
		return fmt.Errorf("%s has %d hooks, want 1", h.ID(), hooks)
	}
	return nil
}

// submitAndRelease submits a held task, releases it, and waits until it is done.
func submitAndRelease(ctx context.Context, c *submit.Client, spec task.Spec) error {
	h, err := c.Submit(ctx, spec)
	if err != nil {
		return err
	}
	if err := c.ReleaseMany(ctx, []task.ID{h.ID()}, func(task.ID, error) {}); err != nil {
		return err
	}
	return expectStatus(ctx, h, task.StatusDone)
}

func expectStatus(ctx context.Context, h *submit.Handle, want ...task.Status) error {
	r, err := h.Wait(ctx)
	if err == nil && !slices.Contains(want, r.Status) {
		err = fmt.Errorf("%s is %s, want %v", h.ID(), r.Status, want)
	}
	return err
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
