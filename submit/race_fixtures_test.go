package submit_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A racingQueue is an in-memory queue in which a test changes znodes between two requests of a
// client. No master or worker runs.
type racingQueue struct {
	t *testing.T
	s *coordinator.Session
	c *submit.Client

	pending atomic.Pointer[pendingChange]

	// endpoints holds the workers' HTTP endpoints, keyed by address. An endpoint returns the body of
	// its response. Set the endpoints before the client sends HTTP requests.
	endpoints map[string]func() (string, error)
}

// A pendingChange is a change that waits for the client's next request for a path.
type pendingChange struct {
	path  string
	apply func()
}

func newRacingQueue(t *testing.T) *racingQueue {
	t.Helper()
	server := zktest.NewServer(t, zktest.InMemory)
	q := &racingQueue{t: t, endpoints: make(map[string]func() (string, error))}
	cfg := coordinator.Config{Servers: []string{"memory:1"}, Dial: server.Dial}
	var err error
	if q.s, err = coordinator.Connect(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { q.s.Close() })
	if _, err := q.s.CampaignAs(t.Context(), task.Term{Master: "m1:1", Knows: task.Words()}); err != nil {
		t.Fatal(err)
	}
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := server.Dial(ctx, network, addr)
		return racingConn{conn, q}, err
	}
	if q.c, err = submit.Open(submit.Config{Coordinator: cfg, HTTP: &http.Client{Transport: q}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		q.c.Close()
		if p := q.pending.Load(); p != nil {
			t.Errorf("the client sent no request for %s", p.path)
		}
	})
	return q
}

// before calls apply once, just before the client sends its next request that contains path.
func (q *racingQueue) before(path string, apply func()) { q.pending.Store(&pendingChange{path, apply}) }

// commit applies a transaction. It can be called from any goroutine.
func (q *racingQueue) commit(ops ...coordinator.Op) {
	q.t.Helper()
	if _, err := q.s.Multi(q.t.Context(), ops...); err != nil {
		q.t.Error(err)
	}
}

// addWorker registers a worker whose HTTP requests are served by the endpoint function.
func (q *racingQueue) addWorker(instance string, r task.Registration, endpoint func() (string, error)) {
	q.t.Helper()
	r.Addr = instance + ":1"
	q.endpoints[r.Addr] = endpoint
	q.commit(
		coordinator.CreateOp(task.WorkerPath(instance), r.Encode(), coordinator.Persistent),
		coordinator.CreateOp(task.AssignmentsPath(instance), nil, coordinator.Persistent))
}

// refusingEndpoint is the endpoint of a worker that is registered but unreachable.
func refusingEndpoint() (string, error) { return "", syscall.ECONNREFUSED }

// exitingEndpoint returns the endpoint of a worker that exits just before a request reaches it.
func (q *racingQueue) exitingEndpoint(instance string) func() (string, error) {
	return func() (string, error) {
		q.commit(coordinator.DeleteOp(task.WorkerPath(instance), coordinator.AnyVersion))
		return refusingEndpoint()
	}
}

// RoundTrip passes the client's HTTP requests to the workers' endpoints.
func (q *racingQueue) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := q.endpoints[r.URL.Host]()
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

// A racingConn is the client connection of a racingQueue. It applies the pending change.
type racingConn struct {
	net.Conn
	q *racingQueue
}

func (c racingConn) Write(b []byte) (int, error) {
	if p := c.q.pending.Load(); p != nil && bytes.Contains(b, []byte(p.path)) && c.q.pending.CompareAndSwap(p, nil) {
		p.apply()
	}
	return c.Conn.Write(b)
}
