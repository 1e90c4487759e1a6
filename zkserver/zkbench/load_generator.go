package zkbench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A shape describes the concurrency of a load: the number of connections, and the number of
// requests in flight on each connection.
type shape struct{ conns, inFlight int }

func (s shape) String() string { return fmt.Sprintf("%d×%d", s.conns, s.inFlight) }

var shapes = []shape{{1, 1}, {16, 1}, {64, 1}, {8, 64}, {32, 128}}

// A target is a server or a group of servers under load.
type target interface {
	addrs() []string // connections are spread over these addresses round-robin
	usage() (usage, error)
	String() string
}

// A load is a closed-loop workload on a target.
type load struct {
	op    operation
	shape shape
	conns []*client.Client
	round int // number of the measurement round; each round uses its own znode paths
}

// openLoad opens the connections and creates the znodes that op needs.
func openLoad(ctx context.Context, s target, op operation, sh shape, round int) (*load, error) {
	l := &load{op: op, shape: sh, round: round}
	g, dialing := errgroup.WithContext(ctx)
	l.conns = make([]*client.Client, sh.conns)
	addrs := s.addrs()
	for i := range l.conns {
		g.Go(func() (err error) {
			l.conns[i], err = client.Dial(dialing, client.Config{Servers: addrs[i%len(addrs) : i%len(addrs)+1], SessionTimeout: 30 * time.Second, MaxInFlight: sh.inFlight})
			return err
		})
	}
	if err := g.Wait(); err != nil {
		l.close()
		return nil, fmt.Errorf("connect to %v: %w", s, err)
	}
	for i, c := range l.conns {
		if err := op.prepare(ctx, c, l.dir(i)); err != nil {
			l.close()
			return nil, fmt.Errorf("prepare %s on %v: %w", op.name, s, err)
		}
	}
	return l, nil
}

// dir returns the parent znode that one connection works under.
func (l *load) dir(conn int) string {
	return fmt.Sprintf("/%s-%dx%d-%d-%d", l.op.name, l.shape.conns, l.shape.inFlight, l.round, conn)
}

func (l *load) close() {
	var wg sync.WaitGroup
	for _, c := range l.conns {
		if c != nil {
			wg.Go(func() { c.Close() })
		}
	}
	wg.Wait()
}

// A sample is the result of one measurement.
type sample struct {
	perSecond float64
	p50, p99  time.Duration
	worst     time.Duration
	cpu       time.Duration // server CPU time for all requests
	requests  int
	stolen    float64 // CPU steal time in percent
}

// run applies the load for duration d and returns the result.
func (l *load) run(ctx context.Context, s target, d time.Duration) (sample, error) {
	before, err := s.usage()
	if err != nil {
		return sample{}, err
	}
	var stop atomic.Bool
	began := time.Now()
	loops := make([]*loop, len(l.conns))
	g, ctx := errgroup.WithContext(ctx)
	for i, c := range l.conns {
		loops[i] = &loop{client: c, stop: &stop, next: l.op.requests(l.dir(i)), took: newLatencies()}
		g.Go(func() error { return loops[i].run(ctx, l.shape.inFlight) })
	}
	timer := time.AfterFunc(d, func() { stop.Store(true) })
	defer timer.Stop()
	if err := g.Wait(); err != nil {
		return sample{}, fmt.Errorf("%s %v on %v: %w", l.op.name, l.shape, s, err)
	}
	took := time.Since(began)
	after, err := s.usage()
	if err != nil {
		return sample{}, err
	}
	all := newLatencies()
	for _, lp := range loops {
		all.Merge(lp.took)
	}
	n := int(all.TotalCount())
	return sample{
		perSecond: float64(n) / took.Seconds(),
		p50:       time.Duration(all.ValueAtQuantile(50)), p99: time.Duration(all.ValueAtQuantile(99)), worst: time.Duration(all.Max()),
		cpu: after.cpu - before.cpu, requests: n,
	}, nil
}

// newLatencies returns a histogram for latencies in nanoseconds, up to an hour, with 1% precision.
func newLatencies() *hdrhistogram.Histogram { return hdrhistogram.New(1, int64(time.Hour), 2) }

// A loop drives one connection in a closed loop: each reply triggers the next request. Its callback
// runs on the client's read loop.
type loop struct {
	client *client.Client
	stop   *atomic.Bool
	next   generator

	took   *hdrhistogram.Histogram
	left   int // number of requests in flight
	err    error
	mu     sync.Mutex // protects the left, err and next fields
	finish chan struct{}
}

// A request is a reusable in-flight call with its send time.
type request struct {
	client.Call
	sent time.Time
}

// run sends the initial requests (inFlight of them), and then waits until the loop has stopped and
// all replies have arrived.
func (l *loop) run(ctx context.Context, inFlight int) error {
	l.finish = make(chan struct{})
	l.left = inFlight
	for range inFlight {
		r := new(request)
		r.Done = func(*client.Call) { l.done(r) }
		l.mu.Lock()
		r.Op, r.Request = l.next()
		l.mu.Unlock()
		r.sent = time.Now()
		if err := l.client.Send(ctx, &r.Call); err != nil {
			return err
		}
	}
	select {
	case <-l.finish:
		return l.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// done records a reply and sends the next request.
func (l *loop) done(r *request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if err := r.failed(); err != nil {
		l.err = err
	} else {
		l.took.RecordValue(int64(now.Sub(r.sent)))
	}
	if !l.stop.Load() && l.err == nil {
		r.Op, r.Request = l.next()
		r.sent = now
		if l.client.TrySend(&r.Call) {
			return
		}
		l.err = errors.New("a request could not be sent")
	}
	if l.left--; l.left == 0 {
		close(l.finish)
	}
}

func (r *request) failed() error {
	if r.Err != nil {
		return r.Err
	}
	if r.Header.Err != wire.OK {
		return fmt.Errorf("%v answered %v", r.Op, r.Header.Err)
	}
	return nil
}
