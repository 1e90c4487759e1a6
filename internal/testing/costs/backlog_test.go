package costs

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A backlog is a cluster with many unrelated tasks. It runs in real time, because clients query the master's direct port.
// Its worker runs only the handler "fail".
type backlog struct {
	t       *testing.T
	service coordinator.Config
	client  *submit.Client

	measured *submit.Client // counts what it receives from the server
	received atomic.Int64

	unrelated []task.ID
}

func startBacklog(t *testing.T) *backlog {
	b := &backlog{t: t, service: coordinator.Config{Servers: []string{zktest.NewServer(t).Addr()}, SessionTimeout: coordinator.LongTimeout}}
	fail := func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("broken") }
	w, err := worker.New(worker.Config{Coordinator: b.service, Dir: t.TempDir(), Slots: 2, Handlers: map[string]worker.Handler{"fail": fail}})
	b.must(err)
	b.run(func(ctx context.Context) error { return w.Run(ctx, nil) })
	counted := b.service
	counted.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return receivingConn{conn, &b.received}, nil
	}
	b.client, b.measured = b.open(b.service), b.open(counted)
	return b
}

func (b *backlog) open(service coordinator.Config) *submit.Client {
	c, err := submit.Open(submit.Config{Coordinator: service})
	b.must(err)
	b.t.Cleanup(func() { _ = c.Close() })
	return c
}

// run starts a component, and returns a function that stops it.
func (b *backlog) run(component func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(b.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := component(ctx); ctx.Err() == nil {
			b.t.Errorf("a component stopped early: %v", err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	b.t.Cleanup(stop)
	return stop
}

// startMaster starts a master that archives all but ten finished tasks.
func (b *backlog) startMaster() (stop func()) {
	m, err := master.New(master.Config{Coordinator: b.service, RetainTasks: 10, HistoryTasks: 200_000})
	b.must(err)
	return b.run(m.Run)
}

// growTo submits unrelated tasks until there are n. They share one label, and each has its own value of another.
func (b *backlog) growTo(n int) {
	var specs []task.Spec
	for i := len(b.unrelated); i < n; i++ {
		specs = append(specs, task.Spec{Handler: "bulk", Queue: "bulk", Owner: "bob", Labels: map[string]string{"app": "shop", "order": fmt.Sprint(i)}})
	}
	handles, err := b.client.SubmitMany(b.t.Context(), specs)
	b.must(err)
	for _, h := range handles {
		b.unrelated = append(b.unrelated, h.ID())
	}
}

func (b *backlog) submit(spec task.Spec) *submit.Handle {
	h, err := b.client.Submit(b.t.Context(), spec)
	b.must(err)
	return h
}

// await waits until a condition is true, and fails with its last complaint otherwise.
func (b *backlog) await(complaint func() string) {
	b.t.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for text := complaint(); text != ""; text = complaint() {
		if time.Now().After(deadline) {
			b.t.Fatal(text)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// awaitBudget repeats an operation until it receives at most the given number of bytes from the server. A master needs
// a moment to index new tasks.
func (b *backlog) awaitBudget(name string, budget int64, operation func(*submit.Client)) {
	b.t.Helper()
	b.await(func() string {
		b.received.Store(0)
		operation(b.measured)
		got := b.received.Load()
		if got > budget {
			return fmt.Sprintf("%s receives %d bytes beside %d tasks, want at most %d", name, got, len(b.unrelated), budget)
		}
		b.t.Logf("%s receives %d bytes beside %d tasks", name, got, len(b.unrelated))
		return ""
	})
}

func (b *backlog) must(err error) {
	if err != nil {
		b.t.Helper()
		b.t.Fatal(err)
	}
}

// A receivingConn counts the bytes that a client reads.
type receivingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c receivingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	return n, err
}
