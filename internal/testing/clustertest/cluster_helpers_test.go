package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/upgrade"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
)

// must adapts a call that returns an error: must(f())(t) returns the value or fails the test.
func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// startCluster starts a cluster in a temporary directory and kills it when the test ends. If the
// test fails, the events and logs are printed.
func startCluster(t *testing.T, cfg clustertest.Config) *clustertest.Cluster {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	c, err := clustertest.Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			printEvents(t, c)
			printLogs(t, cfg.Dir)
		}
	})
	return c
}

// printEvents logs the cluster's timeline.
func printEvents(t *testing.T, c *clustertest.Cluster) {
	var b strings.Builder
	for _, e := range c.Events() {
		fmt.Fprintln(&b, e)
	}
	t.Logf("events, in seconds since the start:\n%s", b.String())
}

// printLogs prints the tail of every log in dir. If MW_KEEP_LOGS is set, it copies the logs to that
// directory instead.
func printLogs(t *testing.T, dir string) {
	if keep := os.Getenv("MW_KEEP_LOGS"); keep != "" {
		t.Log("logs kept in", keep, os.CopyFS(keep, os.DirFS(dir)))
		return
	}
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			continue
		}
		text, _ := os.ReadFile(dir + "/" + e.Name())
		t.Logf("%s:\n%s", e.Name(), text[max(0, len(text)-3000):])
	}
}

func coordinatorConfig(c *clustertest.Cluster) coordinator.Config {
	return coordinator.Config{Servers: strings.Split(c.Servers(), ","), SessionTimeout: c.SessionTimeout()}
}

func openClient(t *testing.T, c *clustertest.Cluster) *submit.Client {
	t.Helper()
	client, err := submit.Open(submit.Config{Coordinator: coordinatorConfig(c)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func openSession(t *testing.T, c *clustertest.Cluster) *coordinator.Session {
	t.Helper()
	return connectSession(t, coordinatorConfig(c))
}

func connectSession(t *testing.T, cfg coordinator.Config) *coordinator.Session {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	s, err := coordinator.Connect(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// await polls until ok returns true. It fails the test if ctx is done first.
func await(t *testing.T, ctx context.Context, what string, ok func() bool) {
	t.Helper()
	for !ok() {
		select {
		case <-ctx.Done():
			t.Fatalf("awaiting %s: %v", what, context.Cause(ctx))
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// logged reports whether p has printed text.
func logged(p *clustertest.Process, text string) bool { return strings.Contains(readLog(p), text) }

// readLog returns p's output so far.
func readLog(p *clustertest.Process) string {
	out, _ := os.ReadFile(p.Log)
	return string(out)
}

// An haCluster is a cluster with an active master, a standby master and some workers.
type haCluster struct {
	*clustertest.Cluster
	session         *coordinator.Session
	active, standby *clustertest.Process
	workers         []*clustertest.Process
	term            int32

	old    *oldRelease                  // nil unless the -death.released flag is set
	before map[*clustertest.Process]int // the length of each master's log at the last call of markLogs
}

func startHACluster(t *testing.T, cfg clustertest.Config, workers int) *haCluster {
	t.Helper()
	tm := &haCluster{Cluster: startCluster(t, cfg)}
	// The test's own session must survive a stall of the machine, even if the cluster's sessions are short.
	observer := coordinatorConfig(tm.Cluster)
	observer.SessionTimeout = max(observer.SessionTimeout, longSession)
	tm.session = connectSession(t, observer)
	tm.active = must(tm.StartMaster("m1"))(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	await(t, ctx, "m1 to lead", func() bool { return tm.leader(ctx, t) == tm.active.Addr })
	// Workers of an earlier cluster on the same servers stay registered until their sessions
	// expire.
	await(t, ctx, "old workers to disappear", func() bool { return tm.registered(ctx, t) == 0 })
	if *deathReleased {
		tm.old = startOldRelease(ctx, t, tm, cfg)
	}
	tm.standby = must(tm.StartMaster("m2"))(t)
	for i := range workers {
		tm.workers = append(tm.workers, must(tm.StartWorker(fmt.Sprintf("w%d", i+1), 1))(t))
		await(t, ctx, "the worker to register", func() bool { return tm.registered(ctx, t) == i+1 })
	}
	// The standby logs "standing by" once its cache is warm.
	await(t, ctx, "m2 to stand by", func() bool { return logged(tm.standby, "standing by") })
	return tm
}

// leader returns the active master's address, and stores that master's term in tm.term.
func (tm *haCluster) leader(ctx context.Context, t *testing.T) string {
	t.Helper()
	addr, term, err := clustertest.ActiveMaster(ctx, tm.session)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		t.Fatal(err)
	}
	if err == nil {
		tm.term = term
	}
	return addr
}

// registered returns the number of registered workers, not counting the old release's worker.
func (tm *haCluster) registered(ctx context.Context, t *testing.T) int {
	t.Helper()
	names, _, err := tm.session.Children(ctx, task.WorkersPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		t.Fatal(err)
	}
	return len(slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, oldWorkerName+"-") }))
}

// registrations returns the creation zxid of each worker's registration. A changed or missing zxid
// means that the worker's session expired.
func (tm *haCluster) registrations(ctx context.Context, t *testing.T) map[string]int64 {
	t.Helper()
	names, _, err := tm.session.Children(ctx, task.WorkersPath)
	if err != nil {
		t.Fatal(err)
	}
	written := make(map[string]int64)
	for _, name := range names {
		stat, _, err := tm.session.Exists(ctx, task.WorkerPath(name))
		if err != nil {
			t.Fatal(err)
		}
		written[name] = stat.Czxid
	}
	return written
}

// An oldRelease is a worker and a master from the previous release, running in a
// cluster of the version under test. The worker runs one long command, which no fault in the test
// may interrupt. The master is a standby and may win an election.
type oldRelease struct {
	master *clustertest.Process
}

const oldWorkerName = "released"

// startOldRelease adds the old release's processes to a cluster that has no workers yet.
func startOldRelease(ctx context.Context, t *testing.T, tm *haCluster, cfg clustertest.Config) *oldRelease {
	t.Helper()
	cfg.Binary, cfg.Servers, cfg.Dir = must(upgrade.Program(upgrade.Previous()))(t), tm.Servers(), ""
	c := startCluster(t, cfg)
	must(c.StartWorker(oldWorkerName, 1))(t)
	client := openClient(t, tm.Cluster)
	h := must(client.Submit(ctx, task.Spec{Shell: "sleep 3600"}))(t)
	await(t, ctx, "the old worker to be busy", func() bool {
		return must(clustertest.Loads(ctx, tm.session))(t)[oldWorkerName] == 1
	})
	g := &oldRelease{master: must(c.StartMaster(oldWorkerName + "-master"))(t)}
	await(t, ctx, "the old master to stand by", func() bool { return logged(g.master, "standing by") })
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		r := must(clustertest.ReadRecords(ctx, tm.session, []task.ID{h.ID()}))(t)[0]
		if len(r.Attempts) > 0 || r.Status != "" {
			t.Errorf("the old worker's command was interrupted: %v", r)
		}
	})
	return g
}

// restartMaster restarts the old release's master, so that another master takes over.
func (g *oldRelease) restartMaster(t *testing.T) {
	t.Helper()
	if err := g.master.Terminate(); err != nil {
		t.Fatal(err)
	}
	<-g.master.Done()
	if err := g.master.Start(); err != nil {
		t.Fatal(err)
	}
}

// startApache starts a standalone Apache ZooKeeper server and returns its address. The server uses
// the default setting of syncing every write to disk.
func startApache(t *testing.T) string {
	t.Helper()
	reference.Need(t)
	return reference.Start(t, reference.Version39, "forceSync=yes").Addr()
}

// onBothServers runs a test against mw's server and against Apache ZooKeeper.
func onBothServers(t *testing.T, test func(*testing.T, clustertest.Config)) {
	t.Run("mw server", func(t *testing.T) { test(t, clustertest.Config{}) })
	t.Run("Apache ZooKeeper", func(t *testing.T) { test(t, clustertest.Config{Servers: startApache(t)}) })
}
