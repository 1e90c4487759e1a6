package submit_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// workTime is the virtual time that each task takes. It is longer than a race.
const workTime = time.Second

// A cluster is a server, a master and a worker in a synctest bubble. It records which tasks overlap.
type cluster struct {
	t       *testing.T
	service coordinator.Config

	mu   sync.Mutex
	load map[string]*load // by payload
}

// A load counts the attempts of tasks that must exclude each other.
type load struct{ running, peak, total int }

func startCluster(t *testing.T) *cluster {
	listener := zktest.NewListener()
	c := &cluster{
		t: t, load: make(map[string]*load),
		service: coordinator.Config{Servers: []string{"server:1"}, Dial: listener.Dial, SessionTimeout: time.Hour},
	}
	c.run(must(zkserver.NewMemory(zkserver.Config{Listener: listener})).Run)
	c.run(must(master.New(master.Config{Coordinator: c.service, Listener: zktest.NewListener()})).Run)
	w := must(worker.New(worker.Config{
		Coordinator: c.service, Listener: zktest.NewListener(), Dir: t.TempDir(), Slots: 8, Leave: true,
		Handlers: map[string]worker.Handler{"work": c.work},
	}))
	c.run(func(ctx context.Context) error { return w.Run(ctx, nil) })
	time.Sleep(workTime)
	return c
}

// run runs a component until the test ends.
func (c *cluster) run(run func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil && ctx.Err() == nil {
			c.t.Errorf("a component stopped: %v", err)
		}
	})
	c.t.Cleanup(func() { stop(); running.Wait() })
}

// workSpec returns a task that counts toward the load with the given name.
func workSpec(name string) task.Spec {
	return task.Spec{Handler: "work", Payload: []byte(`"` + name + `"`)}
}

func (c *cluster) work(_ context.Context, t worker.Task) ([]byte, error) {
	c.mu.Lock()
	l := c.load[string(t.Payload)]
	if l == nil {
		l = new(load)
		c.load[string(t.Payload)] = l
	}
	l.running++
	l.peak, l.total = max(l.peak, l.running), l.total+1
	c.mu.Unlock()

	time.Sleep(workTime)

	c.mu.Lock()
	defer c.mu.Unlock()
	l.running--
	return nil, nil
}

// takeLoad returns a load and resets it.
func (c *cluster) takeLoad(name string) (l load) {
	c.mu.Lock()
	defer c.mu.Unlock()
	payload := string(workSpec(name).Payload)
	if found := c.load[payload]; found != nil {
		l = *found
	}
	delete(c.load, payload)
	return l
}

// A racingClient can be interrupted between two requests.
type racingClient struct {
	*submit.Client
	beforeRequest atomic.Pointer[func()]
}

func (c *cluster) open() *racingClient {
	cl, cfg := new(racingClient), c.service
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		server, err := c.service.Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return cl.relay(server), nil
	}
	cl.Client = must(submit.Open(submit.Config{Coordinator: cfg}))
	c.t.Cleanup(func() { cl.Close() })
	if err := cl.Connect(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	return cl
}

// interrupt calls f before the client's request number n, counted from now. The returned function ends the
// countdown, and reports whether f was called.
func (cl *racingClient) interrupt(n int, f func()) (stop func() bool) {
	var requests atomic.Int64
	cl.beforeRequest.Store(new(func() {
		if requests.Add(1) == int64(n) {
			f()
		}
	}))
	return func() bool {
		cl.beforeRequest.Store(nil)
		return requests.Load() >= int64(n)
	}
}

// listingRead matches the reads of single tasks and retries. Their number grows with the queue, so they do not count.
var listingRead = regexp.MustCompile(`/tasks/task-[-0-9]{10}|/groups/`)

// relay returns a connection to the server. Writes do not wait for beforeRequest, because a writer that holds a
// mutex would stop the bubble's clock.
func (cl *racingClient) relay(server net.Conn) net.Conn {
	near, far := net.Pipe()
	frames := make(chan []byte, 1000)
	go func() {
		defer close(frames)
		for {
			frame := make([]byte, 4)
			if _, err := io.ReadFull(far, frame); err != nil {
				return
			}
			frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
			if _, err := io.ReadFull(far, frame[4:]); err != nil {
				return
			}
			frames <- frame
		}
	}()
	go func() {
		defer server.Close()
		for frame := range frames {
			if before := cl.beforeRequest.Load(); before != nil && !listingRead.Match(frame) {
				(*before)()
			}
			_, _ = server.Write(frame) // The client notices a closed connection when it reads.
		}
	}()
	go func() {
		defer far.Close()
		_, _ = io.Copy(far, server)
	}()
	return near
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
