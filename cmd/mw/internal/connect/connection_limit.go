package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/urfave/cli/v2"
)

// A server at its connection limit closes a new connection without reading from it. A server that
// is not ready, or that requires TLS, waits for the client's first bytes. A connection that sends
// nothing therefore distinguishes these cases. Apache ZooKeeper's default limit is 60 connections per
// client address, and each waiting command holds one.

const (
	// probeInterval is the delay before each probe, and the time that a probe waits to be closed.
	probeInterval = time.Second

	// limitWait is how long a command that waits for tasks also waits for a free connection. It is
	// finite because a proxy without a back end looks the same as a server at its limit.
	limitWait = 10 * time.Minute

	limitHint = "the server closes connections immediately, so its connection limit is probably reached; " +
		`raise maxClientCnxns in zoo.cfg (Apache ZooKeeper's default is 60 per client address), or run many commands with one "mw each"`
)

// A connectDeadline ends a connection attempt after a timeout. If a server is at its connection
// limit, the attempt gets the extended timeout instead.
type connectDeadline struct {
	servers           []string
	timeout, extended time.Duration
	dial              func(ctx context.Context, network, addr string) (net.Conn, error)
	notef             func(format string, args ...any)

	atLimit atomic.Bool // a probe has found a server at its limit
}

func newConnectDeadline(c *cli.Context, timeout time.Duration) *connectDeadline {
	d := &connectDeadline{timeout: timeout, extended: timeout, dial: new(net.Dialer).DialContext, notef: console.Notef}
	d.servers, _, _ = coordinator.ParseServers(Servers(c)) // Config has reported any error
	if cmdline.Global(c, "connect-timeout") == "" && slices.Contains([]string{"submit", "each", "wait"}, c.Command.Name) {
		d.extended = max(timeout, limitWait)
	}
	return d
}

// start returns a context that is cancelled at the deadline. The caller must call stop.
func (d *connectDeadline) start(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	giveUp := func(after time.Duration) *time.Timer {
		return time.AfterFunc(after, func() { cancel(fmt.Errorf("gave up after %s", after)) })
	}
	timer := giveUp(d.timeout)
	var wg sync.WaitGroup
	wg.Go(func() {
		if d.awaitLimit(ctx) && d.extended > d.timeout && timer.Stop() {
			timer = giveUp(d.extended)
			d.notef("waiting up to %s for a connection: %s", d.extended, limitHint)
		}
	})
	return ctx, func() {
		cancel(nil)
		wg.Wait()
		timer.Stop()
	}
}

// awaitLimit probes the servers until one is at its connection limit, or ctx is done.
func (d *connectDeadline) awaitLimit(ctx context.Context) bool {
	for !d.atLimit.Load() && async.Sleep(ctx, probeInterval) == nil {
		var wg sync.WaitGroup
		for _, addr := range d.servers {
			wg.Go(func() { d.probe(ctx, addr) })
		}
		wg.Wait()
	}
	return d.atLimit.Load()
}

func (d *connectDeadline) probe(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, probeInterval)
	defer cancel()
	nc, err := d.dial(ctx, "tcp", addr)
	if err == nil {
		context.AfterFunc(ctx, func() { nc.Close() })
		_, err = nc.Read(make([]byte, 1))
	}
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		d.atLimit.Store(true)
	}
}
