package upgrade_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/upgrade"
	"github.com/mwqueue/mw/zkserver/reference"
)

// Clients of both versions race to extend a long backlog. Then all singletons but the first and the last two
// are cancelled.
func TestInteropPreviousReleaseSingletons(t *testing.T) {
	released := previousBinary(t)
	t.Parallel()
	for _, leader := range []string{"released", "current"} {
		t.Run(leader, func(t *testing.T) {
			t.Parallel()
			old := start(t, clustertest.Config{Binary: released})
			upgraded := start(t, clustertest.Config{Binary: current, Servers: old.Servers()})
			must(map[string]*clustertest.Cluster{"released": old, "current": upgraded}[leader].StartMaster("master"))(t)
			startWorker(t, old, "worker", 4)
			dir := t.TempDir()
			sbatch := func(c *clustertest.Cluster, args ...string) string {
				args = append([]string{"slurm", "sbatch", "--parsable", "--chdir", dir, "--job-name", "solo", "--dependency", "singleton"}, args...)
				out, err := try(t, c, args...)
				if err != nil {
					t.Error(err)
				}
				return strings.TrimSpace(out)
			}
			first := sbatch(upgraded, "--hold", "--wrap", "touch first")
			var ids [20]string
			for i := 0; i < len(ids); i += 2 {
				const job = "test -e first && mkdir lock && sleep 0.2 && rmdir lock"
				var together sync.WaitGroup
				together.Go(func() { ids[i] = sbatch(old, "--wrap", job) })
				together.Go(func() { ids[i+1] = sbatch(upgraded, "--wrap", job) })
				together.Wait()
			}
			mw(t, old, append([]string{"cancel"}, ids[:18]...)...)
			mw(t, upgraded, "submit", "true") // A singleton that could start has been assigned before this task.
			mw(t, upgraded, "release", first)
			mw(t, upgraded, "wait", ids[18], ids[19])
		})
	}
}

// previousBinary returns the path of the previous release's mw binary. Only interop tests may build it.
func previousBinary(t *testing.T) string {
	t.Helper()
	reference.Interop(t)
	return binaryOf(t, upgrade.Previous())
}

// The processes of the previous release run together with those of the working tree.
func TestInteropPreviousReleaseProcesses(t *testing.T) {
	released := previousBinary(t)
	t.Parallel()
	for name, test := range map[string]func(*testing.T, string){
		"roles":            testMixedRoles,
		"master failover":  testMixedMasterFailover,
		"worker loss":      testMixedWorkerLoss,
		"idempotency keys": testMixedIdempotencyKeys,
		"rolling upgrade":  testRollingUpgrade,
	} {
		t.Run(name, func(t *testing.T) { test(t, released) })
	}
}

// testMixedRoles runs every combination of server, master, worker and client versions.
func testMixedRoles(t *testing.T, released string) {
	t.Parallel()
	programs := map[string]string{"released": released, "current": current}
	for server, other := range map[string]string{"released": "current", "current": "released"} {
		t.Run("server "+server, func(t *testing.T) {
			t.Parallel()
			same := start(t, clustertest.Config{Binary: programs[server]})
			others := start(t, clustertest.Config{Binary: programs[other], Servers: same.Servers()})
			for i, c := range []*clustertest.Cluster{same, others} {
				// The master and the worker have different versions, and clients of both versions
				// use them.
				master := must(c.StartMaster("master"))(t)
				elsewhere := []*clustertest.Cluster{others, same}[i]
				worker := must(elsewhere.StartWorker("worker", 2))(t)
				useQueue(t, elsewhere)
				useQueue(t, c)
				contend(t, c, elsewhere)
				stop(t, worker)
				stop(t, master)
			}
		})
	}
}

// useQueue submits, follows and cancels tasks with the cluster's binary.
func useQueue(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	if got := mw(t, c, "submit", "--key", "hello", "--", "printf", "%s", "hello"); got != "hello" {
		t.Errorf("output: got %q, want hello", got)
	}
	if _, err := try(t, c, "submit", "exit 7"); exitCode(err) != 7 {
		t.Errorf("failing task: got %v, want exit code 7", err)
	}
	if got := mw(t, c, "submit", "seq 20000"); len(got) != 108894 || !strings.HasPrefix(got, "1\n2\n") {
		t.Errorf("output that must be fetched from the worker: got %d bytes, want 108894", len(got))
	}
	id := submit(t, c, "long", "echo begun; sleep 60")
	await(t, "the output", func() bool { return mw(t, c, "logs", id) == "begun\n" })
	mw(t, c, "cancel", id)
	if got := mw(t, c, "status", id); !strings.Contains(got, "cancelled") {
		t.Errorf("status of a cancelled task:\n%s", got)
	}
}

// contend checks that "mw lock" of one version excludes "mw lock" of the other version, and that
// the holder's command gets the lock's environment variables.
func contend(t *testing.T, holder, other *clustertest.Cluster) {
	t.Helper()
	_, err := try(t, holder, "lock", "db", "--", other.Binary(), "lock", "db", "--nowait", "-E", "9", "--", "true")
	if exitCode(err) != 9 {
		t.Errorf("lock that is already held: got %v, want exit code 9", err)
	}
	if got := mw(t, holder, "lock", "db", "--", "sh", "-c", "echo $MW_LOCK ${MW_FENCE:+fenced}"); got != "db fenced\n" {
		t.Errorf("environment of the lock holder: got %q", got)
	}
}

// failoverSession is the session timeout in tests that replace processes.
const failoverSession = 6 * time.Second

// testMixedMasterFailover repeatedly kills the active master while tasks run. Each time, a
// standby of the other version takes over.
func testMixedMasterFailover(t *testing.T, released string) {
	t.Parallel()
	old := start(t, clustertest.Config{Binary: released, SessionTimeout: failoverSession})
	upgraded := start(t, clustertest.Config{Binary: current, Servers: old.Servers(), SessionTimeout: failoverSession})
	leader := must(old.StartMaster("master0"))(t)
	must(old.StartWorker("old", 2))(t)
	must(upgraded.StartWorker("upgraded", 2))(t)

	var ids []string
	for i, c := range []*clustertest.Cluster{upgraded, old, upgraded} {
		for range 6 {
			ids = append(ids, submit(t, c, "", "sleep 0.5; echo $MW_TASK_ID"))
		}
		standby := must(c.StartMaster("master" + string(rune('1'+i))))(t)
		await(t, "a task to end", func() bool { return strings.Contains(mw(t, c, "ps", "--state", "done"), "task-") })
		check(t, leader.Kill())
		leader = standby
	}
	awaitDone(t, upgraded, ids)
}

// testMixedWorkerLoss kills a worker whose version differs from the master's. The worker's task
// must run again on another worker.
func testMixedWorkerLoss(t *testing.T, released string) {
	t.Parallel()
	for _, masterIsOld := range []bool{true, false} {
		t.Run(fmt.Sprintf("old master %v", masterIsOld), func(t *testing.T) {
			t.Parallel()
			old := start(t, clustertest.Config{Binary: released, SessionTimeout: failoverSession})
			upgraded := start(t, clustertest.Config{Binary: current, Servers: old.Servers(), SessionTimeout: failoverSession})
			masters, workers := upgraded, old
			if masterIsOld {
				masters, workers = old, upgraded
			}
			must(masters.StartMaster("master"))(t)
			victim := must(workers.StartWorker("victim", 1))(t)
			id := submit(t, upgraded, "", `[ $MW_ATTEMPT != 1 ] || { echo begun; sleep 60; }; echo $MW_TASK_ID`)
			await(t, "the task to run", func() bool { return strings.HasPrefix(mw(t, upgraded, "logs", id), "begun") })
			must(masters.StartWorker("other", 1))(t)
			check(t, victim.Kill())
			awaitDone(t, upgraded, []string{id})
		})
	}
}

// testMixedIdempotencyKeys submits the same keys with clients of both versions, in either order
// and concurrently. The active master is killed halfway through.
func testMixedIdempotencyKeys(t *testing.T, released string) {
	t.Parallel()
	old := start(t, clustertest.Config{Binary: released})
	upgraded := start(t, clustertest.Config{Binary: current, Servers: old.Servers()})
	leader := must(upgraded.StartMaster("leader"))(t)
	must(upgraded.StartMaster("standby"))(t)

	const rounds = 4
	for i := range rounds {
		var together sync.WaitGroup
		var ids [4]string
		submit := func(n int, c *clustertest.Cluster, key string) {
			out, err := try(t, c, "submit", "--detach", "--key", fmt.Sprint(key, i), "true")
			if err != nil {
				t.Error(err)
			}
			ids[n] = strings.TrimSpace(out)
		}
		one, other := old, upgraded
		if i%2 == 1 {
			one, other = upgraded, old
		}
		if i == rounds/2 {
			together.Go(func() { _ = leader.Kill() })
		}
		together.Go(func() { submit(0, old, "together") })
		together.Go(func() { submit(1, upgraded, "together") })
		submit(2, one, "in turn")
		submit(3, other, "in turn")
		together.Wait()
		if ids[0] != ids[1] || ids[2] != ids[3] {
			t.Errorf("round %d: the clients got %q, want two tasks", i, ids)
		}
	}
	if all := strings.Fields(mw(t, upgraded, "ps", "-o", "id")); len(all) != 2*rounds {
		t.Errorf("tasks = %q, want %d", all, 2*rounds)
	}
}

// testRollingUpgrade replaces the binary and restarts three servers, two masters and two workers,
// one at a time, while clients of both versions submit tasks.
func testRollingUpgrade(t *testing.T, released string) {
	t.Parallel()
	dir := t.TempDir()
	program := filepath.Join(dir, "mw")
	install(t, released, program)
	c := start(t, clustertest.Config{Binary: program, Dir: dir, Members: 3, SessionTimeout: failoverSession})
	masters := []*clustertest.Process{must(c.StartMaster("master1"))(t), must(c.StartMaster("master2"))(t)}
	workers := []*clustertest.Process{must(c.StartWorker("worker1", 2))(t), must(c.StartWorker("worker2", 2))(t)}
	clients := []*clustertest.Cluster{
		start(t, clustertest.Config{Binary: released, Servers: c.Servers()}),
		start(t, clustertest.Config{Binary: current, Servers: c.Servers()}),
	}

	install(t, current, program)
	var ids []string
	for _, p := range slices.Concat(c.Members(), masters, workers) {
		for _, client := range clients {
			ids = append(ids, submit(t, client, "", "sleep 0.2; echo $MW_TASK_ID"))
		}
		stop(t, p)
		check(t, p.Start())
		check(t, c.AwaitServer(t.Context()))
	}
	awaitDone(t, clients[0], ids)
	awaitDone(t, clients[1], ids)
}

// awaitDone waits until all tasks are done, and checks that each one printed its own ID.
func awaitDone(t *testing.T, c *clustertest.Cluster, ids []string) {
	t.Helper()
	if out, err := try(t, c, append([]string{"wait", "--timeout", "40s"}, ids...)...); err != nil {
		t.Fatalf("%v\n%s\n%s", err, out, mw(t, c, "ps"))
	}
	for _, id := range ids {
		if got := mw(t, c, "logs", id); got != id+"\n" {
			t.Errorf("output of %s: got %q, want the ID", id, got)
		}
	}
}
