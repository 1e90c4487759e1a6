package master_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// These tests combine deep batches of very short tasks with other features. A deep batch has more tasks than its
// worker has slots. The master learns durations per scheduling class, and retries, dependencies and at-most-once
// execution each select another class. Each test therefore warms up with the kind of task that it checks.
const (
	batchDepth  = 8   // the tasks in a deep batch for a worker with one slot
	warmUpTasks = 128 // enough for the master to sample a duration and to measure a high rate

	// settleTime lets the master and the workers process all events. It is much shorter than the 250 ms after
	// which a worker hands back a waiting task.
	settleTime = 20 * time.Millisecond
)

// Payloads select the behavior of the handler. Without a payload, the handler succeeds immediately.
var (
	blocks    = json.RawMessage(`"blocks"`)     // runs until the test calls unblock
	failsOnce = json.RawMessage(`"fails once"`) // fails its first attempt
	fails     = json.RawMessage(`"fails"`)      // fails every attempt

	firstBlocks = json.RawMessage(`"first blocks"`) // blocks only in the first task that starts with this payload
)

var shortTask = task.Spec{Handler: "short"}

// A batchCluster is a cluster in virtual time with a real client and three real workers. Each worker has one slot.
type batchCluster struct {
	*cluster
	client     *submit.Client
	workers    map[string]*batchWorker // by name
	unblocked  chan struct{}
	hasBlocked atomic.Bool // a task with the payload firstBlocks has started

	mu     sync.Mutex
	starts map[task.ID][]string // the workers that started each task, or the elements of each array, in order
}

type batchWorker struct {
	name  string
	drain chan struct{}
	stop  func() // stops the worker and waits for it to exit
	proxy *zktest.Proxy
}

// newBatchCluster starts the client and the workers. The caller starts the masters.
func newBatchCluster(q *cluster) *batchCluster {
	b := &batchCluster{cluster: q, workers: make(map[string]*batchWorker), unblocked: make(chan struct{}), starts: make(map[task.ID][]string)}
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	var err error
	b.client, err = submit.Open(submit.Config{Coordinator: q.cfg, HTTP: &http.Client{Transport: &http.Transport{DialContext: refuse}}})
	q.must(err)
	q.t.Cleanup(func() { b.client.Close() })
	for _, name := range []string{"w1", "w2", "w3"} {
		b.workers[name] = b.startWorker(name)
	}
	return b
}

func (b *batchCluster) startWorker(name string) *batchWorker {
	front, cfg := zktest.NewListener(), b.cfg
	proxy := zktest.NewMemoryProxy(b.t, front, b.listener)
	cfg.Dial = front.Dial
	w, err := worker.New(worker.Config{
		Coordinator: cfg, Listener: zktest.NewListener(), Name: name, Dir: b.t.TempDir(), Slots: 1, GPUs: []string{},
		Handlers: map[string]worker.Handler{shortTask.Handler: b.handle},
	})
	b.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	drain, exited := make(chan struct{}), make(chan error, 1)
	go func() { exited <- w.Run(ctx, drain) }()
	stop := sync.OnceFunc(func() { cancel(); <-exited })
	b.t.Cleanup(stop)
	return &batchWorker{name: name, drain: drain, stop: stop, proxy: proxy}
}

// crash stops the worker without letting it report anything.
func (w *batchWorker) crash() {
	w.proxy.SetMode(zktest.Refuse)
	w.proxy.Cut()
	w.stop()
}

func (b *batchCluster) handle(ctx context.Context, t worker.Task) ([]byte, error) {
	b.mu.Lock()
	b.starts[t.ID] = append(b.starts[t.ID], task.InstanceName(t.Worker))
	b.mu.Unlock()
	switch {
	case slices.Equal(t.Payload, blocks), slices.Equal(t.Payload, firstBlocks) && !b.hasBlocked.Swap(true):
		select {
		case <-b.unblocked:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	case slices.Equal(t.Payload, fails), slices.Equal(t.Payload, failsOnce) && t.Attempt == 1:
		return nil, errors.New("failed on request")
	}
	return nil, nil
}

func (b *batchCluster) unblock() { close(b.unblocked) }

// startedOn returns the workers that have started a task, in order.
func (b *batchCluster) startedOn(id task.ID) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.starts[id])
}

func (b *batchCluster) submitAll(specs []task.Spec) []task.ID {
	b.t.Helper()
	handles, err := b.client.SubmitMany(b.t.Context(), specs)
	b.must(err)
	return handleIDs(handles)
}

func handleIDs(handles []*submit.Handle) (ids []task.ID) {
	for _, h := range handles {
		ids = append(ids, h.ID())
	}
	return ids
}

// warmUp runs enough very short tasks for the master to batch their class. Batches stay deep for over 100 ms.
func (b *batchCluster) warmUp(spec task.Spec) {
	b.t.Helper()
	for _, id := range b.submitAll(slices.Repeat([]task.Spec{spec}, warmUpTasks)) {
		b.ends(id, task.StatusDone)
	}
}

// setPaused pauses or resumes the queue. The master assigns the tasks of a resumed queue in one round, so a pause
// keeps it from splitting a batch.
func (b *batchCluster) setPaused(paused bool) {
	b.t.Helper()
	time.Sleep(settleTime)
	_, err := b.client.SetQueue(b.t.Context(), task.DefaultQueue, func(q *task.Queue) { q.Paused = paused })
	b.must(err)
	time.Sleep(settleTime)
}

// batchOf returns the specs of a deep batch whose first task blocks. The next tasks get the given payloads.
func batchOf(spec task.Spec, payloads ...json.RawMessage) []task.Spec {
	specs := slices.Repeat([]task.Spec{spec}, batchDepth)
	for i, p := range append([]json.RawMessage{blocks}, payloads...) {
		specs[i].Payload = p
	}
	return specs
}

// assignBatch makes the master assign a deep batch whose first task blocks. It returns the tasks and their worker.
func (b *batchCluster) assignBatch(spec task.Spec, payloads ...json.RawMessage) ([]task.ID, *batchWorker) {
	b.t.Helper()
	b.warmUp(spec)
	b.setPaused(true)
	ids := b.submitAll(batchOf(spec, payloads...))
	b.setPaused(false)
	return ids, b.wantBatch(ids)
}

// wantBatch checks that one worker runs one of the tasks, and that the other tasks wait on that worker. It returns
// the worker. Ordinary prefetching cannot cause this state, because the other workers have free slots.
func (b *batchCluster) wantBatch(ids []task.ID) *batchWorker {
	b.t.Helper()
	instances, _, err := b.s.Children(b.t.Context(), task.AssignPath)
	b.must(err)
	got := make(map[string][]task.ID)
	for _, instance := range instances {
		names, _, err := b.s.Children(b.t.Context(), task.AssignmentsPath(instance))
		b.must(err)
		for _, name := range slices.Sorted(slices.Values(names)) {
			got[task.InstanceName(instance)] = append(got[task.InstanceName(instance)], task.ID(name))
		}
	}
	var starts []string
	for _, id := range ids {
		starts = append(starts, b.startedOn(id)...)
	}
	if len(instances) != len(b.workers) || len(got) != 1 || len(starts) != 1 || !slices.Equal(got[starts[0]], ids) {
		b.t.Fatalf("assignments of %d workers = %v with starts on %v, want %v on one worker with one start", len(instances), got, starts, ids)
	}
	return b.workers[starts[0]]
}

// wantResult waits for a task, and checks its status, the number of its starts and the outcomes of its attempts.
func (b *batchCluster) wantResult(id task.ID, status task.Status, starts int, outcomes ...task.Outcome) {
	b.t.Helper()
	b.ends(id, status)
	if got := b.startedOn(id); len(got) != starts {
		b.t.Errorf("%s started on %v, want %d starts", id, got, starts)
	}
	if got := b.outcomes(id); !slices.Equal(got, outcomes) {
		b.t.Errorf("attempts of %s = %v, want %v", id, got, outcomes)
	}
}

// wantMoved checks that each task succeeds in its first attempt, and not on the given worker.
func (b *batchCluster) wantMoved(from *batchWorker, ids ...task.ID) {
	b.t.Helper()
	for _, id := range ids {
		b.wantResult(id, task.StatusDone, 1, task.OutcomeDone)
		if slices.Contains(b.startedOn(id), from.name) {
			b.t.Errorf("%s started on %s, want another worker", id, from.name)
		}
	}
}

// inBatchCluster runs a test in a batchCluster with one master.
func inBatchCluster(t *testing.T, test func(*batchCluster), change ...func(*master.Config)) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(append(change, inMemory)...))
		test(newBatchCluster(q))
	})
}

var atMostOnceTask = task.Spec{Handler: shortTask.Handler, AtMostOnce: true}

// The tasks are at-most-once tasks, so they would end as lost if the hand-back counted as an attempt.
func TestDeepBatchMovesAwayFromLongTask(t *testing.T) {
	inBatchCluster(t, func(b *batchCluster) {
		ids, w := b.assignBatch(atMostOnceTask, blocks) // the second task blocks the next worker
		b.wantMoved(w, ids[2:]...)
		b.unblock()
		b.wantResult(ids[0], task.StatusDone, 1, task.OutcomeDone)
		b.wantMoved(w, ids[1])
	})
}

func TestTasksOfDeepBatchAreRetried(t *testing.T) {
	inBatchCluster(t, func(b *batchCluster) {
		ids, _ := b.assignBatch(task.Spec{Handler: shortTask.Handler, Retries: 1}, failsOnce, fails)
		b.unblock()
		b.wantResult(ids[1], task.StatusDone, 2, task.OutcomeFailed, task.OutcomeDone)
		b.wantResult(ids[2], task.StatusFailed, 2, task.OutcomeFailed, task.OutcomeFailed)
		for _, id := range slices.Delete(ids, 1, 3) {
			b.wantResult(id, task.StatusDone, 1, task.OutcomeDone)
		}
	})
}

func TestCancelledTaskOfDeepBatchNeverStarts(t *testing.T) {
	inBatchCluster(t, func(b *batchCluster) {
		ids, _ := b.assignBatch(shortTask)
		cancelled := ids[3]
		b.must(b.client.Handle(cancelled).Cancel(b.t.Context()))
		ids = slices.Delete(ids, 3, 4)
		b.wantBatch(ids)
		b.unblock()
		for _, id := range ids {
			b.wantResult(id, task.StatusDone, 1, task.OutcomeDone)
		}
		b.wantResult(cancelled, task.StatusCancelled, 0)
	})
}

// submitFanOut submits a workflow with a root step, the given steps, which depend on the root step, and a last step
// that depends on the given steps. The root step has its own queue, so it runs while the default queue is paused.
func (b *batchCluster) submitFanOut(specs []task.Spec) (workflow task.ID, steps []task.ID) {
	b.t.Helper()
	plan := []task.Step{{Name: "root", Spec: task.Spec{Handler: shortTask.Handler, Queue: "root"}}}
	join := task.Step{Name: "join", Spec: shortTask}
	for i, spec := range specs {
		plan = append(plan, task.Step{Name: fmt.Sprint("step", i), Spec: spec, After: []task.StepAfter{{Step: 0}}})
		join.After = append(join.After, task.StepAfter{Step: i + 1})
	}
	w, handles, err := b.client.SubmitWorkflow(b.t.Context(), task.Spec{Workflow: &task.Workflow{Plan: append(plan, join)}})
	b.must(err)
	return w.ID(), handleIDs(handles)
}

func TestWorkflowWaitsForStepsInDeepBatch(t *testing.T) {
	inBatchCluster(t, func(b *batchCluster) {
		workflow, _ := b.submitFanOut(slices.Repeat([]task.Spec{shortTask}, warmUpTasks))
		b.ends(workflow, task.StatusDone)
		b.setPaused(true)
		// The steps may start in any order, because only some of their assignments embed the spec.
		workflow, steps := b.submitFanOut(slices.Repeat([]task.Spec{{Handler: shortTask.Handler, Payload: firstBlocks}}, batchDepth))
		b.setPaused(false)
		batch, join := steps[1:1+batchDepth], steps[1+batchDepth]
		w := b.wantBatch(batch)
		b.wantMoved(w, slices.DeleteFunc(slices.Clone(batch), func(id task.ID) bool { return len(b.startedOn(id)) > 0 })...)
		time.Sleep(time.Second)
		if got := b.startedOn(join); len(got) > 0 {
			b.t.Errorf("the last step started on %v before its dependency finished", got)
		}
		b.unblock()
		b.ends(workflow, task.StatusDone)
		for _, id := range steps {
			b.wantResult(id, task.StatusDone, 1, task.OutcomeDone)
		}
	})
}

// Arrays are never batched. An array of the same handler runs on the idle workers.
func TestArrayDoesNotWaitBehindDeepBatch(t *testing.T) {
	inBatchCluster(t, func(b *batchCluster) {
		const elements = 20
		ids, w := b.assignBatch(shortTask)
		a, err := b.client.SubmitArray(b.t.Context(), task.Spec{Handler: shortTask.Handler, Array: &task.Array{Count: elements}}, submit.Elements{})
		b.must(err)
		b.ends(a.ID(), task.StatusDone)
		if got := b.startedOn(a.ID()); len(got) != elements || slices.Contains(got, w.name) {
			b.t.Errorf("elements started on %v, want %d starts, and none on %s", got, elements, w.name)
		}
		b.wantMoved(w, ids[1:]...)
	})
}

func TestScheduledTaskInDeepBatchRunsOnce(t *testing.T) {
	inBatchCluster(t, func(b *batchCluster) {
		const period = 5 * time.Second
		b.warmUp(shortTask)
		b.setPaused(true)
		ids := b.submitAll(batchOf(shortTask)[:batchDepth-1])
		dueNow := task.Schedule{Cron: fmt.Sprint("@every ", period), Last: time.Now().Add(-period), Spec: task.Inline(shortTask.Encode())}
		b.schedule("s", string(dueNow.Update(nil)))
		b.setPaused(false)
		first := b.scheduled("s").Task
		b.wantMoved(b.wantBatch(append(ids, first)), first)

		time.Sleep(period)
		b.wantResult(b.scheduled("s").Task, task.StatusDone, 1, task.OutcomeDone)
		b.children(task.TasksPath, warmUpTasks+batchDepth+1)
	})
}

func TestLeavingWorkerHandsBackDeepBatch(t *testing.T) {
	drain := func(d task.Drain) func(*batchCluster, *batchWorker) {
		return func(b *batchCluster, w *batchWorker) {
			_, err := b.client.Drain(b.t.Context(), w.name, d)
			b.must(err)
		}
	}
	for _, tt := range []struct {
		name    string
		leave   func(*batchCluster, *batchWorker)
		status  task.Status // of the running task
		outcome task.Outcome
	}{
		{"graceful shutdown", func(_ *batchCluster, w *batchWorker) { close(w.drain) }, task.StatusDone, task.OutcomeDone},
		{"stop", func(_ *batchCluster, w *batchWorker) { w.stop() }, task.StatusLost, task.OutcomeInterrupted},
		{"drain", drain(task.Drain{Draining: true}), task.StatusDone, task.OutcomeDone},
		{"drain deadline", drain(task.Drain{Draining: true, HandBack: task.Duration(settleTime)}), task.StatusLost, task.OutcomeInterrupted},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inBatchCluster(t, func(b *batchCluster) {
				ids, w := b.assignBatch(atMostOnceTask)
				tt.leave(b, w)
				b.wantMoved(w, ids[1:]...)
				b.unblock()
				b.wantResult(ids[0], tt.status, 1, tt.outcome)
			})
		})
	}
}

func TestUnstartedAtMostOnceTasksSurviveCrashWithDeepBatch(t *testing.T) {
	inBatchCluster(t, func(b *batchCluster) {
		ids, w := b.assignBatch(atMostOnceTask)
		w.crash()
		b.wantResult(ids[0], task.StatusLost, 1, task.OutcomeLost)
		b.wantMoved(w, ids[1:]...)
	})
}

// The master cannot know which tasks of the batch had started, so each task gets a lost attempt. That attempt does not
// count as a retry.
func TestCrashWithDeepBatchUsesNoRetries(t *testing.T) {
	inBatchCluster(t, func(b *batchCluster) {
		ids, w := b.assignBatch(task.Spec{Handler: shortTask.Handler, Retries: 1}, fails)
		w.crash()
		b.unblock()
		b.wantResult(ids[0], task.StatusDone, 2, task.OutcomeLost, task.OutcomeDone)
		b.wantResult(ids[1], task.StatusFailed, 2, task.OutcomeLost, task.OutcomeFailed, task.OutcomeFailed)
		for _, id := range ids[2:] {
			b.wantResult(id, task.StatusDone, 1, task.OutcomeLost, task.OutcomeDone)
		}
	})
}

// With a MaxLost of 1, a task that waited on a crashed worker would end as dead without having run.
func TestNoTaskWaitsOnWorkerIfOneDeathIsFinal(t *testing.T) {
	inBatchCluster(t, func(b *batchCluster) {
		b.warmUp(shortTask)
		b.setPaused(true)
		ids := b.submitAll(batchOf(shortTask, blocks, blocks)) // occupies every worker
		b.setPaused(false)
		for _, w := range b.workers {
			w.crash()
		}
		b.startWorker("w4")
		for _, id := range ids[:len(b.workers)] {
			b.wantResult(id, task.StatusDead, 1, task.OutcomeLost)
		}
		for _, id := range ids[len(b.workers):] {
			b.wantResult(id, task.StatusDone, 1, task.OutcomeDone)
		}
	}, func(c *master.Config) { c.MaxLost = 1 })
}

// A stopped master is replaced before the worker hands back its waiting tasks. A partitioned master is replaced afterwards.
func TestDeepBatchSurvivesFailover(t *testing.T) {
	for name, fail := range map[string]func(*candidate, *faultyLink){
		"stopped master":     func(m *candidate, _ *faultyLink) { m.stop() },
		"partitioned master": func(_ *candidate, link *faultyLink) { link.SetMode(zktest.Silence) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, link *faultyLink) {
				first := link.master(inMemory)
				q.leads(first)
				standby := q.master(inMemory)
				b := newBatchCluster(q)
				ids, w := b.assignBatch(atMostOnceTask)
				fail(first, link)
				q.leads(standby)
				link.SetMode(zktest.Pass)
				b.wantMoved(w, ids[1:]...)
				b.unblock()
				b.wantResult(ids[0], task.StatusDone, 1, task.OutcomeDone)
			})
		})
	}
}

func TestHistoryKeepsResultsOfDeepBatch(t *testing.T) {
	inBatchCluster(t, func(b *batchCluster) {
		ids, w := b.assignBatch(shortTask, fails)
		b.must(b.client.Handle(ids[2]).Cancel(b.t.Context()))
		b.wantMoved(w, ids[3:]...)
		b.unblock()
		b.children(task.TasksPath, 0)
		statuses := []task.Status{task.StatusDone, task.StatusFailed, task.StatusCancelled}
		for i, want := range append(statuses, slices.Repeat(statuses[:1], batchDepth-len(statuses))...) {
			got, err := b.client.Handle(ids[i]).Result(b.t.Context())
			b.must(err)
			on := b.startedOn(ids[i])
			if got.Status != want || got.Attempts != len(on) {
				b.t.Errorf("%s is %s after %d attempts, want %s after %d attempts", ids[i], got.Status, got.Attempts, want, len(on))
			}
			if len(on) > 0 && task.InstanceName(got.Last.Worker) != on[0] {
				b.t.Errorf("worker of %s = %s, want %s", ids[i], got.Last.Worker, on[0])
			}
		}
	}, func(c *master.Config) { c.Retention = 5 * time.Second })
}
