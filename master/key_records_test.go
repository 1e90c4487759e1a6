package master_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// historyLimits lists the ways in which a task leaves the history within a few hours.
var historyLimits = map[string]func(*master.Config){
	"full":     func(c *master.Config) { c.Retention, c.HistoryBytes = 10*time.Second, 1 },
	"short":    func(c *master.Config) { c.Retention, c.History = 10*time.Second, time.Second },
	"disabled": func(c *master.Config) { c.Retention, c.History = 10*time.Second, -1 },
}

func (q *cluster) submitter() *submit.Client {
	c, err := submit.Open(submit.Config{Coordinator: q.cfg})
	q.must(err)
	q.t.Cleanup(func() { c.Close() })
	return c
}

func (q *cluster) submitWith(c *submit.Client, spec task.Spec) *submit.Handle {
	q.t.Helper()
	h, err := c.Submit(q.t.Context(), spec)
	q.must(err)
	return h
}

// shutDownFor advances virtual time while the server is stopped, because its ticks cost much CPU over hours. The caller
// must first stop its masters and close its clients.
func (q *cluster) shutDownFor(d time.Duration) {
	q.s.Close()
	q.server.Stop()
	time.Sleep(d)
	q.server.Restart()
	q.s = q.connect(q.cfg)
}

func TestKeyOutlastsTheHistoryForADay(t *testing.T) {
	for name, limit := range historyLimits {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				ctx, c := q.t.Context(), q.submitter()
				specs := map[task.Status]task.Spec{
					task.StatusDone:      {Key: "invoice", Shell: strings.Repeat("x", 5000), Labels: map[string]string{"trace/id": "1"}},
					task.StatusCancelled: {Key: "886313e1-3b8a-4372-9b90-0c9aee199e5d", Shell: "true"},
				}
				ids := make(map[task.Status]task.ID)
				for state, spec := range specs {
					ids[state] = q.submitWith(c, spec).ID()
					q.end(state, ids[state])
				}
				q.end(task.StatusDone, q.submitWith(c, task.Spec{Shell: "true"}).ID())
				q.end(task.StatusDone, q.submitWith(c, task.Spec{Shell: "true", Key: "sync", Unique: true}).ID())
				m := q.master(inMemory, limit)
				time.Sleep(65 * time.Minute) // The master applies the age limit once an hour.
				q.children(task.HistoryPath, 0)
				q.children(task.KeysPath, 2)
				m.stop()
				c.Close()
				q.shutDownFor(22 * time.Hour)
				m, c = q.master(inMemory, limit), q.submitter()
				time.Sleep(5 * time.Minute)

				for state, spec := range specs {
					if spec.Labels != nil {
						spec.Labels = map[string]string{"trace/id": "2"}
						if name != "full" { // A digest without labels needs the definition, for which that history has no room.
							spec.Labels["request"] = "2"
						}
					}
					h := q.submitWith(c, spec)
					r, err := h.Wait(ctx)
					if err != nil || !h.Joined() || h.ID() != ids[state] || r.Status != state {
						q.t.Errorf("a repeat got %s in the state %q, %v; want %s in the state %q", h.ID(), r.Status, err, ids[state], state)
					}
					if _, isPartial := errors.AsType[*submit.PartialError](h.Output(ctx, r, submit.Stdout, new(strings.Builder))); !isPartial {
						q.t.Errorf("the deleted output of %s is not reported as missing", h.ID())
					}
					spec.Shell = "other"
					if _, err := c.Submit(ctx, spec); !errors.Is(err, submit.ErrKeyUsed) {
						q.t.Errorf("other work with the key %s: %v, want ErrKeyUsed", spec.Key, err)
					}
				}

				m.stop()
				c.Close()
				q.shutDownFor(time.Hour)
				q.master(inMemory, limit)
				time.Sleep(5 * time.Minute)
				q.children(records.KeyRecordsPath, 0)
				q.children(task.KeysPath, 0)
				if q.submitWith(q.submitter(), specs[task.StatusDone]).Joined() {
					q.t.Error("the key is still in use after a day")
				}
			})
		})
	}
}

func TestFullBudgetRefusesOnlyNewKeys(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, c := q.t.Context(), q.submitter()
		small := func(c *master.Config) { c.MemoryBudget = 200_000 }
		old, next := task.Spec{Key: "a", Shell: "true"}, task.Spec{Key: "b", Shell: "true"}
		id := q.submitWith(c, old).ID()
		ids := []task.ID{id}
		for n := range 200 {
			ids = append(ids, q.submitWith(c, task.Spec{Key: strconv.Itoa(n), Shell: "true"}).ID())
		}
		q.end(task.StatusDone, ids...)
		m := q.master(inMemory, historyLimits["full"], small)
		time.Sleep(2 * time.Minute)
		m.stop()
		q.master(inMemory, historyLimits["full"], small)
		for _, pause := range []time.Duration{time.Second, 2 * time.Minute} { // before and after the master reads the records
			time.Sleep(pause)
			if _, err := c.Submit(ctx, next); !errors.Is(err, submit.ErrFull) || !strings.Contains(err.Error(), "--key-for") {
				q.t.Errorf("a new key: %v, want ErrFull with a remedy", err)
			}
		}
		if got := q.submitWith(c, old).ID(); got != id {
			q.t.Errorf("a repeat got %s, want %s", got, id)
		}
		q.submitWith(c, task.Spec{Shell: "true"})
		q.submitWith(c, task.Spec{Shell: "true", Key: "c", KeyFor: task.Duration(time.Minute)})

		q.must(c.RemoveMany(ctx, ids, func(_ task.ID, err error) { q.must(err) }))
		time.Sleep(time.Second)
		q.submitWith(c, next)
		if q.submitWith(c, old).Joined() {
			q.t.Error("the key of a removed task is still in use")
		}
	})
}

func TestKeyRecordFollowsARetry(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, c := q.t.Context(), q.submitter()
		first := q.submitWith(c, task.Spec{Key: "invoice", Shell: "true"}).ID()
		q.end(task.StatusFailed, first)
		m := q.master(inMemory)
		retry := q.submitWith(c, task.Spec{Shell: "true", RetryOf: first, RetryRoot: first}).ID()
		time.Sleep(time.Minute)
		m.stop()
		c.Close()
		q.shutDownFor(12 * time.Hour)
		q.end(task.StatusDone, retry)
		for range 2 { // The second check is 25 hours after the failure.
			m, c = q.master(inMemory, historyLimits["full"]), q.submitter()
			time.Sleep(5 * time.Minute)
			m.stop()
			q.children(task.HistoryPath, 0)
			holder, err := c.TaskWithKey(ctx, "invoice")
			q.must(err)
			if got, err := c.Repairer().Representative(ctx, holder); got != retry {
				q.t.Errorf("the key stands for %s, %v; want %s", got, err, retry)
			}
			c.Close()
			q.shutDownFor(13 * time.Hour)
		}
	})
}

func TestWorkflowRecognizesTheRecordOfAStep(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, c := q.t.Context(), q.submitter()
		step := task.Spec{Key: "invoice", Shell: "true"}
		id := q.submitWith(c, step).ID()
		q.end(task.StatusDone, id)
		q.master(inMemory, historyLimits["full"])
		time.Sleep(2 * time.Minute)
		q.children(records.KeyRecordsPath, 1)
		flow := task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "send", Spec: step}}}}
		if _, steps, err := c.SubmitWorkflow(ctx, flow); err != nil || steps[0].ID() != id {
			q.t.Errorf("the same step: %v, want to reuse %s", err, id)
		}
		flow.Workflow.Plan[0].Spec.Shell = "other"
		if _, _, err := c.SubmitWorkflow(ctx, flow); !errors.Is(err, submit.ErrKeyUsed) {
			q.t.Errorf("another step: %v, want ErrKeyUsed", err)
		}
	})
}
