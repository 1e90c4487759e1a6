package clustertest_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/task"
)

// slack is the time that the master may take to reassign tasks after a dead process's session
// expires.
const slack = 250 * time.Millisecond

// busyTolerance is added to each latency target before a test fails, so that an overloaded machine
// does not cause failures. The exact latency is always logged.
const busyTolerance = 10 * time.Second

// checkLatency logs a measured latency and fails the test if it exceeds the target by more than
// busyTolerance.
func checkLatency(t *testing.T, what string, took, atMost time.Duration) {
	t.Helper()
	t.Logf("%s: %v, target %v", what, took, atMost)
	if took > atMost+busyTolerance {
		t.Errorf("%s: %v, want at most %v, or %v on a busy machine", what, took, atMost, atMost+busyTolerance)
	}
}

// longCommand runs long enough for a test to observe its assignment.
const longCommand = "sleep 300"

// takeover measures a failover that started at the time begun. It waits for the active master to
// exit, submits a task, and returns the time elapsed until the next master assigned that task. The
// wait is necessary because a master that is shutting down could still assign the task.
func (tm *haCluster) takeover(ctx context.Context, t *testing.T, begun time.Time) time.Duration {
	t.Helper()
	select {
	case <-tm.active.Done():
	case <-ctx.Done():
		t.Fatalf("awaiting the end of %s: %v", tm.active.Name, context.Cause(ctx))
	}
	must(tm.session.Create(ctx, task.TasksPath+"/task-", []byte(longCommand), coordinator.Sequential))(t)
	at, err := clustertest.AwaitAssignmentAfter(ctx, tm.session, tm.term)
	if err != nil {
		t.Fatal(err)
	}
	return at.Sub(begun)
}

// The test uses a long session timeout, so that a takeover on a slow machine is not mistaken for a
// takeover that waited for session expiry.
func TestGracefulStopHandsOverImmediately(t *testing.T) {
	t.Parallel()
	tm := startHACluster(t, clustertest.Config{SessionTimeout: 40 * time.Second}, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()

	begun := time.Now()
	if err := tm.active.Terminate(); err != nil {
		t.Fatal(err)
	}
	took := tm.takeover(ctx, t, begun)
	checkLatency(t, "SIGTERM to the standby's first assignment", took, 100*time.Millisecond)
}

func TestStandbyTakesOverWithinTheSessionTimeout(t *testing.T) {
	t.Parallel()
	tm := startHACluster(t, clustertest.Config{SessionTimeout: longSession}, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()

	begun := time.Now()
	if err := tm.active.Kill(); err != nil {
		t.Fatal(err)
	}
	took := tm.takeover(ctx, t, begun)
	checkLatency(t, "kill -9 to the standby's first assignment", took, tm.SessionTimeout()+slack)
}

func TestTasksOfKilledWorkerAreReassigned(t *testing.T) {
	t.Parallel()
	tm := startHACluster(t, clustertest.Config{SessionTimeout: longSession}, 2)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	client := openClient(t, tm.Cluster)
	trace := filepath.Join(t.TempDir(), "starts")
	h := must(client.Submit(ctx, task.Spec{
		Shell: `echo $MW_WORKER >> ` + trace + `; [ $MW_ATTEMPT != 1 ] || ` + longCommand,
	}))(t)
	// Identify the first attempt's worker by the name that the command writes to a file. The
	// assignment znode is not reliable for this purpose, because it could belong to a later
	// attempt.
	var runs *clustertest.Process
	await(t, ctx, "the first attempt to start", func() bool {
		runs = tm.workerNamedIn(trace)
		return runs != nil
	})

	begun := time.Now()
	if err := runs.Kill(); err != nil {
		t.Fatal(err)
	}
	r := must(h.Wait(ctx))(t)
	took := r.Last.Started.Sub(begun)
	if r.Status != task.StatusDone || r.Attempts != 2 {
		t.Errorf("the task is %s after %d attempts, want done after 2", r.Status, r.Attempts)
	}
	checkLatency(t, "kill -9 of the worker to the next attempt's start", took, tm.SessionTimeout()+slack)
}

// workerNamedIn reads an instance name from the file and returns that worker's process. It returns
// nil if the file is still empty.
func (tm *haCluster) workerNamedIn(path string) *clustertest.Process {
	text, _ := os.ReadFile(path)
	for _, w := range tm.workers {
		if strings.HasPrefix(string(text), w.Name+"-") {
			return w
		}
	}
	return nil
}

// withShortSession returns a configuration in which only the named process has a short session.
func withShortSession(process string) clustertest.Config {
	return clustertest.Config{SessionTimeout: longSession, Via: func(name string) []string {
		if name == process {
			return []string{"env", "MW_SESSION_TIMEOUT=2s"}
		}
		return nil
	}}
}

// A master that was paused until its session expired must step down when it resumes, without
// disturbing the new active master.
func TestLongPausedMasterStandsByWhenItWakes(t *testing.T) {
	// Only the paused master has a short session. If m2's session expired too, m1 would lead again.
	tm := startHACluster(t, withShortSession("m1"), 1)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()

	began := tm.registrations(ctx, t)
	// A stream of tasks ensures that the master has writes in flight.
	client := openClient(t, tm.Cluster)
	first := must(client.SubmitMany(ctx, repeat(task.Spec{Shell: "sleep 0.01"}, 100)))(t)
	must(first[0].Wait(ctx))(t)
	if err := tm.active.Pause(); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, "m2 to lead", func() bool { return tm.leader(ctx, t) == tm.standby.Addr })
	second := must(client.SubmitMany(ctx, repeat(task.Spec{Shell: "sleep 0.01"}, 100)))(t)
	if err := tm.active.Resume(); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, "the old master to stand by", func() bool { return logged(tm.active, "standing by") })

	var ids []task.ID
	for _, h := range append(first, second...) {
		must(h.Wait(ctx))(t)
		ids = append(ids, h.ID())
	}
	records := must(clustertest.ReadRecords(ctx, tm.session, ids))(t)
	if a := clustertest.NewAudit(records); len(a.Lost) > 0 || len(a.Twice) > 0 {
		t.Errorf("lost %v, recorded twice %v", a.Lost, a.Twice)
	}
	// The worker's session may have expired if the machine stalled.
	died := !maps.Equal(tm.registrations(ctx, t), began)
	t.Logf("the worker registered again: %v", died)
	for _, r := range records {
		if len(r.Attempts) != 1 && !died {
			t.Errorf("%s was attempted %d times, want once: no worker died", r.ID, len(r.Attempts))
		}
	}
	if got := tm.leader(ctx, t); got != tm.standby.Addr {
		t.Errorf("/master is %s, want the new master, %s", got, tm.standby.Addr)
	}
}

// A worker is paused until its session expires. Its commands must be killed before their next
// attempts start.
func TestPausedWorkersCommandsDieFirst(t *testing.T) {
	tm := startHACluster(t, withShortSession("w1"), 1)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	client := openClient(t, tm.Cluster)
	dir := t.TempDir()
	lock, overlap, started := filepath.Join(dir, "lock"), filepath.Join(dir, "overlap"), filepath.Join(dir, "started")
	h := must(client.Submit(ctx, task.Spec{Shell: fmt.Sprintf(
		`exec 9>%s; flock -n 9 || touch %s; touch %s; [ $MW_ATTEMPT != 1 ] || sleep 60`, lock, overlap, started)}))(t)
	await(t, ctx, "the first attempt to start", func() bool { return fileExists(started) })

	if err := tm.workers[0].Pause(); err != nil {
		t.Fatal(err)
	}
	defer tm.workers[0].Resume()
	must(tm.StartWorker("w2", 1))(t)
	r := must(h.Wait(ctx))(t)
	if r.Status != task.StatusDone || r.Attempts < 2 {
		t.Errorf("the task is %s after %d attempts, want done after 2", r.Status, r.Attempts)
	}
	if fileExists(overlap) {
		t.Error("the second attempt started while the first one's command still ran")
	}
}

func repeat(spec task.Spec, n int) []task.Spec {
	specs := make([]task.Spec, n)
	for i := range specs {
		specs[i] = spec
	}
	return specs
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
