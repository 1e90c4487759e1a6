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
	"github.com/mwqueue/mw/zkserver/zktest"
)

// An interruptingConn sends the request that creates a retry, and then calls its interrupt function
// instead of delivering the reply.
type interruptingConn struct {
	net.Conn
	interrupt func()
	sent      atomic.Bool
}

func (c *interruptingConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("retry_of")) {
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

// An interrupted array retry must not return a [submit.UnknownError]. Front ends would resolve that
// error and report the array as submitted, although its elements were never stored.
func TestInterruptedArrayRetryCannotBeResolved(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	server := zktest.NewServer(t)
	cfg := coordinator.Config{Servers: []string{server.Addr()}}
	s := must(coordinator.Connect(ctx, cfg))
	defer s.Close()
	must(s.Create(ctx, task.TasksPath, nil, coordinator.Persistent))
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := server.Dial(ctx, network, addr)
		return &interruptingConn{Conn: conn, interrupt: interrupt}, err
	}
	q := must(ops.Open(submit.Config{Coordinator: cfg}))
	defer q.Close()
	a := must(q.SubmitArray(ctx, task.Spec{Shell: "true", Array: &task.Array{Count: 3}}, submit.Elements{}))
	must(s.Create(ctx, task.StatusPath(a.ID), []byte(task.StatusCancelled), coordinator.Persistent))

	_, err := ops.RetryOne(ctx, q, a.ID)
	if _, resolvable := errors.AsType[*submit.UnknownError](err); resolvable || !errors.Is(err, coordinator.ErrUnknownOutcome) {
		t.Errorf("got %v (resolvable: %v), want an unknown outcome that cannot be resolved", err, resolvable)
	}
}
