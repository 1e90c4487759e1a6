package zkbench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A soak is the workload of a soak test. Its clients perform a random mix of operations, each under
// its own parent znode.
type soak struct {
	cfg     SoakConfig
	root    string
	clients []*soakClient

	events   atomic.Int64
	sessions atomic.Int64

	mu   sync.Mutex              // protects the latency histogram
	took *hdrhistogram.Histogram // latencies since the last sample
}

// A soakClient is one connection of a soak test. It is used by only one goroutine.
type soakClient struct {
	soak    *soak
	client  *client.Client
	dir     string
	random  *rand.Rand
	created []string // created znodes that are not deleted yet, oldest first
	next    int      // counter for unique znode names
}

// maxCreated limits the znodes that a client has created but not yet deleted.
const maxCreated = 50

func openSoak(ctx context.Context, cfg SoakConfig) (*soak, error) {
	l := &soak{cfg: cfg, root: fmt.Sprintf("/soak-%d", os.Getpid()), took: newLatencies()}
	for i := range cfg.Conns {
		c, err := l.dial(ctx)
		if err != nil {
			l.close()
			return nil, err
		}
		h := &soakClient{soak: l, client: c, dir: l.root + "/" + strconv.Itoa(i), random: rand.New(rand.NewPCG(uint64(i), 1))}
		l.clients = append(l.clients, h)
		if i == 0 {
			err = createDir(ctx, c, l.root)
		}
		if err == nil {
			err = createDirWithKeys(ctx, c, h.dir)
		}
		if err != nil {
			l.close()
			return nil, err
		}
	}
	return l, nil
}

// dialTimeout limits the time to establish a session.
const dialTimeout = 30 * time.Second

func (l *soak) dial(ctx context.Context) (*client.Client, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, dialTimeout, errors.New("no session within "+dialTimeout.String()))
	defer cancel()
	l.sessions.Add(1)
	return client.Dial(ctx, client.Config{Servers: l.cfg.Servers, SessionTimeout: 10 * time.Second,
		OnEvent: func(e wire.WatcherEvent) {
			if e.Type != wire.EventNone {
				l.events.Add(1)
			}
		}})
}

// close deletes the test's znodes on a best-effort basis, and closes the connections.
func (l *soak) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for _, h := range l.clients {
		names, _, _ := h.client.Children(ctx, h.dir, false)
		for _, name := range names {
			_ = h.client.Delete(ctx, h.dir+"/"+name, -1)
		}
		_ = h.client.Delete(ctx, h.dir, -1)
	}
	for i, h := range l.clients {
		if i == 0 {
			_ = h.client.Delete(ctx, l.root, -1)
		}
		h.client.Close()
	}
}

// run sends requests at the configured rate. It returns nil when ctx is done.
func (l *soak) run(ctx context.Context) error {
	g, running := errgroup.WithContext(ctx)
	period := time.Duration(float64(time.Second) * float64(l.cfg.Conns) / float64(l.cfg.Rate))
	began := time.Now()
	for i, h := range l.clients {
		due := began.Add(period * time.Duration(i) / time.Duration(len(l.clients)))
		g.Go(func() error {
			for ; ; due = due.Add(period) {
				if async.Sleep(running, time.Until(due)) != nil {
					return nil
				}
				if err := h.step(running); err != nil && running.Err() == nil {
					return fmt.Errorf("%s: %w", h.dir, err)
				}
				l.add(time.Since(due))
			}
		})
	}
	return g.Wait()
}

func (l *soak) add(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.took.RecordValue(int64(took))
}

// sample returns the statistics since the previous sample, and resets them.
func (l *soak) sample(since time.Duration) Sample {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := Sample{
		PerSecond: float64(l.took.TotalCount()) / since.Seconds(),
		P50:       time.Duration(l.took.ValueAtQuantile(50)), P99: time.Duration(l.took.ValueAtQuantile(99)),
		Events: l.events.Swap(0), Sessions: l.sessions.Swap(0),
	}
	l.took.Reset()
	return s
}

// step performs one random operation. Most operations are reads.
func (h *soakClient) step(ctx context.Context) (err error) {
	path := key(h.dir, h.random.IntN(keys))
	watch := h.random.IntN(10) == 0
	switch n := h.random.IntN(1000); {
	case n < 450:
		_, _, err = h.client.Get(ctx, path, watch)
	case n < 550:
		_, err = h.client.Exists(ctx, path, watch)
	case n < 650:
		_, _, err = h.client.Children(ctx, h.dir, watch)
	case n < 800:
		_, err = h.client.Set(ctx, path, value[:h.random.IntN(len(value))], -1)
	case n < 995:
		err = h.createOrDelete(ctx)
	case n < 999:
		err = h.shortSession(ctx)
	default:
		err = h.abandonSession()
	}
	return err
}

// createOrDelete either creates a znode or deletes the client's oldest created znode.
func (h *soakClient) createOrDelete(ctx context.Context) error {
	if len(h.created) == maxCreated || len(h.created) > 0 && h.random.IntN(2) == 0 {
		path := h.created[0]
		h.created = h.created[:copy(h.created, h.created[1:])]
		return h.client.Delete(ctx, path, -1)
	}
	flags := []int32{wire.FlagPersistent, wire.FlagEphemeral, wire.FlagSequential}[h.random.IntN(3)]
	h.next++
	path, err := h.client.Create(ctx, h.dir+"/n"+strconv.Itoa(h.next)+"-", value, flags, client.OpenACL)
	if err == nil {
		h.created = append(h.created, path)
	}
	return err
}

// shortSession creates a session with an ephemeral znode, and closes it.
func (h *soakClient) shortSession(ctx context.Context) error {
	c, err := h.soak.dial(ctx)
	if err != nil {
		return err
	}
	h.next++
	_, err = c.Create(ctx, h.dir+"/e"+strconv.Itoa(h.next), value, wire.FlagEphemeral, client.OpenACL)
	return errors.Join(err, c.Close())
}

// abandonSession creates a session with an ephemeral znode, and drops the connection without
// closing the session. The server must expire the session.
func (h *soakClient) abandonSession() error {
	h.soak.sessions.Add(1)
	w, err := newWatcher(h.soak.cfg.Servers[0], 2_000)
	if err != nil {
		return err
	}
	defer w.nc.Close()
	h.next++
	return w.roundTrip(&wire.RequestHeader{Xid: 1, Op: wire.OpCreate},
		&wire.CreateRequest{Path: h.dir + "/v" + strconv.Itoa(h.next), Data: value, ACL: client.OpenACL, Flags: wire.FlagEphemeral})
}
