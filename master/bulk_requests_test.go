package master_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (q *cluster) openClient(change ...func(*submit.Config)) *submit.Client {
	q.t.Helper()
	cfg := submit.Config{Coordinator: q.cfg}
	for _, c := range change {
		c(&cfg)
	}
	c, err := submit.Open(cfg)
	q.must(err)
	q.t.Cleanup(func() { c.Close() })
	return c
}

func (q *cluster) submitSpec(c *submit.Client, spec task.Spec) task.ID {
	q.t.Helper()
	h, err := c.Submit(q.t.Context(), spec)
	q.must(err)
	return h.ID()
}

type bulkMethod func(context.Context, []task.ID, func(task.ID, error)) error

// control calls a bulk method. It checks that each task is answered exactly once, with the error in
// the failures map or else with nil.
func (q *cluster) control(do bulkMethod, ids []task.ID, failures map[task.ID]error) {
	q.t.Helper()
	ctx, cancel := context.WithTimeout(q.t.Context(), waitTimeout)
	defer cancel()
	var answered []task.ID
	err := do(ctx, ids, func(id task.ID, err error) {
		if answered = append(answered, id); !errors.Is(err, failures[id]) {
			q.t.Errorf("%s: got %v, want %v", id, err, failures[id])
		}
	})
	if slices.Sort(answered); err != nil || !slices.Equal(answered, slices.Sorted(slices.Values(ids))) {
		q.t.Errorf("got %d answers and %v, want one for each of %d tasks", len(answered), err, len(ids))
	}
}

func (q *cluster) wantStates(c *submit.Client, ids []task.ID, want string) {
	q.t.Helper()
	tasks, err := c.Specs(q.t.Context(), ids)
	q.must(err)
	if n := len(tasks); n != len(ids) && want != "" || n > 0 && want == "" {
		q.t.Fatalf("%d of %d tasks exist, want the state %q", n, len(ids), want)
	}
	for _, t := range tasks {
		if t.State != want {
			q.t.Fatalf("%s is %s, want %s", t.ID, t.State, want)
		}
	}
}

func TestBulkCancelIsOneRequest(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		c, w := q.openClient(), q.worker("w", 1)
		ids := q.submit(600, "true")
		w.hasOnly(ids[0])
		q.must(w.report(q.t.Context(), ids[0], task.OutcomeDone, task.StatusDone))
		w.hasOnly(ids[1])
		for _, spec := range []task.Spec{
			{Shell: "true", Held: true},
			{Shell: "true", Delay: task.Duration(time.Hour)},
			{Shell: "true", After: []task.After{{Task: ids[1]}}},
			{Shell: "true", After: []task.After{{Task: ids[2], If: task.IfAny}}},
			{Shell: "true", Array: &task.Array{Count: 5}},
		} {
			ids = append(ids, q.submitSpec(c, spec))
		}
		missing := task.Seq(9999).TaskID()
		q.control(c.CancelMany, append(ids, missing), map[task.ID]error{ids[0]: submit.ErrFinal, missing: submit.ErrNoTask})
		q.wantStates(c, ids[1:], string(task.StatusCancelled))
		q.children(task.TasksPath, len(ids)+1)
		for _, id := range ids[2:20] {
			if got := q.outcomes(id); len(got) > 0 {
				t.Errorf("%s was assigned during the cancellation: %v", id, got)
			}
		}
	})
}

func TestBulkHoldsApplyInOrder(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		m, c := q.master(inMemory), q.openClient()
		ids := q.submit(300, "true")
		q.control(c.HoldMany, ids, nil)
		q.wantStates(c, ids, submit.StateHeld)
		w := q.worker("w", 2)
		q.control(c.ReleaseMany, ids[298:], nil)
		w.has(2)
		q.wantStates(c, ids[:298], submit.StateHeld)

		// These requests accumulate while there is no master.
		m.stop()
		q.submit(1, `{"control":"release","payload":{"tasks":"0-199"},"requires":["bulk"]}`)
		q.submit(1, `{"control":"hold","payload":{"tasks":"100-199"},"requires":["bulk"]}`)
		last := q.submit(1, `{"control":"release","payload":{"tasks":"199"},"requires":["bulk"]}`)[0]
		q.master(inMemory)
		q.ends(last, task.StatusDone)
		q.wantStates(c, append(ids[:100:100], ids[199]), submit.StateWaiting)
		q.wantStates(c, ids[100:199], submit.StateHeld)
	})
}

func TestInvalidBulkRequestFails(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.master(inMemory)
		for _, spec := range []string{
			`{"control":"cancel","payload":{"tasks":"9-1"},"requires":["bulk"]}`,
			`{"control":"cancel","requires":["bulk"]}`,
			`{"control":"explode","payload":{"tasks":"1"},"requires":["bulk"]}`,
		} {
			q.ends(q.submit(1, spec)[0], task.StatusFailed)
		}
	})
}

func TestRemove(t *testing.T) {
	for name, retention := range map[string]time.Duration{"in tasks": time.Hour, "in the history": time.Second} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				ctx := q.t.Context()
				q.leads(q.master(inMemory, func(c *master.Config) { c.Retention = retention }))
				c, w := q.openClient(), q.worker("w", 3)
				keyed := task.Spec{Shell: "true", Key: "k"}
				done, needed, kept := q.submitSpec(c, keyed), q.submitSpec(c, task.Spec{Shell: "true"}), q.submitSpec(c, task.Spec{Shell: "true"})
				w.has(3)
				for _, id := range []task.ID{done, needed, kept} {
					q.must(w.report(ctx, id, task.OutcomeDone, task.StatusDone))
				}
				array := q.submitSpec(c, task.Spec{Shell: "true", Array: &task.Array{Count: 5}})
				q.must(c.Handle(array).Cancel(ctx))
				time.Sleep(10 * time.Second)
				dependent := q.submitSpec(c, task.Spec{Shell: "true", Held: true, After: []task.After{{Task: needed}}})

				q.control(c.RemoveMany, []task.ID{done, needed, array, dependent},
					map[task.ID]error{needed: submit.ErrHasDependents, dependent: submit.ErrNotEnded})
				q.wantStates(c, []task.ID{done, array}, "")
				q.wantStates(c, []task.ID{needed, kept}, string(task.StatusDone))
				q.children(task.KeysPath, 0)
				q.children(records.RemovalsPath, 1)

				// The removed task succeeded, but nothing may treat it as a success.
				if r, err := c.Handle(done).Wait(ctx); !errors.Is(err, submit.ErrNoTask) {
					t.Errorf("Wait = %v, %v, want ErrNoTask", r, err)
				}
				q.ends(q.submitSpec(c, task.Spec{Shell: "true", After: []task.After{{Task: done}}}), task.StatusSkipped)
				if again := q.submitSpec(c, keyed); again == done {
					t.Errorf("the idempotency key still refers to %s", done)
				}
			})
		})
	}
}

func TestRemoveLeavesTimeToReadTheResult(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		c, ids := q.openClient(), q.submit(1500, "true")
		q.control(c.CancelMany, ids, nil)
		ended := time.Now()
		q.control(c.RemoveMany, ids, nil)
		if kept := time.Since(ended); kept < 4*time.Second {
			t.Errorf("the tasks were removed %s after they finished, want 5s", kept)
		}
		synctest.Wait()
		q.children(task.TasksPath, 2)
	})
}

func TestRemovalRecordsAreBounded(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.master(inMemory)
		_, err := q.s.Create(q.t.Context(), records.RemovalsPath, nil, coordinator.Persistent)
		q.must(err)
		for range 5 {
			_, err := q.s.Multi(q.t.Context(), slices.Repeat([]coordinator.Op{coordinator.CreateOp(records.RemovalPrefix, nil, coordinator.Sequential)}, records.KeepRemovals/5)...)
			q.must(err)
		}
		c, ids := q.openClient(), q.submit(1, "true")
		q.control(c.CancelMany, ids, nil)
		q.control(c.RemoveMany, ids, nil)
		names, _, err := q.s.Children(q.t.Context(), records.RemovalsPath)
		if err != nil || len(names) != records.KeepRemovals || slices.Min(names) != "removal-0000000001" {
			t.Errorf("got %d records and %v, want the newest %d", len(names), err, records.KeepRemovals)
		}
	})
}
