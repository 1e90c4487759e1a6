package master_test

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (q *cluster) limitQueue(c *submit.Client, name string, tasks, bytes int64) {
	q.t.Helper()
	_, err := c.SetQueue(q.t.Context(), name, func(s *task.Queue) { s.MaxWaiting, s.MaxWaitingBytes = tasks, bytes })
	q.must(err)
}

// wantAccepted submits n copies of a spec, and checks how many are accepted.
func (q *cluster) wantAccepted(c *submit.Client, spec task.Spec, n, want int) (ids []task.ID) {
	q.t.Helper()
	handles, err := c.SubmitMany(q.t.Context(), slices.Repeat([]task.Spec{spec}, n))
	for _, h := range handles {
		if h != nil {
			ids = append(ids, h.ID())
		}
	}
	if len(ids) != want || errors.Is(err, submit.ErrFull) != (want < n) {
		q.t.Fatalf("%d of %d tasks were accepted, error %v; want %d", len(ids), n, err, want)
	}
	return ids
}

func TestClusterLimitRejectsSubmits(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, lines := q.t.Context(), make(logLines, 100)
		m := q.master(inMemory, func(c *master.Config) { c.MaxWaiting, c.Log = 250, zerolog.New(lines).Level(zerolog.WarnLevel) })
		q.leads(m)
		synctest.Wait()
		c, other := q.openClient(), q.openClient()
		keyed := q.submitSpec(other, task.Spec{Shell: "true", Key: "k"})
		q.submitSpec(other, task.Spec{Shell: "true"})
		time.Sleep(time.Second)
		ids := q.wantAccepted(c, task.Spec{Shell: "true"}, 1000, 248)
		time.Sleep(time.Second)

		// The other client has cached a record that had room.
		began := time.Now()
		_, err := other.Submit(ctx, task.Spec{Shell: "true"})
		if full, ok := errors.AsType[*submit.FullError](err); !ok || *full != (submit.FullError{Scope: "cluster", Limit: 250, Waiting: 250, Wanted: 1}) {
			t.Errorf("got %v, want a FullError for the cluster", err)
		}
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the refusal took %s of virtual time", took)
		}
		q.wantAccepted(other, task.Spec{Shell: "true", Key: "new"}, 1, 0)
		if id := q.submitSpec(other, task.Spec{Shell: "true", Key: "k"}); id != keyed {
			t.Errorf("a repeated submit returned %s, want %s", id, keyed)
		}
		page := httptest.NewRecorder()
		m.Metrics().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		if want := `mw_backlog_full{scope="cluster",name=""} 1`; !strings.Contains(page.Body.String(), want) {
			t.Errorf("the metrics lack %s:\n%s", want, page.Body)
		}
		logged := ""
		for len(lines) > 0 {
			logged += <-lines
		}
		if strings.Count(logged, "limit on waiting tasks reached") != 1 {
			t.Errorf("want one warning about the limit, got:\n%s", logged)
		}

		q.control(c.CancelMany, ids[:10], nil) // control requests are exempt
		time.Sleep(time.Second)
		q.wantAccepted(other, task.Spec{Shell: "true"}, 11, 10)
	})
}

func TestLargeBacklogIsLoggedAndPublished(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		lines := make(logLines, 100)
		q.leads(q.master(inMemory, func(c *master.Config) { c.MaxWaiting, c.Log = 200, zerolog.New(lines).Level(zerolog.WarnLevel) }))
		q.wantAccepted(q.openClient(), task.Spec{Shell: "true"}, 85, 85)
		time.Sleep(time.Second)
		logged := ""
		for len(lines) > 0 {
			logged += <-lines
		}
		if strings.Count(logged, "many tasks are waiting") != 1 {
			t.Errorf("want one warning about the backlog, got:\n%s", logged)
		}
		data, _, err := q.s.Get(q.t.Context(), limits.BacklogPath)
		q.must(err)
		if e, _ := limits.ParseBacklog(data).Find(limits.Scope{Kind: limits.KindCluster}); e.Used.Tasks != 85 || !e.IsHigh() {
			t.Errorf("%s holds %s, want a high usage of 85 tasks", limits.BacklogPath, data)
		}
	})
}

func TestQueueLimits(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		m := q.master(inMemory)
		q.leads(m)
		c := q.openClient()
		q.wantAccepted(c, task.Spec{Shell: "true"}, 20, 20)
		time.Sleep(time.Second)
		if _, exists, _ := q.s.Exists(q.t.Context(), limits.BacklogPath); exists {
			t.Errorf("%s exists although no limit is near", limits.BacklogPath)
		}
		q.limitQueue(c, "few", 3, 0)
		q.limitQueue(c, "small", 0, 25_000)
		q.wantAccepted(c, task.Spec{Shell: "true", Queue: "few", Held: true}, 5, 3)
		q.wantAccepted(c, task.Spec{Shell: strings.Repeat("x", 10_000), Queue: "small"}, 5, 2)
		q.wantAccepted(c, task.Spec{Shell: "true"}, 20, 20)

		m.stop()
		q.leads(q.master(inMemory))
		time.Sleep(time.Second)
		q.wantAccepted(q.openClient(), task.Spec{Shell: "true", Queue: "few"}, 1, 0)
		q.limitQueue(c, "few", 0, 0)
		q.wantAccepted(c, task.Spec{Shell: "true", Queue: "few"}, 5, 5)
	})
}

func TestWaitIfFull(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		c := q.openClient(func(c *submit.Config) { c.WaitIfFull = true })
		q.limitQueue(c, task.DefaultQueue, 5, 0)
		done := make(chan error, 1)
		go func() {
			_, err := c.SubmitMany(q.t.Context(), slices.Repeat([]task.Spec{{Shell: "true"}}, 30))
			done <- err
		}()
		time.Sleep(10 * time.Second)
		q.children(task.TasksPath, 5)
		q.worker("w", 2).work()
		q.must(<-done)
		q.children(task.TasksPath, 30)

		// A workflow that can never fit fails instead of waiting, and leaves no tasks.
		if _, _, err := c.SubmitWorkflow(q.t.Context(), parallelSteps(5)); !errors.Is(err, submit.ErrFull) {
			t.Errorf("a workflow above the limit: got %v, want ErrFull", err)
		}
		q.children(task.TasksPath, 30)
		_, handles, err := c.SubmitWorkflow(q.t.Context(), parallelSteps(4))
		q.must(err)
		q.ends(handles[3].ID(), task.StatusDone)
	})
}

// parallelSteps returns a workflow with n independent steps.
func parallelSteps(n int) task.Spec {
	w := new(task.Workflow)
	for i := range n {
		w.Plan = append(w.Plan, task.Step{Name: fmt.Sprint("step", i), Spec: task.Spec{Shell: "true"}})
	}
	return task.Spec{Workflow: w}
}

func TestFinishedTasksDoNotCountAgainstLimit(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		q.worker("w", 2).work()
		c := q.openClient()
		q.limitQueue(c, task.DefaultQueue, 2, 0)
		for range 20 {
			q.ends(q.submitSpec(c, task.Spec{Shell: "true"}), task.StatusDone)
		}
	})
}

func TestTokenUsersCannotBypassWaitingLimits(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		c, alice := q.openClient(), caller.With(q.t.Context(), caller.Identity{Name: "alice", Verified: true})
		q.leads(q.master(inMemory))
		q.must(c.SetOwnerLimits(q.t.Context(), "alice", limits.Owner{MaxWaiting: new(3)}))
		time.Sleep(time.Second)

		w := &task.Workflow{}
		for _, name := range strings.Fields("a b c d") {
			w.Plan = append(w.Plan, task.Step{Name: name, Spec: task.Spec{Shell: "true"}})
		}
		h, err := c.Submit(alice, task.Spec{Workflow: w})
		q.must(err)
		time.Sleep(time.Second)
		if r, err := h.Result(alice); r.Status != task.StatusFailed || !strings.Contains(r.Last.Error, "owner alice has no room") {
			q.t.Errorf("a plan above the limit gave %+v, %v", r, err)
		}

		s, err := c.SealSchedule(alice, "s", task.Schedule{Cron: "* * * * *", Spec: "true"})
		q.must(err)
		q.schedule("s", string(s.Update(nil)))
		time.Sleep(10 * time.Minute)
		if n, why := len(q.times(time.Now()))-1, q.scheduled("s").Error; n != 3 || !strings.Contains(why, "owner alice has no room") {
			q.t.Errorf("the schedule created %d tasks and has the error %q, want 3 tasks and a full owner", n, why)
		}
	})
}

func TestFullOwnerDelaysAScheduleThatRunsAllTimes(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		c, alice := q.openClient(), caller.With(q.t.Context(), caller.Identity{Name: "alice", Verified: true})
		q.leads(q.master(inMemory))
		q.must(c.SetOwnerLimits(q.t.Context(), "alice", limits.Owner{MaxWaiting: new(3)}))
		s, err := c.SealSchedule(alice, "s", task.Schedule{Cron: "* * * * *", Missed: task.MissedAll, Spec: "true"})
		q.must(err)
		q.schedule("s", string(s.Update(nil)))
		time.Sleep(10*time.Minute + time.Second)
		q.children(task.TasksPath, 3)
		if why := q.scheduled("s").Error; !strings.Contains(why, "owner alice has no room") {
			q.t.Errorf("the schedule's error is %q, want a full owner", why)
		}
		q.must(c.SetOwnerLimits(q.t.Context(), "alice", limits.Owner{MaxWaiting: new(100)}))
		time.Sleep(30 * time.Second)
		q.children(task.TasksPath, 10)
	})
}
