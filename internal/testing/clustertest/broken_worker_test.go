package clustertest_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// workerPaths returns a value for Config.Via that appends the directory dir/NAME to the PATH of
// each process. Programs in that directory exist on only one worker.
func workerPaths(dir string) func(name string) []string {
	return func(name string) []string {
		return []string{"env", "PATH=" + os.Getenv("PATH") + ":" + filepath.Join(dir, name)}
	}
}

// install makes /bin/sh available to a worker under the name "tool"; see workerPaths.
func install(dir, worker string) error {
	if err := os.MkdirAll(filepath.Join(dir, worker), 0o700); err != nil {
		return err
	}
	return os.Symlink("/bin/sh", filepath.Join(dir, worker, "tool"))
}

// One of three real workers lacks a program. Each case has its own cluster, so that the worker
// starts without a quarantine.
func TestLongBrokenWorker(t *testing.T) {
	for name, tc := range map[string]struct {
		spec task.Spec
		most int // failures among 200
	}{
		"cannot start":        {task.Spec{Argv: []string{"tool", "-c", ":"}, AtMostOnce: true}, 0},
		"fails":               {task.Spec{Shell: "tool -c :"}, 10},
		"fails, with a retry": {task.Spec{Shell: "tool -c :", Retries: 1}, 0},
	} {
		for _, kind := range []string{"tasks", "array"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
				defer cancel()
				client := startBrokenCluster(t, ctx)
				specs := make([]task.Spec, 200)
				for i := range specs {
					specs[i] = tc.spec
				}
				if kind == "array" {
					specs, specs[0].Array = specs[:1], &task.Array{Count: 200}
				}
				done := 0
				for _, h := range must(client.SubmitMany(ctx, specs))(t) {
					if r := must(h.Wait(ctx))(t); kind == "array" {
						done = array.ParseCounts(r.Last.Elements).Done
					} else if r.Status == task.StatusDone {
						done++
					}
				}
				if t.Logf("%d failed", 200-done); 200-done > tc.most {
					t.Errorf("%d of 200 failed, want at most %d", 200-done, tc.most)
				}

				missing := task.Spec{Argv: []string{"missing-everywhere"}, Array: specs[0].Array}
				r := must(must(client.Submit(ctx, missing))(t).Wait(ctx))(t)
				if r.Status != task.StatusFailed || kind == "tasks" && r.Last.Exit != 127 {
					t.Errorf("a program that no worker has: %s with exit code %d, want failed with 127", r.Status, r.Last.Exit)
				}
			})
		}
	}
}

// startBrokenCluster starts three workers. The first lacks the program "tool".
func startBrokenCluster(t *testing.T, ctx context.Context) *submit.Client {
	dir := t.TempDir()
	c := startCluster(t, clustertest.Config{Via: workerPaths(dir), SessionTimeout: 40 * time.Second})
	must(c.StartMaster("m"))(t)
	for i, name := range []string{"w1", "w2", "w3"} {
		if i > 0 {
			must(0, install(dir, name))(t)
		}
		must(c.StartWorker(name, 4))(t)
	}
	client := openClient(t, c)
	await(t, ctx, "a master and three workers", func() bool {
		answer := client.AskMaster(ctx)
		workers, err := client.Workers(ctx)
		return err == nil && len(workers) == 3 && answer.Err == nil
	})
	return client
}
