package mwtest_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/mwtest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

var (
	scaleWorkers = flag.Int("scale.workers", 12, "number of workers in TestManyWorkers; a baseline run uses two")
	scaleTasks   = flag.Int("scale.tasks", 500, "number of tasks that TestManyWorkers measures")
	scaleNetns   = flag.Bool("scale.netns", false, "run each worker in its own process and network namespace, with /bin/true as the task; requires root and ip")
)

// scaleSlots is the number of slots per worker.
const scaleSlots = 10

// init runs many workers in this process if it was started by startWorkerHost. Each worker has its
// own session, registration and master connection, as if it ran on its own machine.
func init() {
	servers := os.Getenv("MW_TEST_WORKER_HOST")
	if servers == "" {
		return
	}
	n, _ := strconv.Atoi(os.Getenv("MW_TEST_COUNT"))
	var g errgroup.Group
	for i := range n {
		g.Go(func() error {
			w, err := worker.New(worker.Config{
				Coordinator: coordinator.Config{Servers: []string{servers}, SessionTimeout: longSession},
				Name:        fmt.Sprintf("w%d", i+1), Dir: filepath.Join(os.Getenv("MW_TEST_DIR"), strconv.Itoa(i+1)),
				Slots: scaleSlots, Listen: "127.0.0.1:0",
				Handlers: map[string]worker.Handler{
					"nothing": func(context.Context, worker.Task) ([]byte, error) { return nil, nil },
				},
			})
			if err != nil {
				return err
			}
			return w.Run(context.Background(), nil)
		})
	}
	log.Fatal(g.Wait())
}

// TestManyWorkers runs the same load on two workers and on many workers, and kills the master under
// that load. All tasks must finish. With -v it prints throughput, CPU time and takeover time.
func TestManyWorkers(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()) // killed workers leave their sockets in TMPDIR
	for _, workers := range []int{2, *scaleWorkers} {
		t.Run(fmt.Sprintf("%d workers", workers), func(t *testing.T) {
			cfg := mwtest.Config{SessionTimeout: longSession}
			if *scaleNetns {
				n := newNetwork(t)
				cfg.Servers, cfg.Via = n.startServer(), n.enter
			}
			tm := startHACluster(t, cfg, 0)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			spec := task.Spec{Handler: "nothing"}
			if *scaleNetns {
				spec = task.Spec{Argv: []string{"/bin/true"}}
				for i := range workers {
					must(tm.StartWorker(fmt.Sprintf("w%d", i+1), scaleSlots))(t)
				}
			} else {
				startWorkerHost(t, tm.Cluster, workers)
			}
			begun := time.Now()
			await(t, ctx, "all workers", func() bool { return tm.registered(ctx, t) == workers })
			t.Logf("all have registered after %v", time.Since(begun).Round(time.Millisecond))

			client := openClient(t, tm.Cluster)
			// Warm up connections, caches and the master's rate estimates.
			runTasks(ctx, t, client, spec, min(*scaleTasks, 100*workers))
			before := cpuTime(t, tm.active.PID())
			took := runTasks(ctx, t, client, spec, *scaleTasks)
			used := cpuTime(t, tm.active.PID()) - before
			t.Logf("%d tasks in %v: %.0f per second; master CPU per task %v, peak memory %d MiB", *scaleTasks,
				took.Round(time.Millisecond), float64(*scaleTasks)/took.Seconds(),
				(used / time.Duration(*scaleTasks)).Round(time.Microsecond), memoryOf(t, tm.active.PID(), "VmHWM")>>20)
			t.Logf("takeover after %v", tm.killUnderLoad(ctx, t, client, spec).Round(time.Millisecond))
		})
	}
}

// startWorkerHost starts a process that runs n workers.
func startWorkerHost(t *testing.T, c *mwtest.Cluster, n int) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "MW_TEST_WORKER_HOST="+c.Servers(), "MW_TEST_COUNT="+strconv.Itoa(n), "MW_TEST_DIR="+t.TempDir())
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

// runTasks runs n tasks and returns the elapsed time.
func runTasks(ctx context.Context, t *testing.T, client *submit.Client, spec task.Spec, n int) time.Duration {
	t.Helper()
	begun := time.Now()
	awaitDone(ctx, t, must(client.SubmitMany(ctx, slices.Repeat([]task.Spec{spec}, n)))(t))
	return time.Since(begun)
}

// awaitDone waits until every task has succeeded. A missing task is accepted, because the master
// deletes the oldest finished tasks.
func awaitDone(ctx context.Context, t *testing.T, handles []*submit.Handle) {
	t.Helper()
	for _, h := range handles {
		r, err := h.Wait(ctx)
		if errors.Is(err, submit.ErrNoTask) {
			continue
		}
		if err != nil || r.Status != task.StatusDone {
			t.Fatalf("%s: %s, %v", h.ID(), r.Status, err)
		}
	}
}

// killUnderLoad kills the active master while tasks run, waits for all tasks to succeed, and
// returns the takeover time.
func (tm *haCluster) killUnderLoad(ctx context.Context, t *testing.T, client *submit.Client, spec task.Spec) time.Duration {
	t.Helper()
	running := must(client.SubmitMany(ctx, slices.Repeat([]task.Spec{spec}, *scaleTasks)))(t)
	begun := time.Now()
	if err := tm.active.Kill(); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, "the standby to lead", func() bool { return tm.leader(ctx, t) == tm.standby.Addr })
	took := time.Since(begun)
	awaitDone(ctx, t, running)
	return took
}

// cpuTime returns the CPU time that a process has used.
func cpuTime(t *testing.T, pid int) time.Duration {
	t.Helper()
	stat := string(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)))(t))
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+2:])
	var ticks time.Duration
	for _, f := range fields[11:13] { // user time and system time
		n := must(strconv.Atoi(f))(t)
		ticks += time.Duration(n)
	}
	return ticks * time.Second / 100
}
