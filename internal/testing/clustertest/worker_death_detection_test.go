package clustertest_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
)

var (
	deathRounds = flag.Int("death.rounds", 3, "number of workers and of masters that the death tests kill")
	deathPause  = flag.Duration("death.pause", 6*time.Second, "length of the server outage while commands run")
	deathNetns  = flag.Bool("death.netns", false, "run each process in its own network namespace; requires root and ip")

	deathReleased = flag.Bool("death.released", false, "add a worker and a master of the previous release to the cluster")
)

// longSession is the default session timeout of masters and workers. It is so long that a takeover
// on a slow machine is not mistaken for a takeover that waited for session expiry.
const longSession = 40 * time.Second

// detectionTarget is the target for the median time from a process's death to recovery.
const detectionTarget = 100 * time.Millisecond

// inNamespaces runs a test on loopback. With -death.netns, it also runs the test with each process
// in its own network namespace.
func inNamespaces(t *testing.T, test func(*testing.T, clustertest.Config)) {
	t.Run("loopback", func(t *testing.T) { test(t, clustertest.Config{SessionTimeout: longSession}) })
	if *deathNetns {
		t.Run("namespaces", func(t *testing.T) {
			n := newNetwork(t)
			test(t, clustertest.Config{SessionTimeout: longSession, Servers: n.startServer(), Via: n.enter})
		})
	}
}

// checkRecoveryTimes logs the recovery times and checks their median against detectionTarget. It
// fails the test if any recovery appears to have waited for session expiry.
func checkRecoveryTimes(t *testing.T, what string, took []time.Duration) {
	t.Helper()
	slices.Sort(took)
	checkLatency(t, fmt.Sprintf("%s: median of %d", what, len(took)), took[len(took)/2], detectionTarget)
	best, worst := took[0], took[len(took)-1]
	t.Logf("%s: worst %v, best %v", what, worst, best)
	if worst > detectionTarget+busyTolerance {
		t.Errorf("%s: %v; the death was not detected before session expiry", what, worst)
	}
}

// A worker with four running commands is killed. The commands restart on another worker
// immediately, and no second attempt overlaps with processes of the first attempt.
func TestWorkerDeathIsDetectedImmediately(t *testing.T) { inNamespaces(t, killWorkers) }

func killWorkers(t *testing.T, cfg clustertest.Config) {
	tm := startHACluster(t, cfg, 0)
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(5+*deathRounds)*time.Minute)
	defer cancel()
	client := openClient(t, tm.Cluster)
	victim := must(tm.StartWorker("w0", 4))(t)
	var took []time.Duration
	for round := range *deathRounds {
		dir := t.TempDir()
		handles := must(client.SubmitMany(ctx, hardToKillTasks(dir)))(t)
		await(t, ctx, "four commands to run", func() bool { return len(startTimes(dir, "1")) == len(handles) })
		next := must(tm.StartWorker(fmt.Sprintf("w%d", round+1), 4))(t)
		await(t, ctx, "another worker", func() bool { return tm.registered(ctx, t) == 2 })

		killed := time.Now()
		if err := victim.Kill(); err != nil {
			t.Fatal(err)
		}
		for _, h := range handles {
			if r := must(h.Wait(ctx))(t); r.Status != task.StatusDone || r.Attempts != 2 {
				t.Errorf("round %d: %s is %s after %d attempts, want done after 2", round, r.ID, r.Status, r.Attempts)
			}
		}
		took = append(took, slices.MaxFunc(startTimes(dir, "2"), time.Time.Compare).Sub(killed))
		if fileExists(filepath.Join(dir, "overlap")) {
			t.Errorf("round %d: two attempts of a command overlapped", round)
		}
		victim = next
	}
	checkRecoveryTimes(t, "kill -9 of a worker to the start of its four commands elsewhere", took)
}

// hardToKillTasks returns tasks whose first attempts resist termination in different ways. An
// attempt creates the file "overlap" if an earlier attempt still holds its lock.
func hardToKillTasks(dir string) []task.Spec {
	var specs []task.Spec
	for i, first := range []string{
		`sleep 300`,
		`trap "" TERM; sleep 300`,                           // uses the whole grace period
		`sleep 300 & setsid sleep 300 & wait`,               // has children that leave the process group
		`setsid sh -c 'sleep 300 & sleep 300' & sleep 300 `, // has grandchildren that leave the process group
	} {
		specs = append(specs, task.Spec{Timeout: task.Duration(5 * time.Minute), Shell: fmt.Sprintf(
			`exec 9>%[1]s/lock-%[2]d; flock -n 9 || touch %[1]s/overlap; : > %[1]s/start-%[2]d-$MW_ATTEMPT; [ $MW_ATTEMPT != 1 ] || { %[3]s; }`,
			dir, i, first)})
	}
	return specs
}

// A worker is killed while its timed-out commands are in their grace period. The commands must be
// dead before their next attempts start.
func TestWorkerDeathDuringGracePeriod(t *testing.T) {
	t.Parallel()
	tm := startHACluster(t, clustertest.Config{SessionTimeout: longSession}, 0)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	victim := must(tm.StartWorker("w1", 4))(t)
	dir := t.TempDir()
	handles := must(openClient(t, tm.Cluster).SubmitMany(ctx, repeat(task.Spec{
		Grace:   task.Duration(task.MaxGrace), // must not end while the second worker is starting
		Timeout: task.Duration(3 * time.Second), Shell: fmt.Sprintf(
			`exec 9>%[1]s/lock-$MW_TASK_ID; flock -n 9 || touch %[1]s/overlap; [ $MW_ATTEMPT = 1 ] || exit 0; `+
				`trap ": > %[1]s/start-$MW_TASK_ID-grace" TERM; while :; do sleep 0.1; done`, dir),
	}, 4)))(t)
	await(t, ctx, "all commands to receive SIGTERM", func() bool { return len(startTimes(dir, "grace")) == len(handles) })
	must(tm.StartWorker("w2", 4))(t)
	await(t, ctx, "another worker", func() bool { return tm.registered(ctx, t) == 2 })
	if err := victim.Kill(); err != nil {
		t.Fatal(err)
	}
	for _, h := range handles {
		if r := must(h.Wait(ctx))(t); r.Status != task.StatusDone || r.Attempts != 2 {
			t.Errorf("%s is %s after %d attempts, want done after 2", r.ID, r.Status, r.Attempts)
		}
	}
	if fileExists(filepath.Join(dir, "overlap")) {
		t.Error("two attempts of a command overlapped")
	}
}

// startTimes returns the start times of all attempts with the given number.
func startTimes(dir, attempt string) (at []time.Time) {
	names, _ := filepath.Glob(filepath.Join(dir, "start-*-"+attempt))
	for _, name := range names {
		if info, err := os.Stat(name); err == nil {
			at = append(at, info.ModTime())
		}
	}
	return at
}

// TestInteropDeaths runs the death and outage scenarios against Apache ZooKeeper.
func TestInteropDeaths(t *testing.T) {
	reference.Need(t)
	server := reference.Start(t, "forceSync=yes")
	cfg := clustertest.Config{SessionTimeout: longSession, Servers: server.Addr()}
	t.Run("worker", func(t *testing.T) { killWorkers(t, cfg) })
	t.Run("master", func(t *testing.T) { killMasters(t, cfg) })
	t.Run("pause", func(t *testing.T) {
		surviveOutage(t, cfg, func(context.Context, *clustertest.Cluster) {
			resume := server.Pause()
			time.Sleep(*deathPause)
			resume()
		})
	})
	t.Run("restart", func(t *testing.T) {
		cfg := cfg
		cfg.SessionTimeout = 2 * time.Minute // The outage includes the start of the JVM.
		surviveOutage(t, cfg, func(context.Context, *clustertest.Cluster) {
			server.Kill()
			time.Sleep(*deathPause)
			server.Restart()
		})
	})
	t.Run("leader", func(t *testing.T) {
		three := reference.StartEnsemble(t, 3, "forceSync=yes")
		cfg := clustertest.Config{SessionTimeout: longSession, Servers: three.Connect()}
		surviveOutage(t, cfg, func(context.Context, *clustertest.Cluster) { three.Leader(t).Kill() })
	})
	if !*deathNetns {
		return
	}
	n := newNetwork(t)
	far := reference.Start(t, "forceSync=yes", "clientPortAddress="+n.host("test"))
	cfg = clustertest.Config{SessionTimeout: longSession, Servers: far.Addr(), Via: n.enter}
	t.Run("worker in namespaces", func(t *testing.T) { killWorkers(t, cfg) })
	t.Run("master in namespaces", func(t *testing.T) { killMasters(t, cfg) })
	t.Run("silent host", func(t *testing.T) { partitionHost(t, n, far.Addr()) })
}
