package submit_test

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A queue is an in-memory server with a client, in virtual time.
type queue struct {
	*submit.Repairer
	t       *testing.T
	service coordinator.Config
	session *coordinator.Session
	client  *submit.Client

	mu      sync.Mutex
	failing map[string]bool // the names of the jobs that fail
	runs    map[string]int  // the attempts of each job since the last call of wantRuns
}

// withoutMaster runs a test on a queue whose tasks finish only if the test writes their status.
func withoutMaster(t *testing.T, test func(*testing.T, *queue)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := zktest.NewServer(t, zktest.InMemory)
		q := &queue{t: t, runs: make(map[string]int)}
		q.service = coordinator.Config{Servers: []string{"memory:1"}, Dial: server.Dial, SessionTimeout: time.Hour}
		q.client = must(submit.Open(submit.Config{Coordinator: q.service}))
		t.Cleanup(func() { q.client.Close() })
		q.Repairer, q.session = q.client.Repairer(), must(q.client.Session(t.Context()))
		check(t, q.session.EnsureTree(t.Context()))
		test(t, q)
	})
}

// withCluster runs a test on a queue with a master, and a worker that runs jobs.
func withCluster(t *testing.T, test func(*testing.T, *queue)) {
	withoutMaster(t, func(t *testing.T, q *queue) {
		q.start(must(master.New(master.Config{Coordinator: q.service, Listener: zktest.NewListener()})).Run)
		w := must(worker.New(worker.Config{
			Coordinator: q.service, Listener: zktest.NewListener(), Dir: t.TempDir(), Slots: 8, Leave: true,
			Handlers: map[string]worker.Handler{"job": q.runJob},
		}))
		q.start(func(ctx context.Context) error { return w.Run(ctx, nil) })
		settle()
		test(t, q)
	})
}

// start runs a component until the test ends.
func (q *queue) start(run func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil && ctx.Err() == nil {
			q.t.Errorf("a component stopped: %v", err)
		}
	})
	q.t.Cleanup(func() { stop(); running.Wait() })
}

// settle lets enough virtual time pass for all tasks that can run to finish.
func settle() { time.Sleep(10 * time.Second) }

// job returns a task that takes a second. It fails if its name has been passed to [queue.fail].
func job(name string) task.Spec { return task.Spec{Handler: "job", Payload: []byte(`"` + name + `"`)} }

func (q *queue) runJob(_ context.Context, t worker.Task) ([]byte, error) {
	time.Sleep(time.Second)
	q.mu.Lock()
	defer q.mu.Unlock()
	name := strings.Trim(string(t.Payload), `"`)
	q.runs[name]++
	if q.failing[name] {
		return nil, errors.New("the job has failed")
	}
	return nil, nil
}

// fail sets which jobs fail from now on.
func (q *queue) fail(names ...string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.failing = make(map[string]bool)
	for _, name := range names {
		q.failing[name] = true
	}
}

// wantRuns waits for the queue to settle, and checks which jobs have run since the last call.
func (q *queue) wantRuns(names ...string) {
	q.t.Helper()
	settle()
	want := make(map[string]int)
	for _, name := range names {
		want[name]++
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !maps.Equal(q.runs, want) {
		q.t.Fatalf("the jobs that ran are %v, want %v", q.runs, want)
	}
	clear(q.runs)
}

func (q *queue) submit(spec task.Spec) task.ID {
	return must(q.client.Submit(q.t.Context(), spec)).ID()
}

func (q *queue) task(id task.ID) submit.Task {
	q.t.Helper()
	t, _, err := q.client.Task(q.t.Context(), id)
	check(q.t, err)
	return t
}

// finish records a task's attempt and status, as a worker would.
func (q *queue) finish(id task.ID, status task.Status, a task.Attempt) {
	must(q.session.Multi(q.t.Context(),
		coordinator.CreateOp(task.AttemptPath(id, 1), a.Encode(), coordinator.Persistent),
		coordinator.CreateOp(task.StatusPath(id), []byte(status), coordinator.Persistent),
	))
}

func (q *queue) retry(ids ...task.ID) (as []task.ID, refusals error) {
	return q.repair(retries.PlanRequest{Retry: true}, ids...)
}

func (q *queue) resume(ids ...task.ID) (as []task.ID, refusals error) {
	return q.repair(retries.PlanRequest{}, ids...)
}

// repair returns the new tasks of a repair, and its refusals.
func (q *queue) repair(how retries.PlanRequest, ids ...task.ID) (as []task.ID, refusals error) {
	q.t.Helper()
	check(q.t, q.Repair(q.t.Context(), ids, how, func(r submit.Rerun, err error) {
		if r.As != nil {
			as = append(as, r.As.ID())
		}
		refusals = errors.Join(refusals, err)
	}))
	return as, refusals
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
