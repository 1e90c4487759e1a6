package integration_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

func (c *cluster) checkProblems(want string) {
	c.t.Helper()
	faults, _, err := c.Blobs().Verify(c.t.Context())
	var problems []string
	for _, f := range faults {
		problems = append(problems, f.Problem)
	}
	if got := strings.Join(problems, " "); got != want || err != nil {
		c.t.Errorf("Verify found %q, want %q: %v", got, want, err)
	}
}

func TestOutputBeyondTheSpoolIsUploadedFromTheOutputDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cfg := newCluster(t), worker.Config{OutputTotal: 64 << 10}
		c.startWorker(cfg, nil)
		c.store.set(full)
		run := func(handler, warning string) task.Attempt {
			last := c.finish(c.submit(task.Spec{Handler: handler}), task.StatusDone, 5*time.Second).Last
			if !strings.Contains(last.Warning, warning) {
				t.Errorf("warning = %q, want %q", last.Warning, warning)
			}
			time.Sleep(time.Second)
			return last
		}
		copied, pruned, linked := run("print", ""), run("print", "may delete"), run("print", "may delete")
		run("medium", "not uploaded: the spool is full")
		c.checkProblems("pending pending pending")
		c.stopWorker()
		time.Sleep(time.Minute)
		c.checkProblems("pending pending pending")
		c.store.set(nil)
		c.startWorker(cfg, nil)
		time.Sleep(time.Minute)
		// The quota has left one output file. Both files may have the same modification time.
		if c.store.has(blobstore.ArtifactKey(pruned.Artifacts, pruned.Artifacts.Stdout)) {
			linked = pruned
		}
		c.checkUploaded(copied, linked)
		c.checkProblems("missing")
	})
}

func TestLongWorkerStopsWithParkedTasks(t *testing.T) {
	for name, f := range map[string]fault{"refusing": refusing, "hanging": hanging} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testStopWithParkedTasks(t, f) }) })
	}
}

func testStopWithParkedTasks(t *testing.T, f fault) {
	c := newCluster(t)
	c.startWorker(worker.Config{}, nil)
	c.store.set(f)
	plain, once := c.submit(task.Spec{Handler: "large"}), c.submit(task.Spec{Handler: "list", AtMostOnce: true})
	fanOut := c.submit(task.Spec{Handler: "print", After: []task.After{{Task: once.ID(), Each: task.EachItem}}})
	cancelled := c.submit(task.Spec{Handler: "large"})
	c.finish(once, "", 30*time.Second)
	must(cancelled.RequestCancel(t.Context()))
	c.finish(cancelled, task.StatusCancelled, 4*time.Second)
	c.stopWorker()
	if last := c.finish(once, task.StatusDone, time.Second).Last; !strings.Contains(last.Warning, "after its restart") {
		t.Errorf("the at-most-once task has the warning %q", last.Warning)
	}
	_, attempts, err := c.Task(t.Context(), plain.ID())
	if last := must(attempts, err)[0]; !strings.HasSuffix(last.Error, "before the blob store had its output") {
		t.Errorf("the interrupted attempt has the error %q", last.Error)
	}

	// The dependent waits through a long outage, and then for the worker.
	c.finish(fanOut, "", 16*time.Minute)
	c.store.set(nil)
	c.finish(fanOut, "", 3*time.Minute)
	c.startWorker(worker.Config{}, nil)
	c.finish(fanOut, task.StatusDone, 5*time.Minute)
	if r := c.finish(plain, task.StatusDone, time.Second); r.Attempts != 2 {
		t.Errorf("the interrupted task has %d attempts, want 2", r.Attempts)
	}
}

func TestResultThatTheStoreRefusesIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		must(c.Blobs().Configure(t.Context(), blobstore.Change{Budget: new(int64(1000))}))
		c.startWorker(worker.Config{}, nil)
		if r := c.finish(c.submit(task.Spec{Handler: "large", Retries: 3}), task.StatusFailed, time.Minute); r.Attempts != 1 {
			t.Errorf("the task has %d attempts, want 1", r.Attempts)
		}
	})
}
