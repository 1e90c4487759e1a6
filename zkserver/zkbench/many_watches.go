package zkbench

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

const (
	// watchConns is the number of connections among which manyWatches divides its watches.
	watchConns = 1000

	// changesPerMulti is the number of znodes that one write changes. The writer sends the next
	// multi once every connection has received the events of the previous multi.
	changesPerMulti = 100

	// pathsPerRequest keeps a setWatches request near the 128 KiB that the Java client sends.
	pathsPerRequest = 4000

	// watchSession is the session timeout of the watchers, which send no pings.
	watchSession = 30 * time.Minute
)

// manyWatches measures a server on which each of many connections watches the same znodes, as the
// clients of a service registry do. It reports the server's memory with all watches set, and the
// time to change every znode and receive every event.
func (b *bench) manyWatches(ctx context.Context, r *Report) error {
	if !b.wanted("watches") || b.cfg.Watches < 0 {
		return nil
	}
	conns := min(watchConns, b.cfg.Watches)
	paths := make([]string, b.cfg.Watches/conns)
	for i := range paths {
		paths[i] = fmt.Sprintf("/services/instance-%010d", i)
	}
	total := conns * len(paths)
	n := len(b.kinds)
	memory, set, fire := make([][]float64, n), make([][]float64, n), make([][]float64, n)
	for round, i := range alternate(b.cfg.Rounds, n) {
		b.progress(fmt.Sprintf("%d watches on %s, round %d", total, b.kinds[i].name, round+1))
		s, err := startServer(ctx, b.kinds[i], b.cfg, fmt.Sprintf("maxSessionTimeout=%d", watchSession.Milliseconds()))
		if err != nil {
			return err
		}
		got, err := measureWatches(ctx, s, conns, paths)
		if err = errors.Join(err, s.remove()); err != nil {
			return fmt.Errorf("%d watches on %s: %w", total, b.kinds[i].name, err)
		}
		memory[i] = append(memory[i], float64(got.resident)/(1<<20))
		set[i] = append(set[i], got.set.Seconds())
		fire[i] = append(fire[i], got.fire.Seconds())
	}
	r.Figures = append(r.Figures,
		newFigure(fmt.Sprintf("memory with %d watches", total), "MiB", true, memory),
		newFigure(fmt.Sprintf("set %d watches", total), "s", true, set),
		newFigure(fmt.Sprintf("fire %d watches", total), "s", true, fire))
	return nil
}

// A watchSample is the result of one round of manyWatches.
type watchSample struct {
	resident  int64 // bytes
	set, fire time.Duration
}

func measureWatches(ctx context.Context, s *server, conns int, paths []string) (got watchSample, err error) {
	writer, err := newWatcher(s.addr(), int32(watchSession.Milliseconds()))
	if err != nil {
		return got, err
	}
	defer writer.nc.Close()
	for some := range slices.Chunk(append([]string{"/services"}, paths...), changesPerMulti) {
		if err := writer.multi(some, createWatched); err != nil {
			return got, err
		}
	}
	all, err := async.Map(ctx, 64, slices.Repeat(s.addrs(), conns), func(_ context.Context, addr string) (*watcher, error) {
		return newWatcher(addr, int32(watchSession.Milliseconds()))
	})
	defer closeWatchers(all)
	if err != nil {
		return got, err
	}

	began := time.Now()
	_, err = async.Map(ctx, 8, all, func(_ context.Context, w *watcher) (struct{}, error) { return struct{}{}, w.watchAll(paths) })
	if err != nil {
		return got, err
	}
	got.set = time.Since(began)
	used, err := s.usage()
	if err != nil {
		return got, err
	}
	got.resident = used.resident
	got.fire, err = fireAll(ctx, writer, all, paths)
	return got, cmp.Or(context.Cause(ctx), err)
}

func createWatched(path string) wire.MultiOp {
	return wire.MultiOp{Op: wire.OpCreate, Request: &wire.CreateRequest{Path: path, ACL: client.OpenACL}}
}

func changeWatched(path string) wire.MultiOp {
	return wire.MultiOp{Op: wire.OpSetData, Request: &wire.SetDataRequest{Path: path, Version: -1}}
}

// multi sends one operation per path in a multi, and checks that it succeeds.
func (w *watcher) multi(paths []string, op func(path string) wire.MultiOp) error {
	var q wire.MultiRequest
	for _, path := range paths {
		q.Ops = append(q.Ops, op(path))
	}
	if err := w.roundTrip(&wire.RequestHeader{Xid: 1, Op: wire.OpMulti}, &q); err != nil {
		return err
	}
	var h wire.ReplyHeader
	var first wire.MultiHeader
	d := wire.NewDecoder(w.buf)
	h.Decode(&d)
	first.Decode(&d)
	if h.Err != wire.OK || first.Op == wire.OpError {
		return fmt.Errorf("the multi on %s failed", paths[0])
	}
	return nil
}

// watchAll sets a data watch on each path in bulk, as a reconnecting client does.
func (w *watcher) watchAll(paths []string) error {
	for some := range slices.Chunk(paths, pathsPerRequest) {
		q := wire.SetWatchesRequest{RelativeZxid: math.MaxInt64, Data: some, Exist: []string{}, Child: []string{}}
		if err := w.roundTrip(&wire.RequestHeader{Xid: 1, Op: wire.OpSetWatches}, &q); err != nil {
			return err
		}
	}
	return nil
}

// fireAll changes every path, and returns the time until every watcher has received every event.
func fireAll(ctx context.Context, writer *watcher, all []*watcher, paths []string) (time.Duration, error) {
	g, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { closeWatchers(all) })()
	var batches atomic.Int64 // multis whose events have arrived, summed over the watchers
	delivered := make(chan struct{}, 1)
	for _, w := range all {
		w.in = bufio.NewReaderSize(w.nc, 16<<10)
		g.Go(func() error {
			for some := range slices.Chunk(paths, changesPerMulti) {
				if err := w.awaitEvents(some); err != nil {
					return err
				}
				if batches.Add(1)%int64(len(all)) == 0 {
					delivered <- struct{}{}
				}
			}
			return nil
		})
	}
	began := time.Now()
	g.Go(func() error {
		for some := range slices.Chunk(paths, changesPerMulti) {
			if err := writer.multi(some, changeWatched); err != nil {
				return err
			}
			select {
			case <-delivered:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		return nil
	})
	err := g.Wait()
	return time.Since(began), err
}

// awaitEvents reads one event for each path, in order.
func (w *watcher) awaitEvents(paths []string) error {
	if err := w.nc.SetDeadline(time.Now().Add(fanOutTimeout)); err != nil {
		return err
	}
	for _, path := range paths {
		if err := w.awaitFrame(); err != nil {
			return fmt.Errorf("wait for the event on %s: %w", path, err)
		}
		if start := len(w.buf) - len(path); start < 0 || string(w.buf[start:]) != path { // an event ends with its path
			return fmt.Errorf("received %q instead of the event on %s", w.buf, path)
		}
	}
	return nil
}
