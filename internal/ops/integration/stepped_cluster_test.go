package integration

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

const (
	retention = 30 * time.Second
	unlimited = math.MaxInt32

	// settleTime is the virtual time in which a steppedCluster reacts to a change. It is shorter than
	// the clients' timeouts.
	settleTime = 300 * time.Millisecond
)

// A steppedCluster is a server, a master and a worker in a synctest bubble. The test decides when
// attempts finish, and can stop a client between two requests.
type steppedCluster struct {
	t          *testing.T
	service    coordinator.Config
	queue      ops.Queue
	master     *master.Master
	stopMaster func()
	endpoints  map[string]*zktest.Listener // the HTTP listeners, by address
	outcomes   chan error                  // Each attempt of the handler "step" returns one value from it.
	drain      chan struct{}               // Closing it makes the worker exit after its running attempts.

	clockError atomic.Int64 // how far the server's clock is ahead, as a time.Duration
}

// A namedListener is an in-memory listener with its own address.
type namedListener struct {
	*zktest.Listener
	addr string
}

func (l namedListener) Addr() net.Addr  { return l }
func (l namedListener) Network() string { return "memory" }
func (l namedListener) String() string  { return l.addr }

func startSteppedCluster(t *testing.T, changes ...func(*master.Config)) *steppedCluster {
	listener := zktest.NewListener()
	c := &steppedCluster{
		t: t, outcomes: make(chan error), drain: make(chan struct{}), endpoints: make(map[string]*zktest.Listener),
		service: coordinator.Config{Servers: []string{"server:1"}, Dial: listener.Dial, SessionTimeout: time.Hour},
	}
	now := func() time.Time { return time.Now().Add(time.Duration(c.clockError.Load())) }
	c.run(must(zkserver.NewMemory(zkserver.Config{Listener: listener, Now: now})).Run)
	cfg := master.Config{Coordinator: c.service, Listener: c.listen("master:1"), Retention: retention}
	for _, change := range changes {
		change(&cfg)
	}
	c.master = must(master.New(cfg))
	c.stopMaster = c.run(c.master.Run)
	w := must(worker.New(worker.Config{
		Coordinator: c.service, Listener: c.listen("worker:1"), Dir: t.TempDir(), Slots: 3, Leave: true,
		Handlers: map[string]worker.Handler{"step": c.step},
	}))
	c.run(func(ctx context.Context) error { return w.Run(ctx, c.drain) })
	c.queue = c.open(unlimited, nil)
	return c
}

func (c *steppedCluster) listen(addr string) net.Listener {
	c.endpoints[addr] = zktest.NewListener()
	return namedListener{c.endpoints[addr], addr}
}

// run runs a component until the test ends, or until stop is called.
func (c *steppedCluster) run(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil && ctx.Err() == nil {
			c.t.Errorf("a component stopped: %v", err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	c.t.Cleanup(stop)
	return stop
}

func (c *steppedCluster) step(ctx context.Context, _ worker.Task) ([]byte, error) {
	worker.Report(ctx, 0.5, "started")
	select {
	case err := <-c.outcomes:
		return []byte(`"ok"`), err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *steppedCluster) settle() {
	time.Sleep(settleTime)
	synctest.Wait()
}

func (c *steppedCluster) submit(spec task.Spec) task.ID {
	defer c.settle()
	switch ctx := c.t.Context(); {
	case spec.Workflow != nil:
		return must(c.queue.SubmitWorkflow(ctx, spec)).ID
	case spec.Array != nil:
		return must(c.queue.SubmitArray(ctx, spec, submit.Elements{})).ID
	default:
		return must(c.queue.Submit(ctx, spec)).ID
	}
}

func (c *steppedCluster) control(action ops.Action, id task.ID) {
	defer c.settle()
	check := func(_ task.ID, err error) {
		if err != nil {
			c.t.Errorf("%s: %v", action, err)
		}
	}
	check(id, c.queue.Control(c.t.Context(), action, ops.Targets{IDs: []task.ID{id}}, check))
}

// finishAttempts makes the running attempts return err.
func (c *steppedCluster) finishAttempts(err error) {
	defer c.settle()
	for {
		select {
		case c.outcomes <- err:
		default:
			return
		}
	}
}

// open returns a connected client. After the given number of requests, to the server and over HTTP,
// each further request calls pause before it is sent.
func (c *steppedCluster) open(requests int, pause func()) ops.Queue {
	var remaining atomic.Int64
	remaining.Store(unlimited)
	admit := func() {
		if remaining.Add(-1) < 0 {
			pause()
		}
	}
	cfg := c.service
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		server, err := c.service.Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return relay(server, admit), nil
	}
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		admit()
		return c.endpoints[addr].Dial(ctx, network, addr)
	}
	client := must(ops.Open(submit.Config{Coordinator: cfg, HTTP: &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}))
	c.t.Cleanup(func() { client.Close() })
	if err := client.Connect(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	synctest.Wait()
	remaining.Store(int64(requests))
	return client
}

// relay returns a connection to the server that calls admit before it forwards each request. Writes
// do not wait for admit, because a writer that holds a mutex would stop the bubble's clock.
func relay(server net.Conn, admit func()) net.Conn {
	client, front := net.Pipe()
	frames := make(chan []byte, 100)
	go func() {
		defer close(frames)
		for {
			frame := make([]byte, 4)
			if _, err := io.ReadFull(front, frame); err != nil {
				return
			}
			frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
			if _, err := io.ReadFull(front, frame[4:]); err != nil {
				return
			}
			frames <- frame
		}
	}()
	go func() {
		defer server.Close()
		for frame := range frames {
			if !bytes.Contains(frame, []byte("/task--")) { // Searches probe many numbers before the first task.
				admit()
			}
			_, _ = server.Write(frame) // The client notices a closed connection when it reads.
		}
	}()
	go func() {
		defer front.Close()
		_, _ = io.Copy(front, server)
	}()
	return client
}
