package master_test

import (
	"testing"
	"testing/synctest"
	"time"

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
