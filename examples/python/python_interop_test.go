// Package python tests the Python client and worker in this directory. They use only the documented
// znode layout.
package python

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestInteropPythonClientAndWorker(t *testing.T) {
	reference.Need(t)
	reference.Install(t, "/usr/lib/python3/dist-packages/kazoo/client.py", "python3-kazoo")
	t.Run("mw", func(t *testing.T) { clientAndWorker(t, zktest.NewServer(t).Addr()) })
	t.Run("apache", func(t *testing.T) { clientAndWorker(t, reference.Start(t).Addr()+"/chroot") })
}

func clientAndWorker(t *testing.T, servers string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	t.Setenv("MW_SERVERS", servers)
	s := startMaster(ctx, t, servers)
	worker := exec.CommandContext(ctx, "/usr/bin/python3", "worker.py")
	worker.Stderr = os.Stderr
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}

	if got, err := submitArea(ctx, `{"width": 40, "height": 30}`); err != nil || got != `{"area": 1200}` {
		t.Errorf("the area is %s, %v", got, err)
	}
	_, err := submitArea(ctx, `{"width": 40}`)
	if e, ok := errors.AsType[*exec.ExitError](err); !ok || !strings.Contains(string(e.Stderr), "is failed: KeyError('height')") {
		t.Errorf("without a height: %v", err)
	}
	submitFromGo(ctx, t)

	if err := errors.Join(worker.Process.Signal(syscall.SIGTERM), worker.Wait()); err != nil {
		t.Errorf("the worker exited with %v", err)
	}
	for _, root := range []string{task.WorkersPath, task.AssignPath} {
		if names, _, err := s.Children(ctx, root); len(names) > 0 || err != nil {
			t.Errorf("the worker left %q in %s, %v", names, root, err)
		}
	}
}

// startMaster runs a master until the test ends, and returns a session for the test.
func startMaster(ctx context.Context, t *testing.T, servers string) *coordinator.Session {
	t.Helper()
	addrs, chroot, err := coordinator.ParseServers(servers)
	if err != nil {
		t.Fatal(err)
	}
	cfg := coordinator.Config{Servers: addrs, Chroot: chroot}
	s, err := coordinator.Connect(ctx, cfg)
	if err == nil {
		err = s.EnsureTree(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
	m, err := master.New(master.Config{Coordinator: cfg})
	if err != nil {
		t.Fatal(err)
	}
	running, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = m.Run(running)
	}()
	t.Cleanup(func() {
		stop()
		<-ended
		_ = s.Close()
	})
	return s
}

func submitArea(ctx context.Context, args string) (string, error) {
	out, err := exec.CommandContext(ctx, "/usr/bin/python3", "submit.py", "area", args).Output()
	return strings.TrimSpace(string(out)), err
}

type size struct {
	Width  int `json:"width"`
	Height int `json:"height,omitempty"`
}

// submitFromGo checks that Go and Python agree on arguments, results and retries.
func submitFromGo(ctx context.Context, t *testing.T) {
	client, err := mw.Open(mw.ClientConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	area := mw.Define[size, map[string]int]("area", mw.Retry(1, mw.Backoff{First: time.Millisecond}))
	wait := func(s size) (map[string]int, error) {
		task, err := area.Submit(ctx, client, s)
		if err != nil {
			return nil, err
		}
		return task.Wait(ctx)
	}
	if got, err := wait(size{Width: 2, Height: 3}); got["area"] != 6 || err != nil {
		t.Errorf("the area is %v, %v", got, err)
	}
	_, err = wait(size{Width: 2})
	if e, ok := errors.AsType[*mw.TaskError](err); !ok || e.Attempts != 2 || e.Message != "KeyError('height')" {
		t.Errorf("without a height: %v", err)
	}
}
