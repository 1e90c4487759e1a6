package coordinator_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// TestMain checks for leaked goroutines. The test binary also serves as the lock-holding child
// process; see holdUntilLost.
func TestMain(m *testing.M) {
	if servers := os.Getenv(holderServers); servers != "" {
		os.Exit(holdUntilLost(servers))
	}
	goleak.VerifyTestMain(m)
}

// These are the session timeouts for tests. Tests with child processes cannot wait for an expiry in
// virtual time, so they use the shortest timeout that the server grants. With that timeout, the
// lease expires after a stall of 0.6 s, which can happen on a loaded machine. All other tests
// therefore use the long timeout.
const (
	timeout = time.Second
	long    = 20 * time.Second
)

// patience bounds a wait in real time. Exact times are tested in virtual time.
const patience = time.Minute

// A service is the server that a test connects to. By default each test starts its own server. With
// MW_TEST_ZOOKEEPER=host:port, tests use that Apache ZooKeeper (tickTime=500), each in its own
// chroot.
type service struct{ addr, chroot string }

func newService(t testing.TB) service {
	t.Helper()
	if addr := os.Getenv("MW_TEST_ZOOKEEPER"); addr != "" {
		return service{addr, fmt.Sprintf("/mw-test-%x", rand.Uint64())}
	}
	return service{addr: zktest.NewServer(t).Addr()}
}

// via returns the same service behind a proxy.
func (v service) via(p *zktest.Proxy) service { return service{p.Addr(), v.chroot} }

func (v service) config() coordinator.Config {
	return coordinator.Config{
		Servers: []string{v.addr}, Chroot: v.chroot, SessionTimeout: long, ConnectTimeout: patience,
	}
}

// connect opens a session and creates the queue's top-level znodes. The session is closed when the
// test ends.
func (v service) connect(t testing.TB) *coordinator.Session {
	t.Helper()
	return connect(t, v.config())
}

func connect(t testing.TB, cfg coordinator.Config) *coordinator.Session {
	t.Helper()
	if plainServer {
		cfg.Dial = zktest.Plain(cfg.Dial)
	}
	s, err := coordinator.Connect(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	if err := s.EnsureTree(context.Background()); err != nil {
		t.Fatal(err)
	}
	return s
}

// timeoutCtx returns a context that times out after d.
func timeoutCtx(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// waitCause waits for ctx to end and returns its cause.
func waitCause(t testing.TB, ctx context.Context) error {
	t.Helper()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(patience):
		t.Fatal("context has not ended")
		return nil
	}
}

// must fails the test on an error.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// create creates a znode with the data "data" and returns its path.
func create(t testing.TB, s *coordinator.Session, path string, mode coordinator.Mode) string {
	t.Helper()
	created, err := s.Create(timeoutCtx(t, patience), path, []byte("data"), mode)
	must(t, err)
	return created
}

// exists reports whether a znode exists, after a Sync.
func exists(t testing.TB, s *coordinator.Session, path string) bool {
	t.Helper()
	ctx := timeoutCtx(t, patience)
	must(t, s.Sync(ctx, path))
	_, exists, err := s.Exists(ctx, path)
	must(t, err)
	return exists
}
