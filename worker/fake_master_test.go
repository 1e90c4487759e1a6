package worker_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// driver plays the roles of master and client, using its own session.
type driver struct {
	t testing.TB
	s *coordinator.Session
}

func newDriver(t testing.TB, cfg coordinator.Config) driver {
	t.Helper()
	s, err := coordinator.Connect(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	if err := s.EnsureTree(t.Context()); err != nil {
		t.Fatal(err)
	}
	return driver{t, s}
}

// testContext returns a context with the timeout for one wait in a test.
func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func (p driver) submit(spec string) task.ID {
	p.t.Helper()
	path, err := p.s.Create(p.t.Context(), task.PathPrefix, []byte(spec), coordinator.Sequential)
	if err != nil {
		p.t.Fatal(err)
	}
	return task.ID(filepath.Base(path))
}

func (p driver) assign(instance string, id task.ID, data string) {
	p.t.Helper()
	if _, err := p.s.Create(p.t.Context(), task.AssignmentPath(instance, id), []byte(data), coordinator.Persistent); err != nil {
		p.t.Fatal(err)
	}
}

func (p driver) revoke(instance string, id task.ID) {
	p.t.Helper()
	if err := p.s.Delete(p.t.Context(), task.AssignmentPath(instance, id), coordinator.AnyVersion); err != nil {
		p.t.Fatal(err)
	}
}

func (p driver) awaitGone(path string) {
	p.t.Helper()
	if err := p.s.AwaitGone(testContext(p.t), path); err != nil {
		p.t.Fatal(err)
	}
}

// instance waits until the named worker has registered, and returns the instance name. It ignores
// the instances in the not parameter.
func (p driver) instance(name string, not ...string) string {
	p.t.Helper()
	ctx, cancel := context.WithCancel(testContext(p.t))
	defer cancel()
	for c := range p.s.FollowChildren(ctx, task.WorkersPath) {
		for _, inst := range c.Names {
			if strings.HasPrefix(inst, name+"-") && !slices.Contains(not, inst) {
				return inst
			}
		}
	}
	p.t.Fatalf("worker %s does not register", name)
	return ""
}

// attempt waits for an attempt record and returns it with the task's status, or "" if the task has
// no status yet.
func (p driver) attempt(id task.ID, n int) (task.Attempt, task.Status) {
	p.t.Helper()
	path := task.AttemptPath(id, n)
	if err := p.s.AwaitExists(testContext(p.t), path); err != nil {
		p.t.Fatalf("attempt %d of %s: %v", n, id, err)
	}
	data, _, err := p.s.Get(p.t.Context(), path)
	if err != nil {
		p.t.Fatal(err)
	}
	status, _, err := p.s.Get(p.t.Context(), task.StatusPath(id))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		p.t.Fatal(err)
	}
	return task.ParseAttempt(data), task.ParseStatus(status)
}

// awaitStatus waits until an assigned task has finished, and returns its status. Like a master, it
// reassigns the task if the worker hands it back, which can happen on a busy machine.
func (p driver) awaitStatus(instance string, id task.ID) task.Status {
	p.t.Helper()
	for ctx := testContext(p.t); ; p.assign(instance, id, "") {
		p.awaitGone(task.AssignmentPath(instance, id))
		status, _, err := p.s.Get(ctx, task.StatusPath(id))
		if err == nil {
			return task.ParseStatus(status)
		}
		if !errors.Is(err, coordinator.ErrNoNode) || ctx.Err() != nil {
			p.t.Fatalf("status of %s: %v", id, err)
		}
	}
}

// testWorker is a worker that was started by a test.
type testWorker struct {
	*worker.Worker
	drain, stop func()
	done        chan error
}

// wait waits for Run to return, and returns its error.
func (r testWorker) wait(t testing.TB) error {
	t.Helper()
	select {
	case err := <-r.done:
		return err
	case <-testContext(t).Done():
		t.Fatal("the worker does not end")
		return nil
	}
}

func startWorker(t testing.TB, cfg worker.Config) testWorker {
	t.Helper()
	if cfg.Name == "" {
		cfg.Name = "w1"
	}
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	cfg.Guard = []string{os.Args[0], "guard"}
	cfg.Log = zerolog.New(zerolog.NewTestWriter(t)).With().Timestamp().Logger()
	w, err := worker.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	drain := make(chan struct{})
	r := testWorker{Worker: w, stop: stop, done: make(chan error, 1)}
	var drained bool
	r.drain = func() {
		if !drained {
			drained = true
			close(drain)
		}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r.done <- w.Run(ctx, drain)
	}()
	t.Cleanup(func() {
		stop()
		<-ended
	})
	return r
}

func serverAndDriver(t testing.TB) (coordinator.Config, driver) {
	t.Helper()
	srv := zktest.NewServer(t)
	cfg := coordinator.Config{Servers: []string{srv.Addr()}, SessionTimeout: 10 * time.Second}
	return cfg, newDriver(t, cfg)
}

// awaitFile waits until path exists.
func awaitFile(t testing.TB, path string) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for deadline := testContext(t); ; {
		if _, err := os.Stat(path); err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-deadline.Done():
			t.Fatalf("%s does not appear", path)
		}
	}
}

// untilExists returns the text of a shell loop that waits until path exists.
func untilExists(path string) string { return "while [ ! -e " + path + " ]; do sleep 0.05; done" }

func touch(t testing.TB, path string) {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}
