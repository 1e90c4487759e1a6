package submit_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// server starts a server and returns its address.
func server(t *testing.T) string { return zktest.NewServer(t).Addr() }

// plainZooKeeper hides mw's protocol extensions from clients, so that the server behaves like
// Apache ZooKeeper.
var plainZooKeeper = false

// dialer returns the given dial function. If plainZooKeeper is set, it wraps the function to hide
// the protocol extensions.
func dialer(dial func(context.Context, string, string) (net.Conn, error)) func(context.Context, string, string) (net.Conn, error) {
	if plainZooKeeper {
		return zktest.Plain(dial)
	}
	return dial
}

// open returns a client of the server at addr.
func open(t *testing.T, addr string) *submit.Client {
	t.Helper()
	c, err := submit.Open(submit.Config{Coordinator: coordinator.Config{Servers: []string{addr}, Dial: dialer(nil)}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// connect returns a session with the server at addr and creates the queue's top-level znodes.
func connect(t *testing.T, addr string) *coordinator.Session {
	t.Helper()
	s, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	if err := s.EnsureTree(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

// shellCommands returns the sorted shell commands of all tasks in /tasks.
func shellCommands(t *testing.T, s *coordinator.Session) []string {
	t.Helper()
	names, _, err := s.Children(t.Context(), task.TasksPath)
	if err != nil {
		t.Fatal(err)
	}
	var shells []string
	for _, name := range names {
		data, _, err := s.Get(t.Context(), task.Path(task.ID(name)))
		if err != nil {
			t.Fatal(err)
		}
		spec, err := task.ParseSpec(data)
		if err != nil {
			t.Fatal(err)
		}
		shells = append(shells, spec.Shell)
	}
	slices.Sort(shells)
	return shells
}

func numbered(n int) []task.Spec {
	all := make([]task.Spec, n)
	for i := range all {
		all[i].Shell = fmt.Sprintf("echo %04d", i)
	}
	return all
}

// finish records a task's attempts and status, as a worker would.
func finish(s *coordinator.Session, id task.ID, status task.Status, attempts ...task.Attempt) error {
	var ops []coordinator.Op
	for i, a := range attempts {
		ops = append(ops, coordinator.CreateOp(task.AttemptPath(id, i+1), a.Encode(), coordinator.Persistent))
	}
	ops = append(ops, coordinator.CreateOp(task.StatusPath(id), []byte(status), coordinator.Persistent))
	_, err := s.Multi(context.Background(), ops...)
	return err
}

// taskWaiter returns a function that blocks until at least n tasks exist.
func taskWaiter(t *testing.T, s *coordinator.Session) func(n int) {
	states := s.FollowChildren(t.Context(), task.TasksPath)
	return func(n int) {
		t.Helper()
		for state := range states {
			if len(state.Names) >= n {
				return
			}
		}
		t.Fatalf("never saw %d tasks", n)
	}
}

// A manualQueue is an in-memory queue for synctest bubbles. No master or worker runs: the test
// writes their znodes, and poses as a master that supports all capabilities.
type manualQueue struct {
	t     *testing.T
	s     *coordinator.Session
	c     *submit.Client
	proxy *zktest.Proxy // between the client and the service

	requests requestCounter // counts the client's requests
}

// sessionTimeout is the session timeout of a manualQueue, in virtual time.
const sessionTimeout = 10 * time.Second

func newManualQueue(t *testing.T) *manualQueue {
	t.Helper()
	server, front := zktest.NewServer(t, zktest.InMemory), zktest.NewListener()
	q := &manualQueue{t: t, proxy: zktest.NewMemoryProxy(t, front, server.Listener())}
	var err error
	q.s, err = coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{"memory:1"}, Dial: server.Dial, SessionTimeout: sessionTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { q.s.Close() })
	if err := q.s.EnsureTree(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := q.s.CampaignAs(t.Context(), task.Term{Master: "m1:1", Knows: task.Words()}); err != nil {
		t.Fatal(err)
	}
	q.c, err = submit.Open(submit.Config{Coordinator: coordinator.Config{Servers: []string{"memory:1"}, Dial: q.requests.Through(dialer(front.Dial)), SessionTimeout: sessionTimeout}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { q.c.Close() })
	return q
}
