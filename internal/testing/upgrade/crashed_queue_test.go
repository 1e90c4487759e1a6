package upgrade_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/worker"
)

// blockingCommand runs until busyFile is removed. The file exists only while -record generates a
// release's test data. A task with this command is therefore still running when the recording test
// kills its worker, and finishes when a later test resumes the saved queue.
const (
	busyFile        = "/tmp/mw-compat-busy"
	blockingCommand = "while test -e " + busyFile + "; do sleep 0.1; done; echo free"
)

func TestLongCrashedQueueResumes(t *testing.T) {
	forEachRecording(t, releases[:1], testCrashedQueue)
}

// testCrashedQueue resumes a queue whose processes were all killed, with tasks in every state.
// Finished tasks must be unchanged, and the other tasks must finish. In the end, all tasks must
// move to the history.
func testCrashedQueue(t *testing.T, r recorded) {
	if recording() {
		recordCrashedQueue(t, r)
	}
	c := r.resume(t, "queue", clustertest.Config{})
	r.compare(t, "queue.txt", dumpTree(t, c.Servers()))
	ended := []string{"--state", "done", "--state", "failed", "--state", "timed_out", "--state", "cancelled", "--state", "dead"}
	r.compareJSON(t, "ps.jsonl", mw(t, c, "ps", "-n", "1000", "-o", "jsonl"))
	r.compareJSON(t, "workers.jsonl", mw(t, c, "workers", "-o", "jsonl"))
	ids := strings.Fields(mw(t, c, append([]string{"ps", "-n", "1000", "-o", "id"}, ended...)...))
	before := describeTasks(t, c, ids)
	r.compareJSON(t, "status.jsonl", before)

	stop := func() {}
	if !recording() {
		stop = runMaster(t, c, 100*365*24*time.Hour)
	} else if _, err := c.StartMaster("master"); err != nil {
		t.Fatal(err)
	}
	// Wait for the cancellation before starting a worker, which could otherwise run the task.
	await(t, "the cancellation", func() bool {
		return strings.Contains(mw(t, c, "ps", "--name", "unwanted"), "cancelled")
	})
	must(c.StartWorker("newcomer", 4))(t)
	if !recording() {
		runFailingHandler(t, c, "greet")
	}
	mw(t, c, "zk", "delete", "/workers/by-hand")
	all := strings.Fields(mw(t, c, "ps", "-n", "1000", "-o", "id"))
	if out, err := try(t, c, append([]string{"wait", "--timeout", "40s"}, all...)...); exitCode(err) == 124 {
		t.Errorf("some tasks did not finish: %v\n%s\n%s", err, out, mw(t, c, "ps"))
	}
	r.compare(t, "ends.txt", finalStates(t, c, all))
	if after := describeTasks(t, c, ids); after != before {
		t.Errorf("finished tasks changed: got\n%s\nwant\n%s", after, before)
	}
	if recording() {
		return
	}
	stop()
	runMaster(t, c, time.Millisecond)
	await(t, "the history", func() bool { return mw(t, c, "zk", "ls", "/tasks") == "[]\n" })
	if listed := strings.Fields(mw(t, c, "ps", "-o", "id")); !slices.Equal(listed, all) {
		t.Errorf("the history has %v, want %v", listed, all)
	}
	if _, err := try(t, c, "submit", "--name", "failed", "--key", "nightly", "exit 3"); exitCode(err) != 3 {
		t.Errorf("submit with a recorded idempotency key: got %v, want exit code 3", err)
	}
	r.compare(t, "ends.txt", finalStates(t, c, strings.Fields(mw(t, c, "ps", "-o", "id"))))
}

// runMaster runs a master in this process. The master moves finished tasks to the history after the
// given retention period.
func runMaster(t *testing.T, c *clustertest.Cluster, retention time.Duration) (stop func()) {
	t.Helper()
	m, err := master.New(master.Config{
		Coordinator: coordinator.Config{Servers: []string{c.Servers()}, SessionTimeout: c.SessionTimeout()},
		Retention:   retention,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var leading sync.WaitGroup
	leading.Go(func() { _ = m.Run(ctx) })
	stop = func() {
		cancel()
		leading.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// runFailingHandler runs a worker with a handler that always fails. In release 0.1.0, a task for
// an unknown handler failed on any worker. In later releases, such a task waits for a worker that
// has the handler.
func runFailingHandler(t *testing.T, c *clustertest.Cluster, handler string) {
	t.Helper()
	w, err := worker.New(worker.Config{
		Coordinator: coordinator.Config{Servers: []string{c.Servers()}}, Name: "handler", Dir: t.TempDir(),
		Handlers: map[string]worker.Handler{
			handler: func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("always fails") },
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(ctx, nil) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

// describeTasks returns the output of "mw status" and "mw logs" for each task, as lines of JSON.
func describeTasks(t *testing.T, c *clustertest.Cluster, ids []string) string {
	t.Helper()
	var lines strings.Builder
	for _, id := range ids {
		lines.WriteString(mw(t, c, "status", "-o", "json", id))
		logs, err := try(t, c, "logs", id)
		// Some output was lost with its worker. In that case, "mw logs" exits with 0 in release
		// 0.1.0, and with 125 in later releases.
		gone := exitCode(err) == 125
		text, _ := json.Marshal(map[string]any{"logs": logs, "whole": err == nil || gone})
		fmt.Fprintf(&lines, "%s\n", text)
	}
	return lines.String()
}

// finalStates returns the ID, state and name of each task, one task per line.
func finalStates(t *testing.T, c *clustertest.Cluster, ids []string) string {
	t.Helper()
	var lines strings.Builder
	for _, id := range ids {
		var task struct {
			ID, State string
			Spec      struct{ Name string }
		}
		check(t, json.Unmarshal([]byte(mw(t, c, "status", "-o", "json", id)), &task))
		fmt.Fprintf(&lines, "%s %s %q\n", task.ID, task.State, task.Spec.Name)
	}
	return lines.String()
}

// recordCrashedQueue runs the release until it has tasks in every state. It then kills all
// processes, the server first, and records the server's data directory.
func recordCrashedQueue(t *testing.T, r recorded) {
	dir := t.TempDir()
	c := start(t, clustertest.Config{Binary: r.binary(t), Dir: dir, SessionTimeout: 8 * time.Second})
	check(t, os.WriteFile(busyFile, nil, 0o600))
	defer os.Remove(busyFile)

	leader := must(c.StartMaster("master"))(t)
	w1 := startWorker(t, c, "w1", 1)
	try(t, c, "submit", "--name", "done", "echo hello; echo oops >&2")
	try(t, c, "submit", "--name", "argv", "--env", "A=1", "--dir", "/", "--", "printf", "%s|%s", "a b", "c")
	try(t, c, "submit", "--name", "failed", "--key", "nightly", "exit 3")
	try(t, c, "submit", "--name", "signal", "kill -9 $$")
	try(t, c, "submit", "--name", "timed_out", "--timeout", "100ms", "sleep 60")
	try(t, c, "submit", "--name", "dead", "kill -9 $PPID")
	mw(t, c, "cancel", submit(t, c, "cancelled", "sleep 60"))

	// The first attempt of this task kills its guard process. The second attempt runs on w1, and
	// its assignment is marked as "started".
	marked := submit(t, c, "marked", "test $MW_ATTEMPT != 1 || kill -9 $PPID; "+blockingCommand)
	await(t, "the mark", func() bool {
		assignment, _ := try(t, c, "zk", "get", "/assign/"+onlyChild(t, c, "/assign")+"/"+marked)
		return strings.Contains(assignment, "started")
	})
	// This task is interrupted on w2. Its second attempt runs on w3.
	w2 := startWorker(t, c, "w2", 1)
	interrupted := submit(t, c, "interrupted", blockingCommand)
	await(t, "the task to run", func() bool { return strings.Contains(mw(t, c, "status", interrupted), "running") })
	w3 := startWorker(t, c, "w3", 1)
	for range 2 {
		check(t, w2.Terminate())
		time.Sleep(time.Second) // the worker ignores a second signal that follows too soon
	}
	await(t, "the next attempt", func() bool {
		s := mw(t, c, "status", interrupted)
		return strings.Contains(s, "interrupted") && strings.Contains(s, "running")
	})

	check(t, leader.Kill())
	submit(t, c, "waiting", "echo at last")
	unwanted := submit(t, c, "unwanted", "echo never")
	byHand := submit(t, c, "by hand", "echo of another worker")
	for _, line := range [][]string{
		{"create", "-s", "/tasks/task-", "echo by hand"},
		{"create", "-s", "/tasks/task-", `{"handler":"greet","payload":{"name":"ann"},"name":"handler"}`},
		{"create", "-s", "/tasks/task-", `{"control":"cancel","task":"` + unwanted + `"}`},
		{"create", "/workers/by-hand", "127.0.0.1:9"},
		{"create", "/assign/by-hand"},
		{"create", "/assign/by-hand/" + byHand},
	} {
		mw(t, c, append([]string{"zk"}, line...)...)
	}
	for _, p := range []*clustertest.Process{c.Server(), w1, w3} {
		check(t, p.Kill())
	}
	r.packServer(t, filepath.Join(dir, "server"), "queue")
}

// onlyChild returns the name of a znode's only child.
func onlyChild(t *testing.T, c *clustertest.Cluster, path string) string {
	t.Helper()
	return strings.Trim(mw(t, c, "zk", "ls", path), "[]\n")
}
