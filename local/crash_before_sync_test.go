package local_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// syncTime is the duration of a sync. All other work takes no virtual time, so anything that does not wait for a
// sync happens before the sync ends.
const syncTime = 10 * time.Millisecond

// A powerCutWorkload is the work of one client on an idle queue.
type powerCutWorkload struct {
	name       string
	run        func(context.Context, *powerCutRun, *submit.Client) error
	tasks      int      // the number of tasks that it creates
	attempts   []string // the names of the tasks that have a handler
	aftermaths []aftermath
}

var powerCutWorkloads = []powerCutWorkload{
	{"plain task", runPlainTask, 1, []string{"plain"}, []aftermath{writeLost, writeLostMasterFirst, writeKept}},
	{"waiting task", runWaitingTask, 1, []string{"waiting"}, []aftermath{writeLost, writeLostMasterFirst}},
	{"chain", runChain, 4, []string{"s0", "s1", "s2"}, []aftermath{writeLost, writeKept}},
}

// An aftermath is what follows a power cut.
type aftermath struct {
	name        string
	image       func(*waltest.Disk) *waltest.Disk // returns the disk with which the server restarts
	masterFirst bool                              // the master and the worker reconnect before the next submit
}

var (
	writeLost            = aftermath{"write lost", (*waltest.Disk).Synced, false}
	writeLostMasterFirst = aftermath{"write lost, master first", (*waltest.Disk).Synced, true}
	writeKept            = aftermath{"write kept", (*waltest.Disk).Clone, true}
)

// No task is listed, no ID or outcome is reported, and no attempt starts, before its records are durable.
func TestNothingIsVisibleBeforeItsSync(t *testing.T) {
	for _, w := range powerCutWorkloads {
		t.Run(w.name, func(t *testing.T) { runWithoutPowerCut(t, w) })
	}
}

// The server loses power between a write and its sync, once for each sync of a workload. After the restart, another
// client submits first, so it receives the number of a task whose submit was lost. Nothing that was reported may be
// lost, and each task must run once, with its own spec.
func TestLongPowerCutBeforeEachSync(t *testing.T) {
	for _, w := range powerCutWorkloads {
		t.Run(w.name, func(t *testing.T) {
			for i := range runWithoutPowerCut(t, w) {
				for _, after := range w.aftermaths {
					t.Run(fmt.Sprintf("sync %d, %s", i+1, after.name), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) { newPowerCutRun(t).run(w, i+1, after) })
					})
				}
			}
		})
	}
}

// runWithoutPowerCut runs a workload under the oracle, and returns its number of syncs.
func runWithoutPowerCut(t *testing.T, w powerCutWorkload) (syncs int32) {
	synctest.Test(t, func(t *testing.T) { syncs = newPowerCutRun(t).run(w, 0, aftermath{}) })
	if int(syncs) < 2*len(w.attempts) {
		t.Fatalf("the test has intercepted %d syncs, want at least two per attempt", syncs)
	}
	return syncs
}

func runPlainTask(ctx context.Context, r *powerCutRun, c *submit.Client) error {
	return r.submitAndWait(ctx, c, task.Spec{Name: "plain", Handler: "append"})
}

// runWaitingTask submits a task that the master reads, but does not assign before the power cut.
func runWaitingTask(ctx context.Context, r *powerCutRun, c *submit.Client) error {
	return r.submitAndWait(ctx, c, task.Spec{Name: "waiting", Handler: "append", Delay: task.Duration(time.Second)})
}

// runChain runs three steps. The master and the worker pass a step's completion to its dependent by shortcuts.
func runChain(ctx context.Context, r *powerCutRun, c *submit.Client) error {
	plan := make([]task.Step, 3)
	for i := range plan {
		name := fmt.Sprint("s", i)
		plan[i] = task.Step{Name: name, Spec: task.Spec{Name: name, Handler: "append"}}
		if i > 0 {
			plan[i].After = []task.StepAfter{{Step: i - 1}}
		}
	}
	flow, steps, err := c.SubmitWorkflow(ctx, task.Spec{Name: "chain", Workflow: &task.Workflow{Plan: plan}})
	if err != nil {
		return err
	}
	r.oracle.submitted(flow.ID(), "chain")
	for i, step := range steps {
		r.oracle.submitted(step.ID(), plan[i].Name)
	}
	result := ""
	for i, step := range steps {
		result += plan[i].Name
		if err := r.wait(ctx, step, plan[i].Name, result); err != nil {
			return err
		}
	}
	return r.wait(ctx, flow, "chain", "")
}

// A powerCutRun is a queue with a standalone server, a master and a worker, in virtual time.
type powerCutRun struct {
	t       *testing.T
	oracle  durabilityOracle
	running sync.WaitGroup
	disk    *waltest.Disk // used only by the test's goroutine
	server  *zktest.Server

	// Each group of clients reconnects when the test connects its cable to the restarted server.
	services, submitter, rival cable

	syncs   atomic.Int32  // the number of syncs since the workload began
	syncing chan struct{} // signaled at the start of each sync

	mu     sync.Mutex     // protects starts
	starts map[string]int // the number of attempts, by task name
}

// A cable leads clients to the server. Dialing fails while it leads to a stopped server.
type cable struct{ server atomic.Pointer[zktest.Server] }

func (c *cable) config() coordinator.Config {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		return c.server.Load().Dial(ctx, network, addr)
	}
	return coordinator.Config{Servers: []string{c.server.Load().Addr()}, Dial: dial, SessionTimeout: time.Minute}
}

func newPowerCutRun(t *testing.T) *powerCutRun {
	r := &powerCutRun{t: t, syncing: make(chan struct{}, 1), starts: make(map[string]int)}
	r.startServer(waltest.New(1), &r.services, &r.submitter, &r.rival)
	m := must(master.New(master.Config{Coordinator: r.services.config(), Listener: zktest.NewListener()}))
	w := must(worker.New(worker.Config{
		Coordinator: r.services.config(), Listener: zktest.NewListener(), Dir: t.TempDir(), Name: "w", Slots: 2,
		Handlers: map[string]worker.Handler{"append": r.appendName},
	}))
	t.Cleanup(r.running.Wait)
	r.running.Go(func() { _ = m.Run(t.Context()) })
	r.running.Go(func() { _ = w.Run(t.Context(), nil) })
	time.Sleep(time.Second)
	return r
}

func (r *powerCutRun) startServer(disk *waltest.Disk, connect ...*cable) {
	r.disk, r.server = disk, startOnSmallDisk(r.t, disk)
	for _, c := range connect {
		c.server.Store(r.server)
	}
}

// run runs the workload and checks it. It cuts the power before the sync with the number cutAt, unless that number
// is 0. It returns the number of syncs.
func (r *powerCutRun) run(w powerCutWorkload, cutAt int32, after aftermath) int32 {
	t := r.t
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	client := must(submit.Open(submit.Config{Coordinator: r.submitter.config()}))
	defer client.Close()
	if err := r.submitAndWait(ctx, client, task.Spec{Name: "warm-up", Handler: "append"}); err != nil {
		t.Fatal(err)
	}
	observer := must(coordinator.Connect(ctx, r.services.config()))
	defer observer.Close()
	r.observe(ctx, observer)
	time.Sleep(time.Second)

	if cutAt == 0 { // Until its power cut, any other run repeats this one.
		r.oracle.watch(r.disk)
	}
	written, cut := r.slowDownSyncs(cutAt)
	finished := make(chan error, 1)
	r.running.Go(func() { finished <- w.run(ctx, r, client) })
	wantStarts, wantTasks := map[string]int{"warm-up": 1}, 1+w.tasks
	for _, name := range w.attempts {
		wantStarts[name] = 1
	}
	select {
	case <-written:
		r.cutPower(ctx, cut, after)
		wantStarts["rival"], wantTasks = 1, wantTasks+1
	case <-time.After(5 * time.Second): // The number of syncs can vary, because concurrent writes may share one.
		if cutAt > 0 && int(cutAt) <= 2*len(w.attempts) {
			t.Errorf("the power was not cut before sync %d, although each attempt needs two syncs", cutAt)
		}
	}
	if err := <-finished; err != nil {
		t.Error(err)
	}
	syncs := r.syncs.Load()
	time.Sleep(2 * time.Second) // A task that exists only in the master's memory would start by then.

	r.oracle.check(t, r.disk.Synced())
	if names, _, err := observer.Children(ctx, task.TasksPath); len(names) != wantTasks {
		t.Errorf("the tasks are %v (%v), want %d tasks", names, err, wantTasks)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !maps.Equal(r.starts, wantStarts) {
		t.Errorf("attempts = %v, want %v", r.starts, wantStarts)
	}
	return syncs
}

// slowDownSyncs makes each sync take syncTime. The sync with the number cutAt then sends on the first
// channel, if the test is receiving, and fails when the second channel is closed.
func (r *powerCutRun) slowDownSyncs(cutAt int32) (written <-chan struct{}, cut chan<- struct{}) {
	reached, release := make(chan struct{}), make(chan struct{})
	r.disk.Inject(func(op waltest.Op, _ string) error {
		if op != waltest.OpSync {
			return nil
		}
		async.Wake(r.syncing)
		time.Sleep(syncTime)
		if r.syncs.Add(1) != cutAt {
			return nil
		}
		select {
		case reached <- struct{}{}:
			<-release
			return waltest.ErrPowerCut
		default:
			return nil
		}
	})
	return reached, release
}

// cutPower restarts the server during a sync, and runs a rival's task before the workload's client reconnects.
func (r *powerCutRun) cutPower(ctx context.Context, cut chan<- struct{}, after aftermath) {
	synctest.Wait()
	image := after.image(r.disk)
	time.AfterFunc(time.Millisecond, func() { close(cut) }) // PowerCut waits until the sync has returned.
	r.server.PowerCut()
	r.startServer(image, &r.rival)
	r.oracle.watch(image)
	r.slowDownSyncs(0)
	if after.masterFirst {
		r.services.server.Store(r.server)
		time.Sleep(3 * time.Second)
	}

	rival := must(submit.Open(submit.Config{Coordinator: r.rival.config()}))
	defer rival.Close()
	h := must(rival.Submit(ctx, task.Spec{Name: "rival", Handler: "append"}))
	r.oracle.submitted(h.ID(), "rival")
	r.services.server.Store(r.server)
	r.submitter.server.Store(r.server)
	if err := r.wait(ctx, h, "rival", "rival"); err != nil {
		r.t.Error(err)
	}
}

// observe reports the tasks that an ordinary client sees to the oracle. The client watches /tasks, and also lists
// it during each sync.
func (r *powerCutRun) observe(ctx context.Context, s *coordinator.Session) {
	var seen sync.Map
	report := func(names []string) {
		for _, name := range names {
			if _, known := seen.LoadOrStore(name, true); !known {
				r.oracle.listed(task.ID(name))
			}
		}
	}
	r.running.Go(func() {
		for children := range s.FollowChildren(ctx, task.TasksPath) {
			report(children.Names)
		}
	})
	r.running.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-r.syncing:
				names, _, _ := s.Children(ctx, task.TasksPath) // A failed read shows nothing.
				report(names)
			}
		}
	})
}

func (r *powerCutRun) submitAndWait(ctx context.Context, c *submit.Client, spec task.Spec) error {
	h, err := c.Submit(ctx, spec)
	if err != nil {
		return err
	}
	r.oracle.submitted(h.ID(), spec.Name)
	return r.wait(ctx, h, spec.Name, spec.Name)
}

// wait waits until a task has succeeded with the given result.
func (r *powerCutRun) wait(ctx context.Context, h *submit.Handle, name, want string) error {
	got, err := h.Wait(ctx)
	if err != nil {
		return fmt.Errorf("wait for %s: %w", name, err)
	}
	if got.Status != task.StatusDone || string(got.Last.Result) != want {
		return fmt.Errorf("%s is %s with the result %q, want done and %q", name, got.Status, got.Last.Result, want)
	}
	r.oracle.succeeded(h.ID(), name)
	return nil
}

// appendName is a handler that appends the task's name to the result of its dependency.
func (r *powerCutRun) appendName(_ context.Context, t worker.Task) ([]byte, error) {
	r.oracle.started(t)
	r.mu.Lock()
	r.starts[t.Name]++
	r.mu.Unlock()
	var input []byte
	if t.Steps != "" {
		files, err := os.ReadDir(t.Steps)
		if len(files) != 1 {
			return nil, errors.Join(err, fmt.Errorf("%d inputs, want 1", len(files)))
		}
		if input, err = os.ReadFile(filepath.Join(t.Steps, files[0].Name())); err != nil {
			return nil, err
		}
	}
	return nil, t.SetResult(append(input, t.Name...))
}
