package program_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func connect(t *testing.T, addr string) *coordinator.Session {
	t.Helper()
	servers, chroot, err := coordinator.ParseServers(addr)
	if err != nil {
		t.Fatal(err)
	}
	s, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: servers, Chroot: chroot, SessionTimeout: 4 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// A service other than the master can use the election, and a deposed leader cannot write.
func TestLeaderElection(t *testing.T) {
	server, ctx := zktest.NewServer(t), t.Context()
	one, two := connect(t, server.Addr()), connect(t, server.Addr())
	first, err := one.Campaign(ctx, "one:80")
	if err != nil {
		t.Fatal(err)
	}
	elected := make(chan *coordinator.Term, 1)
	go func() {
		term, _ := two.Campaign(ctx, "two:80")
		elected <- term
	}()
	if _, err := first.Multi(ctx, coordinator.CreateOp("/assign/one", nil, coordinator.Persistent)); err != nil {
		t.Errorf("write by the leader: %v", err)
	}
	if err := first.Resign(ctx); err != nil {
		t.Fatal(err)
	}
	second := <-elected
	if second == nil || second.Number() <= first.Number() || first.Context().Err() == nil {
		t.Errorf("the second term is %+v", second)
	}
	if _, err := first.Multi(ctx, coordinator.DeleteOp("/assign/one", coordinator.AnyVersion)); !errors.Is(err, coordinator.ErrTermEnded) {
		t.Errorf("write by the deposed leader: got %v, want ErrTermEnded", err)
	}
}

func TestLocksAndGroups(t *testing.T) {
	server, ctx := zktest.NewServer(t), t.Context()
	one, two := connect(t, server.Addr()), connect(t, server.Addr())
	lock, err := one.Lock(ctx, "/locks/backup")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := two.Acquire(ctx, coordinator.LockRequest{Path: "/locks/backup", NoWait: true}); !errors.Is(err, coordinator.ErrLockHeld) {
		t.Errorf("lock that is already held: got %v, want ErrLockHeld", err)
	}
	if err := lock.Unlock(ctx); err != nil {
		t.Fatal(err)
	}
	again, err := two.Lock(ctx, "/locks/backup")
	if err != nil || again.Fence() <= lock.Fence() || !again.Held() {
		t.Errorf("lock after its release: %+v, %v", again, err)
	}

	members := two.FollowMembers(ctx, "/servers")
	if first := <-members; len(first) != 0 {
		t.Errorf("members of an empty group: %v", first)
	}
	member, err := one.Join(ctx, "/servers", []byte("web1:80"))
	if err != nil {
		t.Fatal(err)
	}
	if now := <-members; len(now) != 1 || string(now[0].Data) != "web1:80" || now[0].Name != member.Name() {
		t.Errorf("members = %v", now)
	}
	if err := member.Leave(ctx); err != nil {
		t.Fatal(err)
	}
}

// Watches deliver the latest state even if the connection is cut while the state changes.
func TestWatchesSurviveDisconnect(t *testing.T) {
	server, ctx := zktest.NewServer(t), t.Context()
	proxy := zktest.NewProxy(t, server.Addr())
	follower, writer := connect(t, proxy.Addr()), connect(t, server.Addr())
	data, children := follower.FollowData(ctx, "/config"), follower.FollowChildren(ctx, "/config")
	if d, c := <-data, <-children; d.Exists || c.Exists {
		t.Errorf("initial state: %v, %v", d, c)
	}
	proxy.Cut()
	for _, path := range []string{"/config", "/config/a"} {
		if _, err := writer.Create(ctx, path, []byte("one"), coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := writer.Set(ctx, "/config", []byte("two"), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := writer.Set(ctx, "/config", []byte("three"), 0); !errors.Is(err, coordinator.ErrBadVersion) {
		t.Errorf("set at an old version: %v", err)
	}
	for d := range data {
		if string(d.Bytes) == "two" {
			break
		}
	}
	for c := range children {
		if len(c.Names) == 1 && c.Names[0] == "a" {
			break
		}
	}
}

// A program can act as a worker by writing the znodes itself, without importing the worker package.
func TestCustomWorker(t *testing.T) {
	server, ctx := zktest.NewServer(t), t.Context()
	s := connect(t, server.Addr())
	if err := s.EnsureTree(ctx); err != nil {
		t.Fatal(err)
	}
	path, err := s.Create(ctx, coordinator.TaskPrefix, coordinator.Spec{Shell: "true"}.Encode(), coordinator.Sequential)
	if err != nil {
		t.Fatal(err)
	}
	id, err := coordinator.ParseTaskID("0")
	if err != nil || coordinator.TaskPath(id) != path {
		t.Errorf("task = %s, %v, at %s", id, err, path)
	}
	tasks, stop := context.WithCancel(ctx)
	defer stop()
	if entries := <-s.FollowTasks(tasks); !entries.Whole || len(entries.Names) != 1 {
		t.Errorf("tasks = %+v", entries)
	}
	instance := coordinator.NewInstance("mine")
	me := coordinator.Registration{Name: "mine", Slots: 1}
	if _, err := s.Multi(ctx,
		coordinator.CreateOp(coordinator.WorkerPath(instance), me.Encode(), coordinator.Ephemeral),
		coordinator.CreateOp(coordinator.AssignmentsPath(instance), nil, coordinator.Persistent),
		coordinator.CreateOp(coordinator.AttemptPath(id, 1), coordinator.Attempt{Worker: instance, Outcome: coordinator.OutcomeDone}.Encode(), coordinator.Persistent),
		coordinator.CreateOp(coordinator.StatusPath(id), []byte(coordinator.StatusDone), coordinator.Persistent),
	); err != nil {
		t.Fatal(err)
	}
	data, stat, err := s.Get(ctx, coordinator.StatusPath(id))
	if err != nil || coordinator.ParseStatus(data) != coordinator.StatusDone || stat.Version != 0 {
		t.Errorf("status = %q, %+v, %v", data, stat, err)
	}
}
