package mwtest

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A Queue is a server, a master, a blob store and workers inside the test process. Only the test's
// goroutine may call its methods. The methods fail the test instead of returning errors.
type Queue struct {
	t       testing.TB
	service coordinator.Config
	server  *zkserver.Memory
	client  *mw.Client
	tasks   *submit.Client
	network memoryNetwork // the workers' listeners

	workers []workerProcess
	running sync.WaitGroup // counts running workers
}

// A workerProcess keeps the arguments of StartWorker, so that KillWorker can restart the worker.
type workerProcess struct {
	mux     *mw.Mux
	options []func(*mw.WorkerConfig)
	stop    context.CancelFunc
}

// sessionTimeout is very long, so that heartbeats cost almost nothing while a test advances virtual
// time. Sessions never need to time out, because tests expire them explicitly.
const sessionTimeout = 24 * time.Hour

// New starts a queue that stops when the test ends. If mux is not nil, New also starts a worker;
// see [Queue.StartWorker]. New must be called inside [synctest.Test].
func New(t testing.TB, mux *mw.Mux, options ...func(*mw.WorkerConfig)) *Queue {
	t.Helper()
	checkBubble(t)
	store := t.TempDir() // The first call registers the removal of all directories, which must follow the workers' shutdown.
	// This cleanup runs last; it gives handlers that ignore their context time to finish.
	t.Cleanup(func() { time.Sleep(24 * time.Hour) })
	listener := zktest.NewListener()
	q := &Queue{t: t, service: coordinator.Config{
		Servers: []string{listener.Addr().String()}, Dial: listener.Dial, SessionTimeout: sessionTimeout,
	}}
	var err error
	q.server, err = zkserver.NewMemory(zkserver.Config{Listener: listener})
	q.must(err)
	q.inBackground(q.server.Run)
	const ever = 100 * 365 * 24 * time.Hour // finished tasks never move to the history
	m, err := master.New(master.Config{
		Coordinator: q.service, Listener: zktest.NewListener(), Retention: ever, RetainTasks: 1 << 30,
		DefaultStore: store, PassiveStore: true,
	})
	q.must(err)
	q.inBackground(m.Run)
	synctest.Wait() // The master creates the blob store.
	q.client, err = mw.Open(mw.ClientConfig{Coordinator: q.service, HTTP: q.network.client()})
	q.must(err)
	t.Cleanup(func() { _ = q.client.Close() })
	q.tasks, err = submit.Open(submit.Config{Coordinator: q.service, HTTP: q.network.client()})
	q.must(err)
	t.Cleanup(func() { _ = q.tasks.Close() })
	t.Cleanup(func() {
		q.stopWorkers()
		q.running.Wait()
	})
	if mux != nil {
		q.StartWorker(mux, options...)
	}
	return q
}

// checkBubble fails the test if it is not in a synctest bubble. In real time, a retry backoff could
// take hours.
func checkBubble(t testing.TB) {
	t.Helper()
	defer func() {
		if v := recover(); v != nil {
			t.Helper()
			t.Fatalf("mwtest: call New in the function that synctest.Test runs: %v", v)
		}
	}()
	synctest.Wait()
}

// must fails the test if err is not nil.
func (q *Queue) must(err error) {
	if err != nil {
		q.t.Helper()
		q.t.Fatalf("mwtest: %v", err)
	}
}

// inBackground runs a component of the queue until the test ends.
func (q *Queue) inBackground(run func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); ctx.Err() == nil {
			q.t.Errorf("mwtest: a component of the queue stopped unexpectedly: %v", err)
		}
	})
	q.t.Cleanup(func() {
		stop()
		running.Wait()
	})
}

// StartWorker starts a worker that runs the handlers of mux, and returns when the worker is ready.
// The worker has 10 slots; options can change that and the rest of its configuration.
//
// If your handlers need [Queue.Client] to submit tasks, call [New] with a nil mux, build the mux,
// and then call StartWorker.
func (q *Queue) StartWorker(mux *mw.Mux, options ...func(*mw.WorkerConfig)) {
	q.t.Helper()
	cfg := mw.WorkerConfig{Slots: 10}
	for _, change := range options {
		change(&cfg)
	}
	cfg.Client, cfg.Mux = q.client, mux
	cfg.Worker.Listener, cfg.Worker.Dir = q.network.listen(), q.t.TempDir()
	ctx, stop := context.WithCancel(context.Background())
	q.workers = append(q.workers, workerProcess{mux, options, stop})
	q.running.Go(func() {
		if err := mw.NewWorker(cfg).Run(ctx); err != nil {
			q.t.Errorf("mwtest: worker: %v", err)
		}
	})
	synctest.Wait()
}

// stopWorkers starts a graceful shutdown of all workers and returns them.
func (q *Queue) stopWorkers() (stopped []workerProcess) {
	stopped, q.workers = q.workers, nil
	for _, w := range stopped {
		w.stop()
	}
	return stopped
}

// Client returns a client of the queue.
func (q *Queue) Client() *mw.Client { return q.client }

// Advance moves virtual time forward by d. It returns once the queue and all handlers are idle.
func (q *Queue) Advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// drainTime is the longest virtual time that Drain waits.
const drainTime = 30 * 24 * time.Hour

// Drain advances virtual time until all tasks have finished. This includes scheduled tasks,
// retries, and tasks that handlers submit in the meantime. The test fails after 30 days, or if none
// of the remaining tasks can ever start.
func (q *Queue) Drain() {
	q.t.Helper()
	limit := time.Now().Add(drainTime)
	for timeout := time.Hour; ; timeout *= 2 {
		open := q.list(func(t submit.Task) bool { return t.Ended.IsZero() })
		if len(open) == 0 {
			return
		}
		var stuck []submit.Reason
		for _, t := range open {
			if q.finishesWithin(t.ID, min(timeout, time.Until(limit))) {
				continue
			}
			reason, err := q.tasks.WaitsFor(q.t.Context(), t.ID)
			q.must(err)
			if needsIntervention(reason) {
				stuck = append(stuck, reason)
			}
			if len(stuck) == len(open) {
				q.t.Fatalf("mwtest: %s %s cannot start: %s", open[0].Spec.Name, open[0].ID, stuck[0].Text)
			}
			if !time.Now().Before(limit) {
				q.t.Fatalf("mwtest: %s %s did not finish within 30 days: %s", t.Spec.Name, t.ID, cmp.Or(reason.Text, "its handler has not returned"))
			}
		}
	}
}

// finishesWithin reports whether a task finishes within d.
func (q *Queue) finishesWithin(id task.ID, d time.Duration) bool {
	q.t.Helper()
	ctx, cancel := context.WithTimeout(q.t.Context(), d)
	defer cancel()
	_, err := q.tasks.Handle(id).Wait(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	q.must(err)
	return true
}

// needsIntervention reports whether a task with this pending reason stays blocked until the test or
// a handler acts. Advancing the time does not unblock such a task.
func needsIntervention(r submit.Reason) bool {
	return slices.Contains([]submit.Obstacle{submit.NoWorker, submit.NotServed, submit.NotMet, submit.QueuePaused, submit.Held}, r.Obstacle)
}

// noticeTime is long enough for a worker to detect that its session has expired.
const noticeTime = time.Second

// LoseSession expires the sessions of all workers, as a long network partition would. The contexts
// of running handlers are cancelled with [mw.ErrLost], and their results are discarded. The workers
// register again and the tasks rerun. LoseSession takes one second of virtual time.
func (q *Queue) LoseSession() {
	q.t.Helper()
	q.endSessions()
	q.Advance(noticeTime)
}

// KillWorker simulates kill -9 of all workers and restarts them. The tasks that were running rerun.
// Go cannot kill a goroutine, so the contexts of running handlers are cancelled with [mw.ErrLost],
// and their results are discarded. KillWorker takes one second of virtual time.
func (q *Queue) KillWorker() {
	q.t.Helper()
	q.endSessions()
	killed := q.stopWorkers()
	q.Advance(noticeTime)
	for _, w := range killed {
		q.StartWorker(w.mux, w.options...)
	}
}

func (q *Queue) endSessions() {
	q.t.Helper()
	if len(q.workers) == 0 {
		q.t.Fatal("mwtest: the queue has no worker: give New a Mux, or call StartWorker")
	}
	s, err := coordinator.Connect(q.t.Context(), q.service)
	q.must(err)
	defer s.Close()
	names, _, err := s.Children(q.t.Context(), task.WorkersPath)
	q.must(err)
	for _, name := range names {
		stat, _, err := s.Exists(q.t.Context(), task.WorkerPath(name))
		q.must(err)
		q.server.Expire(stat.EphemeralOwner)
	}
}

// list returns the matching tasks in submission order. It first waits for the queue to become idle;
// otherwise it could miss tasks that a running handler is about to submit.
func (q *Queue) list(wanted func(submit.Task) bool) (tasks []submit.Task) {
	q.t.Helper()
	synctest.Wait()
	for t, err := range q.tasks.All(q.t.Context(), submit.Query{NoControl: true}) {
		q.must(err)
		if wanted(t) {
			tasks = append(tasks, t)
		}
	}
	slices.Reverse(tasks)
	return tasks
}

// Submitted returns the arguments of all tasks of one kind, in submission order and regardless of
// their state. Arrays are not included.
func Submitted[A, R any](q *Queue, kind *mw.Kind[A, R]) (all []A) {
	q.t.Helper()
	for _, t := range q.list(func(t submit.Task) bool { return t.Spec.Handler == kind.Name() && t.Spec.Array == nil }) {
		submitted, err := kind.Task(q.client, string(t.ID))
		q.must(err)
		args, err := submitted.Args(q.t.Context())
		q.must(err)
		all = append(all, args)
	}
	return all
}

// Failed returns an error for each task that finished unsuccessfully, in submission order.
func (q *Queue) Failed() (failed []*mw.TaskError) {
	q.t.Helper()
	for _, t := range q.list(func(t submit.Task) bool { return !t.Ended.IsZero() && t.State != string(mw.Done) }) {
		failed = append(failed, &mw.TaskError{
			Kind: t.Spec.Handler, ID: string(t.ID), Status: mw.State(t.State), Attempts: t.Attempts,
			Message: t.Last.Error, Stack: string(t.Last.Stderr),
		})
	}
	return failed
}
