package master_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

func TestOrderKeySurvivesFailoverAndRetention(t *testing.T) {
	for name, hasStandby := range map[string]bool{"standby": true, "cold start": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				start := func() *candidate { return q.master(inMemory, func(c *master.Config) { c.Retention = time.Minute }) }
				m := start()
				q.leads(m)
				failOver := func(wait time.Duration, wantBlocked int) {
					if !hasStandby {
						m.stop()
					}
					next := start()
					time.Sleep(3 * time.Second)
					m.stop()
					m = next
					q.leads(m)
					time.Sleep(wait)
					synctest.Wait()
					if got := m.View(q.t.Context()).OrderKeys; got.Blocked != wantBlocked {
						q.t.Fatalf("got %+v, want %d blocked keys", got, wantBlocked)
					}
				}
				w := q.registered("w", string(task.Registration{Slots: 4, Knows: task.Words(), Marks: true, Cancels: true}.Encode()))
				spec := task.Spec{Shell: "true", OrderKey: "k"}.WithRequires()
				fail := func(id task.ID) {
					w.hasOnly(id)
					q.must(w.report(q.t.Context(), id, task.OutcomeFailed, task.StatusFailed))
				}
				retry := func(id task.ID) {
					again := q.submit(1, string(spec.Again(id).Encode()))[0]
					failOver(time.Second, 0)
					w.hasOnly(again)
					q.must(w.report(q.t.Context(), again, task.OutcomeDone, task.StatusDone))
					failOver(time.Second, 0)
				}

				first := q.submit(1, string(spec.Encode()))[0]
				fail(first)
				failOver(3*time.Minute, 1) // No task waits for the blocker yet.
				later := q.submit(2, string(spec.Encode()))
				failOver(time.Second, 1)
				w.has(0)
				retry(first)
				fail(later[0])
				retry(later[0]) // This failed task stays in /tasks, so only its mark unblocks the key.
				w.hasOnly(later[1])
				time.Sleep(2 * time.Minute)
				q.children(task.TasksPath, 1)
			})
		})
	}
}

func TestScheduledRunsCreateTheirStepsInOrder(t *testing.T) {
	for name, hasStandby := range map[string]bool{"standby": true, "cold start": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				m := q.master(inMemory)
				q.leads(m)
				run := task.Spec{Schedule: "s", ScheduledAt: time.Now(), Workflow: &task.Workflow{Plan: []task.Step{
					{Name: "extract", Spec: task.Spec{Shell: "true"}},
					{Name: "load", Spec: task.Spec{Shell: "true", OrderKey: "k"}, After: []task.StepAfter{{Step: 0}}},
				}}}
				held := run
				held.Held, run.Delay = true, task.Duration(10*time.Second)
				q.submit(1, string(held.WithRequires().Encode())) // must not hold back the other runs
				runs := q.submit(20, string(run.WithRequires().Encode()))
				if hasStandby {
					q.master(inMemory)
					time.Sleep(5 * time.Second)
					m.stop()
				} else {
					m.stop()
					time.Sleep(time.Minute)
					q.master(inMemory)
				}

				q.children(task.TasksPath, 1+3*len(runs))
				for i := range 2 * len(runs) {
					id := task.Seq(1 + len(runs) + i).TaskID()
					data, _, err := q.s.Get(q.t.Context(), task.Path(id))
					q.must(err)
					if step, _ := task.ParseSpec(data); step.StepOf != runs[i/2] {
						q.t.Fatalf("%s is a step of %s, want %s", id, step.StepOf, runs[i/2])
					}
				}
			})
		})
	}
}

func TestDeadlockOnAnOrderKeyIsReported(t *testing.T) {
	for name, tt := range map[string]struct {
		lent   int
		awaits string // the kind of wait with which task 0 and task 1 suspend themselves
		want   string
	}{
		"both are working": {},
		"both are asleep":  {awaits: journal.Sleep},
		"both lend their slots": {lent: 2, want: "probable deadlock: task 0 is waiting and has the unfinished child 1, " +
			"task 1 is waiting and has the unfinished child 2, task 2 needs the order key of 0"},
		"both are suspended": {awaits: "result", want: "deadlock: task 0 waits for 1, task 1 waits for 2, task 2 needs the order key of 0"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				ctx, m := q.t.Context(), q.master(inMemory)
				q.leads(m)
				w := q.registered("w", string(task.Registration{Slots: 2, Lent: tt.lent, Knows: task.Words(), Marks: true, Cancels: true}.Encode()))
				submit := func(spec task.Spec) task.ID {
					spec.Shell = "true"
					if spec.OrderKey != "" {
						spec.Requires = []string{"order"}
					}
					return q.submit(1, string(spec.Encode()))[0]
				}
				ids := []task.ID{submit(task.Spec{OrderKey: "k"})}
				ids = append(ids, submit(task.Spec{Parent: ids[0], Depth: 1}))
				ids = append(ids, submit(task.Spec{Parent: ids[1], Depth: 2, OrderKey: "k"}))
				w.has(2)
				for i := 0; i < 2 && tt.awaits != ""; i++ {
					path := task.AssignmentPath(w.name, ids[i])
					stat, _, err := q.s.Exists(ctx, path)
					q.must(err)
					writer := durable.NewWriter(durable.Attempt{Task: ids[i], Spec: new(task.Spec), Instance: w.name, Fence: stat.Czxid}, true)
					_, err = writer.Open(ctx, q.s)
					q.must(err)
					wait := journal.Request{Key: journal.Key{Kind: tt.awaits, Name: string(ids[i+1]), N: 1}, Durable: true, Task: ids[i+1]}
					if tt.awaits == journal.Sleep {
						wait.Task, wait.Seconds = "", new(3600.0)
					}
					reply, err := writer.Apply(ctx, q.s, wait)
					q.must(err)
					a := task.Attempt{Outcome: task.OutcomeFailed, Exit: 75, Awaits: reply.Awaits, Again: task.Duration(time.Hour)}
					_, err = q.s.Multi(ctx, coordinator.DeleteOp(path, coordinator.AnyVersion),
						coordinator.CreateOp(task.AttemptPath(ids[i], 1), a.Encode(), coordinator.Persistent))
					q.must(err)
				}
				reported := func() (text string) {
					time.Sleep(time.Minute)
					for _, p := range m.View(ctx).OrderKeys.Problems() {
						text += p.Text
					}
					return text
				}
				if got := reported(); got != tt.want {
					q.t.Errorf("the master reports %q, want %q", got, tt.want)
				}
				q.cancel(ids[2])
				if got := reported(); got != "" {
					q.t.Errorf("after the cancellation, the master reports %q", got)
				}
			})
		})
	}
}
