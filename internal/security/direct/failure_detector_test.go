package direct_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/task"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func listen(t *testing.T, instance string) *direct.Listener {
	t.Helper()
	l, err := direct.Listen(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	l.SetInstance(instance)
	return l
}

// A watcher is a running call of AwaitDeath.
type watcher struct {
	reports chan error // the values passed to the callback
	ended   chan error // the result of AwaitDeath
}

// watch runs AwaitDeath in the background until the test ends.
func watch(t *testing.T, record task.Direct, instance string) watcher {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	w := watcher{reports: make(chan error, 100), ended: make(chan error, 1)}
	over := make(chan struct{})
	go func() {
		defer close(over)
		w.ended <- direct.AwaitDeath(ctx, record, instance, func(err error) { w.reports <- err })
	}()
	t.Cleanup(func() { cancel(); <-over })
	return w
}

// receive returns the next value from c. Its timeout is generous, for loaded machines.
func receive(t *testing.T, c <-chan error) error {
	t.Helper()
	select {
	case err := <-c:
		return err
	case <-time.After(time.Minute):
		t.Fatal("timed out")
		return nil
	}
}

// An instance is dead only when the last process that holds its socket has exited.
func TestInstanceIsAliveWhileSocketIsHeld(t *testing.T) {
	l := listen(t, "w1")
	port, err := l.File()
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	guard, err := net.FileListener(port) // simulates a child process that inherited the socket
	if err != nil {
		t.Fatal(err)
	}
	defer guard.Close()
	w := watch(t, l.Record(), "w1")
	if err := receive(t, w.reports); err != nil {
		t.Fatal(err)
	}
	l.Close()
	pending, err := guard.Accept() // the watcher's reconnect, which gets no reply
	if err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-w.ended:
		t.Fatalf("AwaitDeath = %v while the socket is still held", err)
	default:
	}
	_, _, _ = guard.Close(), port.Close(), pending.Close()
	if err := receive(t, w.ended); err != nil {
		t.Errorf("AwaitDeath = %v", err)
	}
}

// A refused connection proves nothing unless the instance has replied at that address before.
func TestUnreachedInstanceIsNotDead(t *testing.T) {
	t.Parallel()
	l := listen(t, "w1")
	for name, record := range map[string]task.Direct{
		"no port":      {Addr: closedPort(t)},
		"wrong key":    {Addr: l.Record().Addr, Key: "sha256:00", Secret: l.Record().Secret},
		"wrong secret": {Addr: l.Record().Addr, Key: l.Record().Key, Secret: "00000000000000000000000000000000"},
		"no address":   {Addr: "x"},
	} {
		t.Run(name, func(t *testing.T) {
			w := watch(t, record, "w1")
			if err := receive(t, w.reports); err == nil {
				t.Error("the peer was accepted as the instance")
			}
			select {
			case err := <-w.ended:
				t.Errorf("AwaitDeath = %v", err)
			default:
			}
		})
	}
}

// closedPort returns an address that refuses connections.
func closedPort(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	return ln.Addr().String()
}

// All processes on a machine were killed. A restarted process detects that the old instances are
// dead, although it never connected to them.
func TestFreePortProvesDeathOnSameStack(t *testing.T) {
	l := listen(t, "w1")
	record := l.Record()
	l.Close()
	if record.Stack == "" {
		t.Skip("this system has no network stack ID")
	}
	if err := receive(t, watch(t, record, "w1").ended); err != nil {
		t.Errorf("AwaitDeath = %v", err)
	}
	record.Stack = "another"
	w := watch(t, record, "w1")
	if err := receive(t, w.reports); err == nil || len(w.ended) > 0 {
		t.Error("a closed port on another machine counted as proof of death")
	}
}

func TestReplacedInstance(t *testing.T) {
	l := listen(t, "w1-2")
	if err := receive(t, watch(t, l.Record(), "w1-1").ended); !errors.Is(err, direct.ErrReplaced) {
		t.Errorf("AwaitDeath = %v", err)
	}
}
