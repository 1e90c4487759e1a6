package master_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/orderkey"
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

func TestLongOnlyAPreventedScheduledStepBlocksAfterAFailover(t *testing.T) {
	extract, transform, load := task.Seq(1).TaskID(), task.Seq(2).TaskID(), task.Seq(3).TaskID()
	fail := func(q *cluster, w *fakeWorker) {
		w.hasOnly(extract)
		q.must(w.report(q.t.Context(), extract, task.OutcomeFailed, task.StatusFailed))
		q.ends(load, task.StatusSkipped)
	}
	remove := func(q *cluster, paths ...string) {
		var ops []coordinator.Op
		for _, path := range paths {
			ops = append(ops, coordinator.DeleteOp(path, coordinator.AnyVersion))
		}
		_, err := q.s.Multi(q.t.Context(), ops...)
		q.must(err)
	}
	for name, tt := range map[string]struct {
		change  func(steps []task.Step)
		end     func(*cluster, *fakeWorker)
		blocked int
	}{
		"upstream failure": {end: fail, blocked: 1},
		"timeout":          {change: func(s []task.Step) { s[0].Spec.Delay = task.Duration(time.Hour) }, blocked: 1},
		"skip by 1.2.0": {end: func(q *cluster, w *fakeWorker) {
			fail(q, w)
			time.Sleep(time.Second)
			remove(q, task.Path(load)+"/"+orderkey.SkippedName)
		}},
		"own condition": {
			change: func(s []task.Step) { s[2].Spec.If = "false" },
			end: func(q *cluster, w *fakeWorker) {
				for _, id := range []task.ID{extract, transform} {
					w.hasOnly(id)
					q.must(w.report(q.t.Context(), id, task.OutcomeDone, task.StatusDone))
				}
				q.ends(load, task.StatusSkipped)
			},
		},
		"deleted upstream condition": {
			change: func(s []task.Step) { s[0].Spec.If = "false" },
			end: func(q *cluster, _ *fakeWorker) {
				q.ends(load, task.StatusSkipped)
				time.Sleep(time.Second)
				remove(q, task.AttemptPath(extract, 1), task.StatusPath(extract), task.Path(extract))
			},
		},
		"upstream cancel": {
			change: func(s []task.Step) { s[0].Spec.Delay = task.Duration(time.Hour) },
			end:    func(q *cluster, _ *fakeWorker) { q.cancel(extract) },
		},
		"cancel before the timeout": {
			change: func(s []task.Step) { s[0].Spec.Delay = task.Duration(time.Hour) },
			end:    func(q *cluster, _ *fakeWorker) { q.cancel(load) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				m := q.master(inMemory)
				q.leads(m)
				w := q.registered("w", string(task.Registration{Slots: 4, Knows: task.Words(), Marks: true, Cancels: true}.Encode()))
				ordered := task.Spec{Shell: "true", OrderKey: "k"}
				steps := []task.Step{
					{Name: "extract", Spec: task.Spec{Shell: "true"}},
					{Name: "transform", Spec: task.Spec{Shell: "true"}, After: []task.StepAfter{{Step: 0}}},
					{Name: "load", Spec: ordered, After: []task.StepAfter{{Step: 1}}},
				}
				if tt.change != nil {
					tt.change(steps)
				}
				run := task.Spec{ScheduledAt: time.Now(), WorkflowTimeout: task.Duration(10 * time.Second), Workflow: &task.Workflow{Plan: steps}}
				q.submit(1, string(run.WithRequires().Encode()))
				time.Sleep(time.Second)
				if tt.end != nil {
					tt.end(q, w)
				}
				time.Sleep(15 * time.Second)

				next := q.master(inMemory)
				m.stop()
				q.leads(next)
				later := q.submit(1, string(ordered.WithRequires().Encode()))[0]
				time.Sleep(3 * time.Second)
				synctest.Wait()
				if got := next.View(q.t.Context()).OrderKeys; got.Blocked != tt.blocked {
					q.t.Fatalf("got %+v, want %d blocked keys", got, tt.blocked)
				}
				if tt.blocked > 0 {
					w.has(0)
				} else {
					w.hasOnly(later)
				}
			})
		})
	}
}
