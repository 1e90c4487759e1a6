package servercmd

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// Another client uses up the last numbers. Its tasks finish, but mw creates no task by any route.
func TestInteropNoTaskAtTheEndOfTheCounter(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	plain := task.Spec{Handler: "nothing"}
	flow := task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: plain}, {Name: "b", Spec: plain}}}}
	withHook, flowWithHook := plain, flow
	withHook.OnSuccess, flowWithHook.OnFailure = &plain, &plain

	server, _ := startApache(t, 1<<31-3)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	var daemons sync.WaitGroup
	defer daemons.Wait()
	defer cancel()
	cfg := config(server.Addr())
	cfg.SessionTimeout = 40 * time.Second
	s := must(coordinator.Connect(ctx, cfg))(t)
	defer s.Close()
	// An old record must not hide how far the counter has advanced.
	must(s.Set(ctx, task.TasksPath, task.Keyed{Version: 2, Below: 5}.Encode(), 1))(t)
	var ids []task.ID
	for _, spec := range []task.Spec{withHook, flowWithHook} {
		path := must(s.Create(ctx, task.PathPrefix, spec.WithRequires().Encode(), coordinator.Sequential))(t)
		ids = append(ids, task.ID(filepath.Base(path)))
	}
	must(s.Create(ctx, task.SchedulePath("s"), []byte(`{"cron":"@every 1s","spec":"true"}`), coordinator.Persistent))(t)
	m := must(master.New(master.Config{Coordinator: cfg}))(t)
	w := must(worker.New(worker.Config{Coordinator: cfg, Name: "w", Slots: 1, Dir: t.TempDir(), Handlers: map[string]worker.Handler{
		"nothing": func(context.Context, worker.Task) ([]byte, error) { return nil, nil },
	}}))(t)
	daemons.Go(func() { _ = m.Run(ctx) })
	daemons.Go(func() { _ = w.Run(ctx, nil) })
	awaitText := func(path, want string) {
		t.Helper()
		for data := range s.FollowData(ctx, path) {
			if strings.Contains(string(data.Bytes), want) {
				return
			}
		}
		t.Fatalf("%s lacks %q", path, want)
	}
	awaitText(task.StatusPath(ids[0]), string(task.StatusDone))
	awaitText(task.StatusPath(ids[1]), string(task.StatusFailed))
	awaitText(task.AttemptPath(ids[1], 1), "wrap-counter")
	awaitText(task.SchedulePath("s"), "wrap-counter")

	c := open(t, server.Addr())
	var submits sync.WaitGroup
	for kind, send := range map[string]func() (any, error){
		"single": func() (any, error) { return c.Submit(ctx, plain) },
		"keyed":  func() (any, error) { return c.Submit(ctx, task.Spec{Shell: "true", Key: "k"}) },
		"batch":  func() (any, error) { return c.SubmitMany(ctx, []task.Spec{plain, plain}) },
		"retry": func() (any, error) {
			return c.Submit(ctx, task.Spec{Handler: "nothing", RetryOf: ids[0], RetryRoot: ids[0]})
		},
		"workflow": func() (any, error) { h, _, err := c.SubmitWorkflow(ctx, flow); return h, err },
		"multi": func() (any, error) {
			return s.Multi(ctx, coordinator.CreateOp(task.PathPrefix, nil, coordinator.Sequential))
		},
	} {
		for range 4 {
			submits.Go(func() {
				if _, err := send(); !errors.Is(err, records.ErrCounterExhausted) {
					t.Errorf("%s: %v, want ErrExhausted", kind, err)
				}
			})
		}
	}
	submits.Wait()
	if names, _, err := s.Children(ctx, task.TasksPath); err != nil || len(names) != len(ids) {
		t.Errorf("the tasks are %v, %v; want %v", names, err, ids)
	}
}

// Concurrent writers may pass the limit, but each by at most one transaction.
func TestConcurrentWritersStopAtTheCounterLimit(t *testing.T) {
	t.Parallel()
	const left, writers = 20, 8
	cfg := config(startServer(t, 1<<31-1_000_000-left).Addr())
	cfg.Dial = zktest.Plain(new(net.Dialer).DialContext) // the server looks like Apache ZooKeeper
	s := must(coordinator.Connect(t.Context(), cfg))(t)
	defer s.Close()
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			var err error
			for n := 0; err == nil && n <= left; n++ {
				_, err = s.Commit(t.Context(), coordinator.CreateOp(task.PathPrefix, nil, coordinator.Sequential))
			}
			if !errors.Is(err, records.ErrCounterExhausted) {
				t.Errorf("got %v, want ErrExhausted", err)
			}
		})
	}
	wg.Wait()
	if names, _, err := s.Children(t.Context(), task.TasksPath); len(names) < left || len(names) >= left+writers {
		t.Errorf("%d tasks were created: %v", len(names), err)
	}
}
