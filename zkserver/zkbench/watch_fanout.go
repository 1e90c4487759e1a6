package zkbench

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// fanOut measures watch fan-out: the time from one write request until the last watcher receives
// its event. The watchers are raw connections, because thousands of full clients would dominate the
// measurement.
func (b *bench) fanOut(ctx context.Context, r *Report) error {
	if !b.wanted("watch") || b.cfg.Watchers < 0 {
		return nil
	}
	name := fmt.Sprintf("one change to %d watchers", b.cfg.Watchers)
	return b.measureFigure(ctx, r, name, "s", true, 1, func(s *server) (float64, error) {
		return fanOut(ctx, s, b.cfg.Watchers, b.cfg.Rounds)
	})
}

func fanOut(ctx context.Context, s *server, watchers, rounds int) (float64, error) {
	c, err := client.Dial(ctx, client.Config{Servers: []string{s.addr()}})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if _, err := c.Create(ctx, "/watched", nil, wire.FlagPersistent, client.OpenACL); err != nil {
		return 0, err
	}
	addrs := slices.Repeat(s.addrs(), watchers)
	all, err := async.Map(ctx, 64, addrs, func(_ context.Context, addr string) (*watcher, error) {
		return newWatcher(addr, 40_000)
	})
	defer closeWatchers(all)
	if err != nil {
		return 0, fmt.Errorf("%d watchers: %w (each takes a file descriptor here and in the server)", watchers, err)
	}
	var took []float64
	for range rounds + 1 { // the first round is a warm-up
		d, err := fire(ctx, c, all)
		if err != nil {
			return 0, err
		}
		took = append(took, d.Seconds())
	}
	return median(took[1:], func(v float64) float64 { return v }), nil
}

// fire sets a watch on every connection, changes the znode, and returns the time until all events
// have arrived.
func fire(ctx context.Context, c *client.Client, all []*watcher) (time.Duration, error) {
	g := new(errgroup.Group)
	g.SetLimit(64)
	for _, w := range all {
		g.Go(w.watch)
	}
	if err := g.Wait(); err != nil {
		return 0, err
	}
	var heard errgroup.Group
	for _, w := range all {
		heard.Go(w.awaitFrame) // returns on the event or at the connection's deadline
	}
	began := time.Now()
	if _, err := c.Set(ctx, "/watched", value, -1); err != nil {
		return 0, err
	}
	err := heard.Wait()
	return time.Since(began), err
}

// A watcher is a raw connection with a session.
type watcher struct {
	nc  net.Conn
	in  *bufio.Reader
	buf []byte
}

// fanOutTimeout limits each wait of a watcher.
const fanOutTimeout = time.Minute

func newWatcher(addr string, sessionMillis int32) (*watcher, error) {
	nc, err := net.DialTimeout("tcp", addr, fanOutTimeout)
	if err != nil {
		return nil, err
	}
	w := &watcher{nc: nc, in: bufio.NewReaderSize(nc, 512)}
	err = w.roundTrip(&wire.ConnectRequest{TimeoutMillis: sessionMillis, Password: make([]byte, 16)})
	if err != nil {
		nc.Close()
		return nil, err
	}
	return w, nil
}

// closeWatchers closes the connections of all watchers that are not nil.
func closeWatchers(all []*watcher) {
	for _, w := range all {
		if w != nil {
			w.nc.Close()
		}
	}
}

// roundTrip sends records as one frame and reads the reply.
func (w *watcher) roundTrip(records ...wire.Record) error {
	b, start := wire.BeginFrame(nil)
	for _, r := range records {
		b = r.Append(b)
	}
	wire.EndFrame(b, start)
	if err := w.nc.SetDeadline(time.Now().Add(fanOutTimeout)); err != nil {
		return err
	}
	if _, err := w.nc.Write(b); err != nil {
		return err
	}
	return w.awaitFrame()
}

func (w *watcher) awaitFrame() (err error) {
	w.buf, err = wire.ReadFrame(w.in, w.buf, wire.MaxFrame)
	return err
}

func (w *watcher) watch() error {
	return w.roundTrip(&wire.RequestHeader{Xid: 1, Op: wire.OpExists}, &wire.PathWatchRequest{Path: "/watched", Watch: true})
}
