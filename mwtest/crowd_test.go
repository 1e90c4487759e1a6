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

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/mwtest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"golang.org/x/sync/errgroup"
)

var (
	crowdWorkers = flag.Int("crowd.workers", 12, "how many workers TestCrowd has, beside the same with two")
	crowdTasks   = flag.Int("crowd.tasks", 500, "how many tasks they run while TestCrowd measures")
	crowdNetns   = flag.Bool("crowd.netns", false, "each worker is a process with a network namespace of its own, and runs /bin/true; takes root and ip")
)

// crowdSlots is how many slots each worker has.
const crowdSlots = 10

// init makes a whole crowd of workers of a process that TestCrowd starts. Each has its own session,
// registration and connection with the masters, as if it had a machine for itself.
func init() {
	servers := os.Getenv("MW_TEST_CROWD")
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
				Slots: crowdSlots, Listen: "127.0.0.1:0",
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

// TestCrowd runs the same tasks with two workers and with many, and kills the master under that load. All
// tasks end; with -v it prints the figures of docs/figures.md.
func TestCrowd(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()) // workers that are killed leave their sockets there
	for _, workers := range []int{2, *crowdWorkers} {
		t.Run(fmt.Sprintf("%d workers", workers), func(t *testing.T) {
			cfg := mwtest.Config{SessionTimeout: longSession}
			if *crowdNetns {
				n := newNetwork(t)
				cfg.Servers, cfg.Via = n.startServer(), n.enter
			}
			tm := startTeam(t, cfg, 0)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			spec := task.Spec{Handler: "nothing"}
			if *crowdNetns {
				spec = task.Spec{Argv: []string{"/bin/true"}}
				for i := range workers {
					must(tm.StartWorker(fmt.Sprintf("w%d", i+1), crowdSlots))(t)
				}
			} else {
				startCrowd(t, tm.Cluster, workers)
			}
			begun := time.Now()
			await(t, ctx, "all workers", func() bool { return tm.registered(ctx, t) == workers })
			t.Logf("all have registered after %v", time.Since(begun).Round(time.Millisecond))

			client := openClient(t, tm.Cluster)
			finish(ctx, t, client, spec, min(*crowdTasks, 100*workers)) // connections, caches, what a worker can do in a second
			before := processorTime(t, tm.active.PID())
			took := finish(ctx, t, client, spec, *crowdTasks)
			used := processorTime(t, tm.active.PID()) - before
			t.Logf("%d tasks in %v: %.0f a second; the master takes %v of processor time a task, and %d MiB at most", *crowdTasks,
				took.Round(time.Millisecond), float64(*crowdTasks)/took.Seconds(),
				(used / time.Duration(*crowdTasks)).Round(time.Microsecond), memoryOf(t, tm.active.PID(), "VmHWM")>>20)
			t.Logf("takeover after %v", tm.killUnderLoad(ctx, t, client, spec).Round(time.Millisecond))
		})
	}
}

// startCrowd starts that many workers in one process.
func startCrowd(t *testing.T, c *mwtest.Cluster, n int) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "MW_TEST_CROWD="+c.Servers(), "MW_TEST_COUNT="+strconv.Itoa(n), "MW_TEST_DIR="+t.TempDir())
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

// finish runs n tasks and returns how long that took.
func finish(ctx context.Context, t *testing.T, client *submit.Client, spec task.Spec, n int) time.Duration {
	t.Helper()
	begun := time.Now()
	awaitDone(ctx, t, must(client.SubmitMany(ctx, slices.Repeat([]task.Spec{spec}, n)))(t))
	return time.Since(begun)
}

// awaitDone waits until all have ended well, or are gone: the oldest are deleted when many have ended.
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

// killUnderLoad kills the active master while tasks run, and returns how long it took until the next one
// led. All tasks are done in the end.
func (tm *team) killUnderLoad(ctx context.Context, t *testing.T, client *submit.Client, spec task.Spec) time.Duration {
	t.Helper()
	running := must(client.SubmitMany(ctx, slices.Repeat([]task.Spec{spec}, *crowdTasks)))(t)
	begun := time.Now()
	if err := tm.active.Kill(); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, "the standby to lead", func() bool { return tm.leader(ctx, t) == tm.standby.Addr })
	took := time.Since(begun)
	awaitDone(ctx, t, running)
	return took
}

// processorTime returns what a process has used.
func processorTime(t *testing.T, pid int) time.Duration {
	t.Helper()
	stat := string(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)))(t))
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+2:])
	var ticks time.Duration
	for _, f := range fields[11:13] { // of the program, and of the kernel for it
		n := must(strconv.Atoi(f))(t)
		ticks += time.Duration(n)
	}
	return ticks * time.Second / 100
}
