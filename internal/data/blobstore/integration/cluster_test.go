package integration

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/blobtest"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

var (
	seeds      = flag.Int("gc.seeds", 1, "number of runs of TestLongCollectionUnderRandomOperations")
	operations = flag.Int("gc.operations", 40, "number of operations in each run")
	firstSeed  = flag.Uint64("gc.seed", 1, "seed of the first run")
)

// sessionTimeout is long, because heartbeats dominate the cost of hours of virtual time.
const sessionTimeout = 50 * time.Second

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A cluster has two masters, a worker for the handler "work", and a store in memory. It runs in
// virtual time. No worker runs commands, so tasks with input files wait until they expire.
type cluster struct {
	ops.Direct
	client  *submit.Client
	t       *testing.T
	ctx     context.Context
	server  *zktest.Server
	backend *blobtest.Memory
	running sync.WaitGroup
	crash   [2]func() // kills one master

	mu    sync.Mutex
	files map[string][]string // the keys of each manifest's files, by the manifest's key
}

func newCluster(t *testing.T, before func(method, key string)) *cluster {
	return newClusterWith(t, func(m *blobtest.Memory) { m.Before = before })
}

// newClusterWith prepares the back end before any process opens it.
func newClusterWith(t *testing.T, prepare func(*blobtest.Memory)) *cluster {
	server := zktest.NewServer(t, zktest.InMemory, func(cfg *zkserver.Config) { cfg.Tick = sessionTimeout / 2 })
	c := &cluster{t: t, ctx: t.Context(), server: server, backend: blobtest.NewMemory(), files: map[string][]string{}}
	blobstore.OpenS3 = func(string, string, string) (blob.Backend, error) { return c.backend, nil }
	t.Cleanup(func() { blobstore.OpenS3 = nil })
	prepare(c.backend)
	t.Cleanup(func() {
		c.Close()
		c.running.Wait()
		time.Sleep(time.Minute) // the ZooKeeper client library closes a disconnected session late
	})
	c.startMaster(0)
	c.startMaster(1)
	at := coordinator.Config{Servers: []string{c.server.Addr()}, SessionTimeout: sessionTimeout, Dial: c.server.Dial}
	w := must(worker.New(worker.Config{Coordinator: at, Listener: zktest.NewListener(), Name: "w", Dir: t.TempDir(), Slots: 4, Handlers: map[string]worker.Handler{
		"work": func(_ context.Context, t worker.Task) ([]byte, error) {
			if string(t.Payload) == "0" {
				return nil, errors.New("a failure that a user retries")
			}
			return nil, t.SetResult([]byte(strings.Repeat(string(t.ID), 100)))
		},
	}}))
	c.running.Go(func() { _ = w.Run(c.ctx, nil) })
	noWorkers := &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }}}
	c.client = must(submit.Open(submit.Config{Coordinator: at, HTTP: noWorkers, WaitIfFull: true}))
	c.Direct = ops.Wrap(c.client)
	time.Sleep(time.Second)
	must(c.ConfigureStore(c.ctx, blobstore.Change{Location: &blobstore.Location{URL: "s3://bucket"}}))
	return c
}

func (c *cluster) startMaster(i int) {
	ctx, stop := context.WithCancel(c.ctx)
	var dead atomic.Bool
	c.crash[i] = func() { dead.Store(true); stop() }
	m := must(master.New(master.Config{
		Listener: zktest.NewListener(), Retention: 5 * time.Minute, History: 70 * time.Minute,
		Coordinator: coordinator.Config{Servers: []string{c.server.Addr()}, SessionTimeout: sessionTimeout, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if dead.Load() {
				return nil, syscall.ECONNREFUSED
			}
			conn, err := c.server.Dial(ctx, network, addr)
			return mortalConn{conn, &dead}, err
		}},
	}))
	c.running.Go(func() { _ = m.Run(ctx) })
}

// A mortalConn sends nothing after its process has died, so the session must expire.
type mortalConn struct {
	net.Conn
	dead *atomic.Bool
}

func (c mortalConn) Write(p []byte) (int, error) {
	if c.dead.Load() {
		return 0, errors.Join(syscall.EPIPE, c.Close())
	}
	return c.Conn.Write(p)
}

func blobOf(content []byte) blobstore.InputBlob {
	return blobstore.InputBlob{Ref: blob.Sum(content), Source: blob.Bytes(content)}
}

func (c *cluster) upload(u *ops.Uploader, set blobstore.InputSet) *task.Inputs {
	namespace := must(u.Upload(c.ctx, set, ops.UploadProgress{Expect: func(int, int64) {}, Sent: func(int) {}}))
	return &task.Inputs{Namespace: namespace}
}

// command uploads files with the given contents, and returns a task that needs them.
func (c *cluster) command(u *ops.Uploader, contents ...int) task.Spec {
	set, m, keys := blobstore.InputSet{IsManifest: true}, blob.Manifest{}, []string{}
	for i, content := range contents {
		file := blobOf(fmt.Append(nil, "file ", content))
		set.Files, m = append(set.Files, file), append(m, blob.Entry{Path: blob.Name(fmt.Sprint(i)), Blob: file.Ref})
		keys = append(keys, blobstore.InputKey("shared", file.Ref))
	}
	set.Root = blobOf(m.Encode())
	c.mu.Lock()
	c.files[blobstore.InputKey("shared", set.Root.Ref)] = keys
	c.mu.Unlock()
	in := c.upload(u, set)
	in.Files = string(set.Root.Ref)
	return task.Spec{Shell: "true", Inputs: in}
}

// call uploads a payload, and returns a task that passes it to the handler.
func (c *cluster) call(u *ops.Uploader, payload int) task.Spec {
	arguments := blobOf(fmt.Appendf(nil, `{"payload":%d}`, payload))
	in := c.upload(u, blobstore.InputSet{Root: arguments})
	in.Arguments = string(arguments.Ref)
	return task.Spec{Handler: "work", Inputs: in}
}

// references returns the keys that tasks and schedules refer to, each with its referrers. It does
// not share code with the collector.
func (c *cluster) references() (keys map[[2]string]bool, tasks []submit.Task) {
	keys = map[[2]string]bool{}
	var add func(by string, spec task.Spec)
	add = func(by string, spec task.Spec) {
		if in := spec.Inputs; in != nil {
			root := blobstore.InputKey(in.Namespace, in.Files+in.ElementFiles+in.Arguments+in.Stdin) // only one is set
			c.mu.Lock()
			for _, key := range append([]string{root}, c.files[root]...) {
				keys[[2]string{key, by}] = true
			}
			c.mu.Unlock()
		}
		if spec.Workflow != nil {
			for _, step := range spec.Workflow.Plan {
				add(by, step.Spec)
			}
		}
	}
	for t, err := range c.client.All(c.ctx, submit.Query{NoControl: true, Workflows: true}) {
		must(0, err)
		add(string(t.ID), t.Spec)
		if a := t.Last.Artifacts; a.Result != "" {
			keys[[2]string{blobstore.ArtifactKey(a, a.Result), string(t.ID)}] = true
		}
		if strings.Contains(t.Last.Error, "blob") {
			c.t.Errorf("%s: %s", t.ID, t.Last.Error)
		}
		tasks = append(tasks, t)
	}
	for _, s := range must(c.client.Schedules(c.ctx)) {
		add(s.Name, must(task.ParseSpec([]byte(s.Spec))))
	}
	return keys, tasks
}

// check fails the test if a blob is missing that was referenced both before and after the listing.
func (c *cluster) check() []submit.Task {
	c.t.Helper()
	before, tasks := c.references()
	stored := c.backend.Keys()
	for reference := range before {
		if _, found := slices.BinarySearch(stored, reference[0]); !found {
			if after, _ := c.references(); after[reference] {
				c.t.Fatalf("%s refers to the missing blob %s", reference[1], reference[0])
			}
		}
	}
	return tasks
}

// A submit can take longer than a pin lasts, in a later upload or at a full queue.
func TestLongSlowSubmitKeepsItsInputs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil)
		u := ops.NewUploader(c)
		spec := c.command(u, 1, 2)
		time.Sleep(blobstore.PinLifetime + 15*time.Minute)
		u.Close()

		spec.Queue = "small"
		must(c.client.SetQueue(c.ctx, spec.Queue, func(q *task.Queue) { q.MaxWaiting = 1 }))
		must(c.client.Submit(c.ctx, task.Spec{Shell: "true", Queue: spec.Queue, Expire: task.Duration(blobstore.PinLifetime + 15*time.Minute)}))
		time.Sleep(time.Minute)
		began := time.Now()
		if _, err := c.client.Submit(c.ctx, spec); err != nil || time.Since(began) < blobstore.PinLifetime {
			t.Fatalf("the submit returned %v after %v, want it to wait for over an hour", err, time.Since(began))
		}
		c.check()
	})
}

// Users submit, retry, resume and remove tasks, arrays, workflows and schedules, while masters crash
// and collect garbage in a slow store. Inputs come from a small set, so garbage is often reused.
func TestLongCollectionUnderRandomOperations(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+uint64(*seeds); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runRandomOperations(t, seed) })
		})
	}
}

func runRandomOperations(t *testing.T, seed uint64) {
	var mu sync.Mutex // protects delays and deleted
	delays, deleted, sweeping := rand.New(rand.NewPCG(seed, 1)), 0, make(chan struct{})
	c := newCluster(t, func(method, key string) {
		mu.Lock()
		delay := time.Duration(delays.IntN(2000)) * time.Millisecond
		if method == "Delete" && strings.HasPrefix(key, "inputs/") {
			deleted++
			select {
			case sweeping <- struct{}{}:
			default:
			}
		}
		mu.Unlock()
		time.Sleep(delay)
	})
	rng := rand.New(rand.NewPCG(seed, 0))
	for range *operations {
		select { // an operation is most likely to reveal a fault during a sweep
		case <-sweeping:
		case <-time.After(time.Duration(rng.IntN(600)) * time.Second):
		}
		c.operate(rng, c.check())
	}
	for _, s := range must(c.client.Schedules(c.ctx)) {
		must(0, c.DeleteSchedule(c.ctx, s.Name))
	}
	mu.Lock()
	t.Logf("%d inputs were deleted during the operations, and %d blobs are left", deleted, len(c.backend.Keys()))
	mu.Unlock()
	for waited := 0; len(c.check()) > 0; waited++ {
		if time.Sleep(20 * time.Minute); waited > 100 {
			t.Fatal("the history does not become empty")
		}
	}
	time.Sleep(blobstore.PinLifetime + 15*time.Minute)
	if left, usage := c.backend.Keys(), must(c.BlobStore(c.ctx)).Usage; len(left) > 0 || usage.Bytes != 0 || usage.Error != "" {
		t.Errorf("without tasks, the store has %q and reports %+v", left, usage)
	}
}

// operate performs one random operation.
func (c *cluster) operate(rng *rand.Rand, tasks []submit.Task) {
	u := ops.NewUploader(c)
	defer u.Close()
	newSpec := func() task.Spec {
		if rng.IntN(3) == 0 {
			return c.call(u, rng.IntN(6))
		}
		spec := c.command(u, rng.IntN(40), rng.IntN(40))
		spec.Expire = task.Duration(time.Duration(1+rng.IntN(30)) * time.Minute)
		return spec
	}
	newWorkflow := func() task.Spec {
		return task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: newSpec()}, {Name: "b", Spec: newSpec(), After: []task.StepAfter{{Step: 0}}}}}}
	}
	var old submit.Task
	if len(tasks) > 0 {
		old = tasks[max(rng.IntN(len(tasks)), rng.IntN(len(tasks)))]
	}
	schedule := fmt.Sprint("s", rng.IntN(2))
	var err error
	switch op := rng.IntN(13); {
	case op == 0:
		spec := newSpec()
		spec.Array = &task.Array{Count: 3}
		if in := spec.Inputs; in.Files != "" {
			in.Files, in.ElementFiles, in.ElementPaths = "", in.Files, []string{"{}"}
		}
		_, err = c.client.SubmitArray(c.ctx, spec, submit.Elements{})
	case op == 1:
		_, _, err = c.client.SubmitWorkflow(c.ctx, newWorkflow())
	case op == 2:
		spec := []func() task.Spec{newSpec, newWorkflow}[rng.IntN(2)]()
		_, err = c.PutSchedule(c.ctx, schedule, task.Schedule{Cron: "0 */2 * * *", Spec: task.Inline(spec.Encode())})
	case op == 3:
		if err = c.DeleteSchedule(c.ctx, schedule); errors.Is(err, submit.ErrNoSchedule) {
			err = nil
		}
	case op == 4:
		i := rng.IntN(2)
		c.crash[i]()
		c.startMaster(i)
	case op == 5:
		c.running.Go(func() { _, _ = c.CollectGarbage(c.ctx) })
	case op <= 7 && old.ID != "":
		_ = c.client.RemoveMany(c.ctx, []task.ID{old.ID}, func(task.ID, error) {}) // refused for an unfinished task
	case op <= 9 && old.ID != "":
		_, refused := ops.RepairTask(c.ctx, c, old.ID, retries.PlanRequest{Retry: op == 9})
		if errors.Is(refused, blob.ErrNotFound) {
			err = refused
		}
	default:
		_, err = c.client.Submit(c.ctx, newSpec())
	}
	if err != nil {
		c.t.Fatal(err)
	}
}
