package zkbench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// failovers repeatedly kills or stops the leader of each ensemble, and records the outages.
func (b *bench) failovers(ctx context.Context, r *EnsembleReport, kills, stops int) error {
	for _, f := range []struct {
		row, what string
		times     int
		end       func(*server)
		took      func(outage) time.Duration
	}{
		{"kill", "killed", kills, (*server).kill, func(o outage) time.Duration { return o.next }},
		{"stop", "stopped", stops, (*server).stop, func(o outage) time.Duration { return o.longest }},
	} {
		if !b.wanted(f.row) {
			continue
		}
		ensembles, err := starter[*ensemble](b.startEnsemble).each(ctx, b.kinds)
		if err != nil {
			return err
		}
		results, own := make([]Failover, len(ensembles)), make([]Failover, len(ensembles))
		for _, i := range alternate(f.times, len(ensembles)) {
			e := ensembles[i]
			others, leaders, err := e.failOver(ctx, f.end)
			if err != nil {
				return errors.Join(err, removeAll(ensembles))
			}
			b.progress(fmt.Sprintf("%v, %s: %v", e, f.what, f.took(others).Round(time.Millisecond/10)))
			results[i].add(f.what, e, others, f.took(others))
			own[i].add(f.what+", its own client", e, leaders, f.took(leaders))
		}
		if err := errors.Join(context.Cause(ctx), removeAll(ensembles)); err != nil {
			return err
		}
		r.Failovers = slices.Concat(r.Failovers, results, own)
	}
	return nil
}

func (f *Failover) add(what string, e *ensemble, o outage, took time.Duration) {
	f.What, f.Server = what, e.String()
	f.Took = append(f.Took, took)
	f.Requests += o.requests
	f.Connections += o.connections
}

// An outage is the effect of a leader loss on one client.
type outage struct {
	// Time from signaling the leader until writes work again. It ends with the acknowledgement of
	// the first write that started after the leader's exit.
	next    time.Duration
	longest time.Duration // longest gap between two acknowledgements in that period

	requests, connections int // number of lost requests and connections
}

// settleTime is how long the clients write before the leader is stopped.
const settleTime = 300 * time.Millisecond

// failOver terminates the leader with the end function while two clients are writing, and then
// restarts the leader. It returns the outage that each client saw: "other" for the client of a
// follower, and "own" for the client of the leader.
func (e *ensemble) failOver(ctx context.Context, end func(*server)) (other, own outage, err error) {
	leader, others, err := e.roles(ctx)
	if err != nil {
		return other, own, err
	}
	survivors := followers{e, others}.addrs()
	var writers [2]*writer
	for i, first := range []string{survivors[0], leader.addr()} {
		if writers[i], err = newWriter(ctx, fmt.Sprint("/failover-", i), first, survivors); err != nil {
			return other, own, err
		}
		defer writers[i].close()
	}
	_ = async.Sleep(ctx, settleTime)
	before := [2]writerCounts{writers[0].state(), writers[1].state()}
	began := time.Now()
	end(leader)
	gone := time.Now()
	for i, o := range []*outage{&other, &own} {
		if *o, err = writers[i].awaitRecovery(ctx, before[i], began, gone); err != nil {
			return other, own, fmt.Errorf("%v without its leader: %w", e, err)
		}
		writers[i].close()
	}
	_, err = leader.start(ctx)
	return other, own, err
}

// A writer is a client that writes sequentially and reconnects immediately when it loses its
// connection.
type writer struct {
	client  *client.Client
	stop    context.CancelFunc
	once    sync.Once
	done    chan struct{} // closed when the run method returns
	updated chan struct{} // signaled after an acknowledgement or a fatal error

	mu     sync.Mutex // protects the fields below
	counts writerCounts
	acks   []ack
	err    error // fatal error that stopped the writer
}

// writerCounts counts a writer's lost requests and established connections.
type writerCounts struct{ lost, connections int }

// An ack holds the start and end time of an acknowledged write.
type ack struct{ began, ended time.Time }

// The client library backs off after it has tried every server in its list. A writer avoids that
// backoff by repeating the list dialAttempts times. To avoid a busy loop when a server refuses
// immediately, it waits for dialInterval between attempts.
const (
	dialAttempts = 1000
	dialInterval = 5 * time.Millisecond
)

// newWriter starts a writer for the znode at path. Its initial connection goes to the address named
// first. After a disconnect, it connects to any address in addrs.
func newWriter(ctx context.Context, path, first string, addrs []string) (*writer, error) {
	w := &writer{done: make(chan struct{}), updated: make(chan struct{}, 1)}
	var dialed bool // needs no lock: the client dials from one goroutine
	var d net.Dialer
	c, err := client.Dial(ctx, client.Config{
		Servers: slices.Repeat(addrs, dialAttempts),
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if !dialed {
				dialed, addr = true, first
			} else {
				_ = async.Sleep(ctx, dialInterval)
			}
			return d.DialContext(ctx, network, addr)
		},
		OnEvent: w.event,
	})
	if err != nil {
		return nil, err
	}
	w.client = c
	if _, err := c.Create(ctx, path, nil, wire.FlagPersistent, client.OpenACL); err != nil && client.CodeOf(err) != wire.NodeExists {
		c.Close()
		return nil, err
	}
	ctx, w.stop = context.WithCancel(ctx)
	go w.run(ctx, path) // stopped by writer.close
	return w, nil
}

func (w *writer) event(e wire.WatcherEvent) {
	if e.Type == wire.EventNone && e.State == wire.StateSyncConnected {
		w.mu.Lock()
		w.counts.connections++
		w.mu.Unlock()
	}
}

func (w *writer) run(ctx context.Context, path string) {
	defer close(w.done)
	for ctx.Err() == nil {
		began := time.Now()
		_, err := w.client.Set(ctx, path, value, -1)
		w.mu.Lock()
		switch {
		case err == nil:
			w.acks = append(w.acks, ack{began, time.Now()})
		case errors.Is(err, client.ErrConnectionLost):
			w.counts.lost++
		default:
			w.err = err
		}
		w.mu.Unlock()
		if !errors.Is(err, client.ErrConnectionLost) {
			async.Wake(w.updated)
			if err != nil {
				return
			}
		}
	}
}

func (w *writer) close() {
	w.once.Do(func() {
		w.stop()
		<-w.done
		w.client.Close()
	})
}

func (w *writer) state() writerCounts {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.counts
}

// awaitRecovery waits for the acknowledgement of a write that started after the leader's exit, and
// returns the outage. The began parameter is the time at which the leader was signaled, and gone is
// the time at which it had exited.
func (w *writer) awaitRecovery(ctx context.Context, before writerCounts, began, gone time.Time) (outage, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return outage{}, fmt.Errorf("no write was acknowledged: %w", context.Cause(ctx))
		case <-w.updated:
		}
		w.mu.Lock()
		acks, now, err := w.acks, w.counts, w.err
		w.mu.Unlock()
		if err != nil {
			return outage{}, err
		}
		if acks[len(acks)-1].began.Before(gone) {
			continue
		}
		o := outageOf(acks, began, gone)
		o.requests, o.connections = now.lost-before.lost, now.connections-before.connections
		return o, nil
	}
}

// outageOf computes an outage from acknowledged writes, which must be in chronological order. The
// began parameter is the time at which the leader was signaled, and gone is the time at which it
// had exited. At least one write must have started after the exit.
func outageOf(acks []ack, began, gone time.Time) outage {
	var o outage
	for i, a := range acks {
		if a.ended.Before(began) {
			continue
		}
		if i > 0 {
			o.longest = max(o.longest, a.ended.Sub(acks[i-1].ended))
		}
		if !a.began.Before(gone) {
			o.next = a.ended.Sub(began)
			break
		}
	}
	return o
}
