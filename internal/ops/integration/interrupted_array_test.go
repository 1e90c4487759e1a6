package integration

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// An interruptingConn sends the request that contains a marker, and then calls its interrupt function
// instead of delivering the reply.
type interruptingConn struct {
	net.Conn
	marker    string
	interrupt func()
	sent      atomic.Bool
}

func (c *interruptingConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(c.marker)) {
		c.sent.Store(true)
	}
	return c.Conn.Write(b)
}

func (c *interruptingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.sent.Load() {
		c.interrupt()
		return 0, net.ErrClosed
	}
	return n, err
}

// startInterrupted starts a server without a master. The context ends during a client's first request with the marker.
// The client can then reconnect only if the reconnects parameter is true.
func startInterrupted(t *testing.T, marker string, reconnects bool) (context.Context, submit.Config, *coordinator.Session) {
	ctx, interrupt := context.WithCancel(t.Context())
	t.Cleanup(interrupt)
	server := zktest.NewServer(t)
	cfg := coordinator.Config{Servers: []string{server.Addr()}}
	s := must(coordinator.Connect(t.Context(), cfg))
	t.Cleanup(func() { s.Close() })
	must(s.Create(ctx, task.TasksPath, nil, coordinator.Persistent))
	cfg.Dial = func(dialing context.Context, network, addr string) (net.Conn, error) {
		if ctx.Err() != nil && !reconnects {
			return nil, net.ErrClosed
		}
		conn, err := server.Dial(dialing, network, addr)
		if err != nil || ctx.Err() != nil {
			return conn, err
		}
		return &interruptingConn{Conn: conn, marker: marker, interrupt: interrupt}, nil
	}
	return ctx, submit.Config{Coordinator: cfg}, s
}

// openInterrupted is like startInterrupted, but also opens a queue.
func openInterrupted(t *testing.T, marker string, reconnects bool) (context.Context, ops.Queue, *coordinator.Session) {
	ctx, cfg, s := startInterrupted(t, marker, reconnects)
	q := must(ops.Open(cfg))
	t.Cleanup(func() { q.Close() })
	return ctx, q, s
}

func TestInterruptedArraySubmit(t *testing.T) {
	tests := []struct {
		name, marker, key       string
		isComplete, isCancelled bool
	}{
		{name: "first write", marker: "the-command", isCancelled: true},
		{name: "first write with a key", marker: "the-command", key: "k"},
		{name: "last write", marker: "the-value", isComplete: true},
		{name: "last write with a key", marker: "the-value", key: "k", isComplete: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			ctx, q, s := openInterrupted(t, tt.marker, true)
			must(q.Submit(ctx, task.Spec{Shell: "true", Key: "other"})) // The first write with a key fails until /keys exists.
			spec := task.Spec{Shell: "the-command", Key: tt.key, Array: &task.Array{Count: 1, Values: []int{0}}}
			values := submit.Elements{Values: [][]byte{[]byte(`["the-value"]`)}}
			a, err := q.SubmitArray(ctx, spec, values)
			if ctx.Err() == nil || a.ID == "" || (err == nil) != tt.isComplete || errors.Is(err, coordinator.ErrUnknownOutcome) {
				t.Fatalf("got the array %q and the error %v, with the context's error %v", a.ID, err, ctx.Err())
			}
			if _, hasValues, err := s.Exists(t.Context(), array.ValuesPath(a.ID, 0)); err != nil || hasValues != tt.isComplete {
				t.Errorf("has values: %v, %v; want %v", hasValues, err, tt.isComplete)
			}
			n, _ := a.ID.Seq()
			next, _, _ := s.Get(t.Context(), task.Path((n + 1).TaskID()))
			if bytes.Contains(next, []byte(task.ControlCancel)) != tt.isCancelled {
				t.Errorf("the next task is %q; want a cancel request: %v", next, tt.isCancelled)
			}
			if tt.key != "" {
				if again := must(q.SubmitArray(t.Context(), spec, values)); again.ID != a.ID {
					t.Errorf("a repeated submit returned %s, want %s", again.ID, a.ID)
				}
			}
		})
	}
}

// An interrupted array retry must not return a [submit.UnknownError]. Front ends would resolve that
// error and report the array as submitted, although its elements were never stored.
func TestInterruptedArrayRetryCannotBeResolved(t *testing.T) {
	t.Parallel()
	ctx, q, s := openInterrupted(t, "retry_of", false)
	a := must(q.SubmitArray(ctx, task.Spec{Shell: "true", Array: &task.Array{Count: 3}}, submit.Elements{}))
	must(s.Create(ctx, task.StatusPath(a.ID), []byte(task.StatusCancelled), coordinator.Persistent))

	_, err := ops.RetryOne(ctx, q, a.ID)
	if _, resolvable := errors.AsType[*submit.UnknownError](err); resolvable || !errors.Is(err, coordinator.ErrUnknownOutcome) {
		t.Errorf("got %v (resolvable: %v), want an unknown outcome that cannot be resolved", err, resolvable)
	}
}

// Without its selection, a retry would run every element.
func TestPartlySubmittedArrayIsNotRetried(t *testing.T) {
	t.Parallel()
	ctx, q, s := openInterrupted(t, "the-command", true)
	spec := task.Spec{Shell: "the-command", Array: &task.Array{Count: 7}}
	a, _ := q.SubmitArray(ctx, spec, submit.Elements{Chosen: []array.Range{{First: 6, Last: 6}}})
	must(s.Create(t.Context(), task.StatusPath(a.ID), []byte(task.StatusCancelled), coordinator.Persistent))

	if _, err := ops.RetryOne(t.Context(), q, a.ID); !errors.Is(err, submit.ErrNotAgain) {
		t.Errorf("got %v, want %v", err, submit.ErrNotAgain)
	}
}

// The caller of the public method cancels the array. Its Cancel would fail if the array had ended already.
func TestPublicSubmitArrayLeavesCancellingToItsCaller(t *testing.T) {
	t.Parallel()
	ctx, cfg, s := startInterrupted(t, "the-command", true)
	c := must(submit.Open(cfg))
	defer c.Close()
	spec := task.Spec{Shell: "the-command", Array: &task.Array{Count: 7}}
	if a, err := c.SubmitArray(ctx, spec, submit.Elements{Chosen: []array.Range{{First: 6, Last: 6}}}); a == nil || err == nil {
		t.Fatalf("got %v and %v, want both an array and an error", a, err)
	}
	if names, _, err := s.Children(t.Context(), task.TasksPath); err != nil || len(names) != 1 {
		t.Errorf("the tasks are %v, %v; want only the array", names, err)
	}
}
