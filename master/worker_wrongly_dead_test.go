package master_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// A worker that is declared dead by mistake stops its task and registers again. The test causes the
// mistake by pointing the worker's registration at another port, and closing that port.
func TestWorkerWronglyDeclaredDead(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	began, stopped := make(chan struct{}), make(chan struct{})
	w, err := worker.New(worker.Config{
		Coordinator: q.cfg, Name: "w1", Slots: 1, Dir: t.TempDir(), GPUs: []string{},
		Handlers: map[string]worker.Handler{"job": func(ctx context.Context, t worker.Task) ([]byte, error) {
			if t.Attempt == 1 {
				close(began)
				<-ctx.Done()
				close(stopped)
			}
			return nil, ctx.Err()
		}},
	})
	q.must(err)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(ctx, nil) })
	defer running.Wait()
	defer stop()
	received := func(c chan struct{}) func(context.Context) bool {
		return func(ctx context.Context) bool {
			select {
			case <-c:
				return true
			case <-ctx.Done():
				return false
			}
		}
	}

	first := q.instanceOtherThan("")
	decoy, err := direct.Listen(q.s.LocalAddr(), nil, "")
	q.must(err)
	closeDecoy := sync.OnceFunc(decoy.Close)
	defer closeDecoy()
	decoy.SetInstance(first)
	data, _, err := q.s.Get(ctx, task.WorkerPath(first))
	q.must(err)
	registration := task.ParseRegistration(data)
	registration.Direct = decoy.Record()
	_, err = q.s.Multi(ctx, coordinator.SetOp(task.WorkerPath(first), registration.Encode(), coordinator.AnyVersion))
	q.must(err)
	q.master()
	id := q.submit(1, `{"handler":"job"}`)[0]
	q.await("the first attempt", received(began))
	q.await("the master's connection", func(ctx context.Context) bool {
		for decoy.Watchers() == 0 && async.Sleep(ctx, time.Millisecond) == nil {
		}
		return ctx.Err() == nil
	})

	closeDecoy()
	q.await("the first attempt to stop", received(stopped))
	second := q.instanceOtherThan(first)
	q.ends(id, task.StatusDone)
	data, _, err = q.s.Get(ctx, task.AttemptPath(id, 2))
	if a := task.ParseAttempt(data); err != nil || a.Worker != second || a.Outcome != task.OutcomeDone {
		t.Errorf("attempt 2 = %+v, %v, want done on %s", a, err, second)
	}
}

// instanceOtherThan waits for a registered worker with a different instance name, and returns that name.
func (q *cluster) instanceOtherThan(old string) (name string) {
	q.t.Helper()
	q.await("a registration", func(ctx context.Context) bool {
		for c := range q.s.FollowChildren(ctx, task.WorkersPath) {
			if i := slices.IndexFunc(c.Names, func(n string) bool { return n != old }); i >= 0 {
				name = c.Names[i]
				return true
			}
		}
		return false
	})
	return name
}
