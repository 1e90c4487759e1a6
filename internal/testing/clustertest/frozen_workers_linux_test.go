package clustertest_test

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// "make test-python" and "make test-typescript" run the libraries that need more than Go.
var frozenLibrary = flag.String("frozen.library", "go", "the library of TestLongFrozenWorkers: go, python or typescript")

const (
	frozenRounds, frozenPerRound = 6, 50
	frozenLease                  = 3 * time.Second
)

type frozenArgs struct {
	N int `json:"n"`
}

// frozenFunction has three steps, and emits items before and inside each step. The items inside steps depend on the
// attempt, and so do the other items if the argument is odd. The result has the emitted text by step, with the empty
// name for the text outside steps. The other libraries have the function in testdata/frozen and in
// typescript/test/programs/frozen.ts.
var frozenFunction = mw.Define[frozenArgs, map[string]string]("frozen", mw.Durable())

// A frozenEvent is a line of the trace, to which all workers append.
type frozenEvent struct {
	worker string
	n      int
	fence  int64
	kind   string // "call" before a step, "run" at the start of its function, and "stored" when it has returned
	step   string
}

func runFrozenFunction(ctx context.Context, trace *os.File, n int) (map[string]string, error) {
	fence := fmt.Sprint(mw.FromContext(ctx).Fence)
	record := func(kind, step string) {
		// A kill can cut a write at a page boundary, so the size of a line divides the page size.
		if _, err := fmt.Fprintf(trace, "%-63s\n", fmt.Sprintf("%s %d %s %s %s", os.Getenv("FROZEN_WORKER"), n, fence, kind, step)); err != nil {
			panic(err)
		}
	}
	said := make(map[string]string)
	for _, step := range []string{"a", "b", "c"} {
		text := []string{step, fence}[n%2]
		mw.Emit(ctx, text)
		said[""] += text
		time.Sleep(30 * time.Millisecond)
		record("call", step)
		text, err := mw.Step(ctx, step, func(ctx context.Context) (string, error) {
			record("run", step)
			mw.Emit(ctx, step)
			time.Sleep(5 * time.Millisecond)
			mw.Emit(ctx, fence)
			return step + fence, nil
		})
		if err != nil {
			return nil, err
		}
		record("stored", step)
		said[step] = text
	}
	return said, nil
}

// init runs the Go worker if the test has started this process.
func init() {
	if os.Getenv("FROZEN_WORKER") != "" {
		log.Fatal(runFrozenWorker())
	}
}

func runFrozenWorker() error {
	trace, err := os.OpenFile(os.Getenv("FROZEN_TRACE"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	client, err := mw.Open(mw.ClientConfig{URL: os.Getenv("MW_URL"), Coordinator: coordinator.Config{SessionTimeout: frozenLease}})
	if err != nil {
		return err
	}
	mux := mw.NewMux()
	frozenFunction.Handle(mux, func(ctx context.Context, args frozenArgs) (map[string]string, error) {
		return runFrozenFunction(ctx, trace, args.N)
	})
	return mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 8}).Run(context.Background())
}

// Durable functions run while their workers are frozen beyond their leases. No stored step may start again, and each
// stream must have the function's text, or a gap.
func TestLongFrozenWorkers(t *testing.T) {
	seed := cmp.Or(*chaosSeed, rand.Uint64())
	t.Logf("to replay, pass -chaos.seed=%d -frozen.library=%s", seed, *frozenLibrary)
	rng := rand.New(rand.NewPCG(seed, 0))
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	c := startFrozenCluster(ctx, t)

	var gaps, restarts int
	for round := range frozenRounds {
		first, earlierEvents := round*frozenPerRound, len(c.events())
		tasks := make([]*mw.Task[frozenArgs, map[string]string], frozenPerRound)
		for i := range tasks {
			tasks[i] = must(frozenFunction.Submit(ctx, c.client, frozenArgs{first + i}))(t)
		}
		// Each function records at least 9 events, so the worker of this event is in the middle of the round.
		trigger := earlierEvents + rng.IntN(4*frozenPerRound)
		await(t, ctx, "the functions to run", func() bool { return len(c.events()) > trigger })
		thaw := c.freeze(c.workers[c.events()[trigger].worker])

		for i, task := range tasks { // The frozen worker's functions finish only when its lease has expired.
			result := must(task.Wait(ctx))(t)
			text := readFrozenStream(ctx, t, task)
			switch {
			case text.hasGap:
				gaps++
			case !maps.Equal(text.byStep, result):
				t.Errorf("function %d has emitted %v, but its stream has %v", first+i, result, text.byStep)
			case text.hasRestart && i%2 == 0:
				t.Errorf("the stream of function %d has restarted, although every attempt emits the same items", first+i)
			case text.hasRestart:
				restarts++
			}
		}
		thaw(time.Duration(rng.IntN(300)) * time.Millisecond)
	}
	c.awaitReactions(ctx)

	takenOver := auditFrozenSteps(t, c.events())
	t.Logf("%d functions ran on several workers; %d streams restarted, and %d have gaps", takenOver, restarts, gaps)
	if takenOver == 0 || gaps > takenOver {
		t.Error("want functions that ran on several workers, and gaps only in their streams")
	}
}

// auditFrozenSteps fails the test if an attempt has run a step that was stored before the attempt called it. It returns
// the number of functions with several attempts.
//
// A worker checks its lease between "call" and "run". A freeze after that check therefore cannot fail the test.
func auditFrozenSteps(t *testing.T, events []frozenEvent) (takenOver int) {
	stored, calledLate := make(map[frozenEvent]bool), make(map[frozenEvent]bool)
	fences := make(map[int]map[int64]bool)
	for _, e := range events {
		step, call := frozenEvent{n: e.n, step: e.step}, frozenEvent{n: e.n, step: e.step, fence: e.fence}
		switch e.kind {
		case "call":
			calledLate[call] = stored[step]
		case "stored":
			stored[step] = true
		case "run":
			if calledLate[call] {
				t.Errorf("%s has started the stored step %s of function %d again", e.worker, e.step, e.n)
			}
		}
		if fences[e.n] == nil {
			fences[e.n] = make(map[int64]bool)
		}
		fences[e.n][e.fence] = true
	}
	if want := 3 * frozenRounds * frozenPerRound; len(stored) != want {
		t.Errorf("the trace has %d stored steps, want %d", len(stored), want)
	}
	for _, attempts := range fences {
		if len(attempts) > 1 {
			takenOver++
		}
	}
	return takenOver
}

// A frozenText is what a reader keeps of a stream, by the rules of docs/guides/streams.md.
type frozenText struct {
	byStep             map[string]string
	hasGap, hasRestart bool
}

func readFrozenStream(ctx context.Context, t *testing.T, task *mw.Task[frozenArgs, map[string]string]) frozenText {
	text, runs := frozenText{byStep: make(map[string]string)}, make(map[string][2]int)
	for item, err := range task.Stream(ctx, "") {
		must(0, err)(t)
		switch run := [2]int{item.Attempt, item.Try}; {
		case item.Restart:
			text.byStep[""], text.hasRestart = "", true
			continue
		case item.Gap:
			text.hasGap = true
			continue
		case item.Step != "" && runs[item.Step] != run:
			text.byStep[item.Step], runs[item.Step] = "", run
		}
		var value string
		must(0, json.Unmarshal(item.Value, &value))(t)
		text.byStep[item.Step] += value
	}
	return text
}

// A frozenCluster has a master, and three workers of one library with a token.
type frozenCluster struct {
	*clustertest.Cluster
	t       *testing.T
	trace   string
	client  *mw.Client
	workers map[string]*clustertest.Process
}

func startFrozenCluster(ctx context.Context, t *testing.T) *frozenCluster {
	api := must(clustertest.HoldAddress())(t)
	t.Cleanup(api.Release)
	url, commands, workerToken := "http://"+api.String(), frozenCommands(t), ""
	c := &frozenCluster{t: t, trace: filepath.Join(t.TempDir(), "trace"), workers: make(map[string]*clustertest.Process)}
	must(0, os.WriteFile(c.trace, nil, 0o600))(t)
	c.Cluster = startCluster(t, clustertest.Config{SessionTimeout: longSession, Via: func(name string) []string {
		if commands[name] == nil {
			return []string{"env", "MW_MASTER_API_LISTEN=" + api.String(), "MW_MASTER_MAX_LOST=100"}
		}
		// The shell drops the arguments of "mw worker".
		return []string{
			"env", "-u", "MW_SERVERS", "MW_URL=" + url, "MW_TOKEN=" + workerToken, "FROZEN_WORKER=" + name, "FROZEN_TRACE=" + c.trace,
			"sh", "-c", "exec env '" + strings.Join(commands[name], "' '") + "'",
		}
	}})
	master := must(c.StartMaster("master"))(t)
	await(t, ctx, "the master's API", func() bool { return logged(master, "serving the HTTP API") })
	createToken := func(args ...string) string {
		cmd := exec.CommandContext(ctx, c.Binary(), append([]string{"token", "create"}, args...)...)
		cmd.Env = c.Environ()
		return strings.TrimSpace(string(must(cmd.Output())(t)))
	}
	workerToken = createToken("--role", "worker", "workers")
	c.client = must(mw.Open(mw.ClientConfig{URL: url, Token: createToken("alice")}))(t)
	t.Cleanup(func() { c.client.Close() })

	supervising, stop := context.WithCancel(ctx)
	var supervisors sync.WaitGroup
	t.Cleanup(func() {
		stop()
		supervisors.Wait()
	})
	for name := range commands {
		worker := must(c.StartWorker(name, 0))(t)
		c.workers[name] = worker
		supervisors.Go(func() { // A Node.js worker kills itself if a handler outlasts its lease.
			for async.Sleep(supervising, 100*time.Millisecond) == nil {
				if !worker.Running() {
					if err := worker.Start(); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	return c
}

// frozenCommands returns the arguments of env(1) for each worker.
func frozenCommands(t *testing.T) map[string][]string {
	path := func(name string) string { return must(filepath.Abs(name))(t) }
	lease := "--lease=" + frozenLease.String()
	var command []string
	switch *frozenLibrary {
	case "go":
		command = []string{must(os.Executable())(t)}
	case "typescript":
		root := path("../../../typescript")
		command = []string{"node", root + "/bin/mwqueue.js", "worker", root + "/build/test/programs/frozen.js", "--concurrency=8", lease}
	case "python":
		pool := func(name, concurrency string) []string {
			return []string{
				"PYTHONPATH=" + path("../../../python/src") + ":" + path("testdata/frozen"),
				"python3", "-B", "-m", "mwqueue", "worker", "handlers", "--pool=" + name, "--concurrency=" + concurrency, lease,
			}
		}
		return map[string][]string{"process": pool("process", "4"), "thread": pool("thread", "4"), "solo": pool("solo", "1")}
	default:
		t.Fatalf("-frozen.library: unknown library %q", *frozenLibrary)
	}
	return map[string][]string{"w1": command, "w2": command, "w3": command}
}

// events returns the complete lines of the trace.
func (c *frozenCluster) events() (all []frozenEvent) {
	for line := range strings.Lines(string(must(os.ReadFile(c.trace))(c.t))) {
		if strings.HasSuffix(line, "\n") {
			var e frozenEvent
			must(fmt.Sscan(line, &e.worker, &e.n, &e.fence, &e.kind, &e.step))(c.t)
			all = append(all, e)
		}
	}
	return all
}

// freeze stops a worker and its descendants. The thaw function continues the descendants, and after a delay the worker,
// which could otherwise kill them before they act.
func (c *frozenCluster) freeze(worker *clustertest.Process) (thaw func(delay time.Duration)) {
	must(0, worker.Pause())(c.t)
	children := proc.Children(worker.PID())
	signalChildren := func(sig syscall.Signal) {
		for _, pid := range children {
			_ = syscall.Kill(pid, sig) // The child may have exited.
		}
	}
	signalChildren(syscall.SIGSTOP)
	c.t.Cleanup(func() { signalChildren(syscall.SIGCONT) })
	return func(delay time.Duration) {
		signalChildren(syscall.SIGCONT)
		children = nil
		time.Sleep(delay)
		must(0, worker.Resume())(c.t)
	}
}

// awaitReactions waits until the thawed workers have made their last calls, or have been killed.
func (c *frozenCluster) awaitReactions(ctx context.Context) {
	count, since := -1, time.Now()
	await(c.t, ctx, "a quiet trace", func() bool {
		if n := len(c.events()); n != count {
			count, since = n, time.Now()
		}
		return time.Since(since) > time.Second
	})
}
