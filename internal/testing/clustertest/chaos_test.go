package clustertest_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

var (
	chaosRuns  = flag.Int("chaos.runs", 3, "number of TestLongChaos runs")
	chaosSeed  = flag.Uint64("chaos.seed", 0, "seed of the first TestLongChaos run; 0 picks a random seed")
	chaosTasks = flag.Int("chaos.tasks", 300, "number of tasks per TestLongChaos run")

	chaosMembers = flag.Int("chaos.members", 0, "number of servers in TestLongChaos; 0 alternates between one and three")
)

// While tasks run, random processes are repeatedly killed with SIGKILL or paused until their
// sessions expire, and random workers break or reload. No task may be lost, be recorded twice or run in two places concurrently, and
// every final state must be correct. Each run starts with kills on an idle queue; see [idlePhase].
func TestLongChaos(t *testing.T) {
	seed := *chaosSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	for run := range *chaosRuns {
		t.Run(fmt.Sprintf("seed=%d", seed+uint64(run)), func(t *testing.T) {
			seed := seed + uint64(run)
			members := cmp.Or(*chaosMembers, int(1+seed%2*2))
			newChaos(t, seed, clustertest.Config{Members: members}).run(*chaosTasks)
		})
	}
}

// topLevelName returns the name of the top-level test that contains t.
func topLevelName(t *testing.T) string {
	name, _, _ := strings.Cut(t.Name(), "/")
	return name
}

// A chaos is one run of TestLongChaos: a cluster, a client and a fault injector.
type chaos struct {
	t       *testing.T
	rng     *rand.Rand // used only by the fault injector
	cluster *clustertest.Cluster
	client  *submit.Client
	masters []*clustertest.Process
	workers []*clustertest.Process
	dir     string         // the directory for the tasks' marker files
	faults  map[string]int // the number of injected faults, by kind
}

func newChaos(t *testing.T, seed uint64, cfg clustertest.Config) *chaos {
	t.Helper()
	t.Logf("seed %d: to replay, go test ./internal/testing/clustertest -run '^%s$' -args -chaos.seed=%d -chaos.tasks=%d -chaos.members=%d", seed, topLevelName(t), seed, *chaosTasks, cfg.Members)
	cfg.Dir = t.TempDir()
	c := &chaos{t: t, rng: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir(), faults: make(map[string]int)}
	cfg.Via = chaosCommand(c.dir)
	c.cluster = startCluster(t, cfg)
	c.client = openClient(t, c.cluster)
	for i := range 2 {
		c.masters = append(c.masters, must(c.cluster.StartMaster(fmt.Sprintf("m%d", i+1)))(t))
	}
	for i := range 4 {
		must(0, install(c.dir, fmt.Sprintf("w%d", i+1)))(t)
		c.workers = append(c.workers, must(c.cluster.StartWorker(fmt.Sprintf("w%d", i+1), 4))(t))
	}
	return c
}

// run runs the idle phase. It then submits n tasks, injects faults until all tasks have finished, and
// audits the records.
func (c *chaos) run(n int) {
	t := c.t
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	kill, stop := context.WithCancel(ctx)
	defer stop()

	idle, err := c.runIdlePhase(ctx, max(2, n/tasksPerIdleKill))
	if err != nil {
		t.Fatalf("%v (faults so far: %v)", err, c.faults)
	}
	if err := clustertest.StartTicks(ctx, c.client, "tick", task.Spec{Shell: "true"}); err != nil {
		t.Fatal(err)
	}
	var g errgroup.Group
	g.Go(func() error { return c.injectFaults(kill) })
	results, err := c.submitAndWait(ctx, n)
	stop()
	if kerr := g.Wait(); kerr != nil {
		t.Fatal(kerr)
	}
	if err != nil {
		t.Fatalf("%v (faults so far: %v)", err, c.faults)
	}
	c.audit(ctx, results, idle)
}

// injectFaults injects one fault at a time until ctx is done. All processes are running when it
// returns.
func (c *chaos) injectFaults(ctx context.Context) error {
	servers := c.cluster.Members()
	for {
		if !c.pause(ctx, 300*time.Millisecond, 1500*time.Millisecond) {
			return nil
		}
		err := c.reload(ctx, pick(c.rng, c.workers)) // The next fault may hit the reload.
		if err != nil {
			return err
		}
		switch k := c.rng.IntN(15); {
		case k < 4:
			err = c.restart(ctx, "kill worker", pick(c.rng, c.workers))
		case k < 6:
			err = c.restart(ctx, "kill master", pick(c.rng, c.masters))
		case k < 8 && len(servers) > 0:
			err = c.restart(ctx, "kill server", pick(c.rng, servers))
		case k < 9 && len(servers) > 2 && c.rng.IntN(2) == 0:
			err = c.freeze(ctx, "pause server", pick(c.rng, servers))
		case k < 9:
			err = c.freeze(ctx, "pause worker", pick(c.rng, c.workers))
		case k < 10:
			err = c.freeze(ctx, "pause master", pick(c.rng, c.masters))
		case k < 11:
			err = c.drain(ctx, pick(c.rng, c.workers))
		case k < 12:
			err = c.freeze(ctx, "pause worker", pick(c.rng, c.workers))
		default:
			err = c.sicken(ctx, pick(c.rng, c.workers))
		}
		if err != nil {
			return err
		}
	}
}

// pause sleeps for a random time between least and most. It returns false if ctx is done first.
func (c *chaos) pause(ctx context.Context, least, most time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(least + time.Duration(c.rng.Int64N(int64(most-least)))):
		return true
	}
}

// recordFault counts a fault and adds it to the timeline. The seed determines the sequence of
// faults, but not how far the tasks have progressed at each fault.
func (c *chaos) recordFault(fault string, p *clustertest.Process) {
	c.faults[fault]++
	c.cluster.Note("chaos: %s %s", fault, p.Name)
}

// restart kills p with SIGKILL and restarts it after a short delay.
func (c *chaos) restart(ctx context.Context, fault string, p *clustertest.Process) error {
	c.recordFault(fault, p)
	if err := p.Kill(); err != nil {
		return err
	}
	c.pause(ctx, time.Millisecond, 800*time.Millisecond)
	return p.Start()
}

// freeze suspends p for longer than its session timeout and then resumes it.
func (c *chaos) freeze(ctx context.Context, fault string, p *clustertest.Process) error {
	c.recordFault(fault, p)
	if err := p.Pause(); err != nil {
		return err
	}
	c.pause(ctx, c.cluster.SessionTimeout(), 2*c.cluster.SessionTimeout())
	return p.Resume()
}

// reload makes a worker execute its program again and adopt its commands.
func (c *chaos) reload(ctx context.Context, p *clustertest.Process) error {
	workers, _ := c.client.Workers(ctx)
	if !slices.ContainsFunc(workers, func(w submit.Worker) bool { return w.PID == p.PID() }) {
		return nil // the process may not have installed its signal handler yet
	}
	c.recordFault("reload worker", p)
	return p.Signal(syscall.SIGUSR2)
}

// drain drains a worker, so that it hands back its tasks, and undrains it after a short delay.
func (c *chaos) drain(ctx context.Context, p *clustertest.Process) error {
	c.recordFault("drain worker", p)
	_, err := c.client.Drain(ctx, p.Name, task.Drain{Draining: true, HandBack: task.Duration(100 * time.Millisecond)})
	if errors.Is(err, submit.ErrNoWorker) || ctx.Err() != nil {
		return nil // the worker is still recovering from another fault
	}
	for err == nil {
		c.pause(ctx, 100*time.Millisecond, time.Second)
		if _, err = c.client.Drain(context.WithoutCancel(ctx), p.Name, task.Drain{}); err == nil {
			return nil
		}
		if errors.Is(err, submit.ErrNoWorker) {
			err = nil
		}
	}
	return err
}

// sicken removes the program "tool" from a worker for a while. The worker stays registered, but
// cannot start some tasks and quickly fails most of the others.
func (c *chaos) sicken(ctx context.Context, p *clustertest.Process) error {
	c.recordFault("break worker", p)
	if err := os.Remove(filepath.Join(c.dir, p.Name, "tool")); err != nil {
		return err
	}
	c.pause(ctx, 500*time.Millisecond, 2*time.Second)
	return install(c.dir, p.Name)
}

// audit checks every result and stored record against the submitted specs. The tasks of the idle phase have
// checked their own results.
func (c *chaos) audit(ctx context.Context, results []submit.Result, idle []task.ID) {
	t := c.t
	c.awaitFirstTick(ctx)
	session := openSession(t, c.cluster)
	if err := clustertest.StopTicks(ctx, c.client, session, "tick"); err != nil {
		t.Error(err)
	}
	ids := make([]task.ID, len(results))
	suspect := make(map[task.ID]bool) // tasks whose records are logged
	for i, r := range results {
		ids[i] = r.ID
		want := fmt.Sprintf("out-%d\n", i)
		if r.Status != wantStatus(i) || r.Status != task.StatusCancelled && (string(r.Last.Stdout) != want || r.Last.Exit != wantExit(i)) {
			t.Errorf("task %d (%s) is %s with exit %d and output %q, want %s, exit %d and %q",
				i, r.ID, r.Status, r.Last.Exit, r.Last.Stdout, wantStatus(i), wantExit(i), want)
			suspect[r.ID] = true
		}
	}
	ids = append(ids, idle...)
	records, err := clustertest.ReadRecords(ctx, session, ids)
	if err != nil {
		t.Fatal(err)
	}
	a := clustertest.NewAudit(records)
	if len(a.Lost) > 0 || len(a.Twice) > 0 {
		t.Errorf("lost %v, recorded twice %v", a.Lost, a.Twice)
	}
	if len(a.Dead) > 0 {
		t.Errorf("tasks marked dead although they never crash a worker: %v", a.Dead)
	}
	for _, r := range records {
		if suspect[r.ID] || slices.Contains(slices.Concat(a.Lost, a.Twice, a.Dead), r.ID) {
			t.Log(r)
		}
	}
	tasks, err := c.client.Tasks(ctx, submit.Query{Limit: 2 * len(ids), NoControl: true, Brief: true})
	if err != nil {
		t.Fatal(err)
	}
	there := slices.DeleteFunc(tasks.Tasks, func(t submit.Task) bool { return t.Spec.Schedule != "" })
	if len(there) != len(ids) {
		t.Errorf("there are %d tasks, submitted %d", len(there), len(ids))
	}
	if met, err := os.ReadFile(filepath.Join(c.dir, "overlaps")); err == nil {
		t.Errorf("tasks that ran in two places at once: %s", strings.Fields(string(met)))
	}
	t.Logf("%d tasks, %d attempts, %d moved, 0 lost, faults %v", a.Tasks, a.Attempts, a.Moved, c.faults)
}

// awaitFirstTick waits until the schedule "tick" has submitted a task.
func (c *chaos) awaitFirstTick(ctx context.Context) {
	await(c.t, ctx, "the first tick", func() bool {
		for range c.client.All(ctx, submit.Query{Name: "tick"}) {
			return true
		}
		return false
	})
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

// licenses is the cluster-wide concurrency limit of the "license" resource.
const licenses = 3

// spec returns the spec of task number i. The task records any overlap with another attempt of
// itself, prints its number, and exits with a code derived from i. Of every ten tasks, one needs a
// retry, one needs the "license" resource, one is cancelled and one has a dependency. The tasks that
// must succeed also need the program "tool", and are retried if it is missing.
func (c *chaos) spec(i int, before task.ID) task.Spec {
	file := func(kind string, i int) string { return filepath.Join(c.dir, fmt.Sprintf("%s-%d", kind, i)) }
	wrong := fmt.Sprintf(" || echo %d >> %s; ", i, filepath.Join(c.dir, "overlaps"))
	spec := task.Spec{
		Shell: fmt.Sprintf("exec 9>%s; flock -n 9", file("lock", i)) + wrong +
			fmt.Sprintf("sleep 0.%02d; echo out-%d; touch %s; exit %d", i%47, i, file("ended", i), wantExit(i)),
		Priority: i % 7,
	}
	if i%3 == 0 { // Some pauses are shorter than this tolerance, and some are longer.
		spec.LostAfter, spec.Grace = task.Duration(c.cluster.SessionTimeout()), task.Duration(100*time.Millisecond)
	}
	switch i % 10 {
	case 1:
		spec.Shell = fmt.Sprintf("mkdir %s 2>/dev/null && exit 1; %s", file("tried", i), spec.Shell)
		spec.Retries, spec.Backoff.First = 1, task.Duration(100*time.Millisecond)
	case 2:
		take := "false"
		for n := range licenses {
			take += fmt.Sprintf(" || { exec 8>%s; flock -n 8; }", file("license", n))
		}
		spec.Shell = "{ " + take + "; }" + wrong + spec.Shell
		spec.Needs = task.Amounts{"license": 1}
	case 3:
		spec.Shell = "sleep 300"
	case 4:
		spec.Shell = fmt.Sprintf("test -e %s", file("ended", i-2)) + wrong + spec.Shell
		spec.After = []task.After{{Task: before, If: task.IfAny}}
	}
	if wantExit(i) == 0 {
		spec.Retries, spec.Backoff.First = spec.Retries+sickRetries, task.Duration(100*time.Millisecond)
		if spec.Shell = "tool -c : || exit; " + spec.Shell; i%2 == 0 {
			spec.Argv, spec.Shell = []string{"tool", "-c", spec.Shell}, ""
		}
	}
	return spec
}

// sickRetries is the number of retries that a task has for failures on broken workers.
const sickRetries = 5

func wantStatus(i int) task.Status {
	switch {
	case i%10 == 3:
		return task.StatusCancelled
	case wantExit(i) != 0:
		return task.StatusFailed
	}
	return task.StatusDone
}

func wantExit(i int) int {
	if i%5 == 0 {
		return i % 100
	}
	return 0
}

// submitAndWait submits n tasks in batches and waits for each.
func (c *chaos) submitAndWait(ctx context.Context, n int) ([]submit.Result, error) {
	if err := c.client.SetLimit(ctx, "license", task.Limit{Most: licenses}); err != nil {
		return nil, err
	}
	results := make([]submit.Result, n)
	g, ctx := errgroup.WithContext(ctx)
	var before task.ID // the latest task with i%10 == 2
	for first := 0; first < n; {
		last := first + 1 // a batch ends with the task that the next batch depends on
		for last < n && last%10 != 3 {
			last++
		}
		var specs []task.Spec
		for i := first; i < last; i++ {
			specs = append(specs, c.spec(i, before))
		}
		handles, err := c.client.SubmitMany(ctx, specs)
		if err != nil {
			return nil, fmt.Errorf("submit: %w", err)
		}
		before = handles[len(handles)-1].ID()
		for j, h := range handles {
			i := first + j
			g.Go(func() (err error) {
				if i%10 == 3 {
					time.Sleep(time.Duration(i) * 7 % 2000 * time.Millisecond)
					if err := h.Cancel(ctx); err != nil && !errors.Is(err, submit.ErrFinal) {
						return fmt.Errorf("cancel %s: %w", h.ID(), err)
					}
				}
				results[i], err = h.Wait(ctx)
				return err
			})
		}
		first = last
	}
	return results, g.Wait()
}

// This is the chaos test on Apache ZooKeeper. Only masters and workers are killed.
func TestInteropChaosOnApacheZooKeeper(t *testing.T) {
	newChaos(t, 1, clustertest.Config{Servers: startApache(t)}).run(300)
}
