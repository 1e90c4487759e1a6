package zkserver

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/internal/storm/history"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

var (
	simSeed  = flag.Uint64("sim.seed", 0, "simulate this seed only, and show its log")
	simFirst = flag.Uint64("sim.first", 1, "simulate from this seed on")
	simSeeds = flag.Uint64("sim.seeds", 8, "simulate this many seeds")
)

// A simRun is a simulation of an ensemble of complete servers and their clients in one synctest
// bubble. Only the network, the disks and the clock are simulated, driven by a seed. The seed does
// not control goroutine scheduling, so runs with the same seed are similar but not identical.
// Package ensemble has a separate simulation that is deterministic but does not cover sessions.
type simRun struct {
	t           testing.TB
	log         zerolog.Logger
	start       time.Time
	rng         *rand.Rand // chooses the faults
	profile     simProfile
	net         *simNet
	members     []*simServer
	rec         history.Recorder
	goroutines  sync.WaitGroup // the servers' goroutines and injected bugs
	faultsEnded atomic.Bool    // fault injection has ended
	refused     atomic.Int64   // writes rejected for a full disk
	simStats

	mu  sync.Mutex // protects err
	err error
}

// A simProfile holds the parameters of a simulation.
type simProfile struct {
	members   int
	clients   int
	length    time.Duration
	delay     time.Duration // network latency
	faults    time.Duration // mean time between faults
	snapshots int64         // batches between snapshots
	bug       simBug

	// linearizable sets Config.LinearizableReads.
	linearizable bool

	// syncLimit sets Ensemble.SyncLimit.
	syncLimit int
}

// simStats counts the faults, watch events and operations of a run.
type simStats struct {
	kills, cuts, resets, stuck, stalls, fulls, wiped, faults, refused, events, ops int
}

// simProfileOf derives the simulation's parameters from a seed.
func simProfileOf(seed uint64) simProfile {
	p := simProfile{members: 3, clients: 9, length: 6 * time.Second, delay: time.Millisecond, faults: 300 * time.Millisecond, snapshots: 200}
	p.linearizable = seed/4%2 == 0
	if seed%3 == 0 {
		p.syncLimit = 2 // some cuts outlast this limit and contactSlack
	}
	switch seed % 4 {
	case 1:
		p.members = 5
	case 2:
		p.delay = 20 * time.Millisecond
	case 3:
		p.snapshots = 20 // snapshot often, so that a restarted member has to catch up from a snapshot
	}
	return p
}

// Complete servers keep their guarantees under disk and network faults.
func TestServersUnderFaults(t *testing.T) { testServersUnderFaults(t, 4, 1) }

func TestLongServersUnderFaults(t *testing.T) { testServersUnderFaults(t, *simFirst, *simSeeds) }

func testServersUnderFaults(t *testing.T, first, count uint64) {
	log := zerolog.Nop()
	if *simSeed != 0 {
		first, count = *simSeed, 1
		log = zerolog.New(os.Stderr)
	}
	began := time.Now()
	var sum simStats
	for seed := first; seed < first+count; seed++ {
		f, err := simulateServers(t, seed, simProfileOf(seed), log)
		if err != nil {
			t.Fatalf("seed %d: %v\n(again: -run %s -sim.seed %d)", seed, err, t.Name(), seed)
		}
		sum.add(f)
	}
	t.Logf("%d seeds, %.1f a second: %+v", count, float64(count)/time.Since(began).Seconds(), sum)
}

func (f *simStats) add(g simStats) {
	f.kills += g.kills
	f.cuts += g.cuts
	f.resets += g.resets
	f.stuck += g.stuck
	f.stalls += g.stalls
	f.fulls += g.fulls
	f.wiped += g.wiped
	f.faults += g.faults
	f.refused += g.refused
	f.events += g.events
	f.ops += g.ops
}

// simulateServers runs one seed.
func simulateServers(t *testing.T, seed uint64, p simProfile, log zerolog.Logger) (f simStats, err error) {
	cryptotest.SetGlobalRandom(t, seed)
	var ops []history.Op
	synctest.Test(t, func(t *testing.T) {
		s := &simRun{t: t, log: log, start: time.Now(), rng: rand.New(rand.NewPCG(seed, 1)), profile: p}
		s.net = newSimNet(rand.New(rand.NewPCG(seed, 2)), p.delay)
		for n := 1; n <= p.members; n++ {
			m := &simServer{sim: s, number: n, disk: waltest.New(seed*10 + uint64(n))}
			s.members = append(s.members, m)
			m.boot()
		}
		s.play(seed)
		for _, m := range s.members {
			m.end((*waltest.Disk).Kill)
		}
		s.goroutines.Wait()
		f, err = s.simStats, s.err
		f.refused = int(s.refused.Load())
		ops = s.rec.Ops()
	})
	for _, o := range ops {
		if f.ops++; o.Kind == history.Event {
			f.events++
		}
	}
	if err != nil {
		return f, err
	}
	// The check runs outside the bubble. Virtual time stands still during a computation, so its timeout would never fire.
	if violations := history.Check(ops); len(violations) > 0 {
		return f, violations[0]
	}
	return f, nil
}

// play runs the clients while it injects faults, and then checks the result.
func (s *simRun) play(seed uint64) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var clients sync.WaitGroup
	s.prepare(ctx)
	for i := range s.profile.clients {
		c := s.newClient(fmt.Sprintf("c%d", i), rand.New(rand.NewPCG(seed, 100+uint64(i))))
		clients.Go(func() { c.run(ctx, simRoles[i%len(simRoles)]) })
	}
	for s.now() < int64(s.profile.length) && s.failed() == nil {
		time.Sleep(s.upTo(2 * s.profile.faults))
		s.fault()
	}
	s.faultsEnded.Store(true)
	s.revive()
	s.net.heal()
	for _, m := range s.members {
		m.stalled.Store(0)
		m.inject()
		if m.server == nil {
			m.boot()
		}
	}
	time.Sleep(500 * time.Millisecond)
	stop()
	clients.Wait()
	s.finish()
}

// revive restarts the servers that exited because of a full disk.
func (s *simRun) revive() {
	for _, m := range s.members {
		if m.server != nil && m.gaveUp.Load() {
			m.end((*waltest.Disk).Kill)
			m.boot()
		}
	}
}

// prepare waits for the first quorum and creates the parent znodes.
func (s *simRun) prepare(ctx context.Context) {
	c := s.newClient("first", rand.New(rand.NewPCG(1, 1)))
	for _, p := range []string{simRegisters, simSequences, simEphemerals} {
		for done := false; !done && s.now() < int64(time.Minute); {
			if c.nc == nil {
				c.connect(ctx)
			}
			o := c.create(history.Create, p, 0)
			done = o.Code == history.OK || o.Code == history.Exists
		}
	}
	c.leave(true)
}

// upTo returns a random duration of at most d.
func (s *simRun) upTo(d time.Duration) time.Duration {
	return time.Duration(s.rng.Int64N(int64(d) + 1))
}

// fail records the run's first failure.
func (s *simRun) fail(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = fmt.Errorf("%v: %s", time.Since(s.start), fmt.Sprintf(format, args...))
	}
}

func (s *simRun) failed() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// finish waits until all members have converged and all sessions have expired, and then reads the
// final state.
func (s *simRun) finish() {
	for begin := s.now(); ; time.Sleep(50 * time.Millisecond) {
		if s.failed() != nil {
			return
		}
		why := s.divergence()
		if why == "" {
			break
		}
		// Allow extra time. A member that lost its directory may have to join twice, because a full
		// disk can keep the leader from writing a snapshot for that member.
		if s.now() > begin+int64(2*time.Minute) {
			s.fail("2 m after the last fault: %s", why)
			return
		}
	}
	s.readLast()
	s.checkSequentials()
}

// A simServer is one member across all restarts of its process.
type simServer struct {
	sim     *simRun
	number  int
	disk    *waltest.Disk
	stalled atomicTime // the disk completes no sync until this time

	server *Server // nil while it is down
	stop   context.CancelFunc
	killed *atomic.Bool // the current process was killed
	gaveUp *atomic.Bool // the current process exited because the disk was full
}

func clientAddr(number int) string { return fmt.Sprintf("client-%d:2181", number) }
func peerAddr(number int) string   { return fmt.Sprintf("peer-%d:2888", number) }

// boot starts the process.
func (m *simServer) boot() {
	s := m.sim
	m.inject()
	cfg := Config{
		Dir: "/data", FS: m.disk, Listener: s.net.listen(m.number, clientAddr(m.number)), Tick: 100 * time.Millisecond, MaxFrame: 16 << 10,
		LinearizableReads: s.profile.linearizable, SnapshotEntries: s.profile.snapshots, SegmentBytes: 64 << 10, Log: s.log.With().Int("at", m.number).Logger(),
	}
	cfg.Ensemble = Ensemble{Number: m.number, SyncLimit: s.profile.syncLimit, Listener: s.net.listen(m.number, peerAddr(m.number))}
	for n := 1; n <= s.profile.members; n++ {
		cfg.Ensemble.Members = append(cfg.Ensemble.Members, Member{Number: n, Address: peerAddr(n)})
	}
	cfg.Ensemble.Dial = func(ctx context.Context, to Member) (net.Conn, error) {
		return s.net.dial(ctx, m.number, to.Address)
	}
	server, err := Open(cfg)
	if err != nil {
		s.fail("member %d does not start: %v", m.number, err)
		return
	}
	var ctx context.Context
	ctx, m.stop = context.WithCancel(context.Background())
	killed, gaveUp := new(atomic.Bool), new(atomic.Bool)
	m.server, m.killed, m.gaveUp = server, killed, gaveUp
	m.injectBug(ctx)
	s.goroutines.Go(func() {
		err := server.Run(ctx)
		if errors.Is(err, wal.ErrDiskFull) { // the disk was full during startup, before anything could be lost
			gaveUp.Store(true)
		} else if err != nil && !killed.Load() {
			s.fail("member %d ended: %v", m.number, err)
		}
	})
}

// end kills the process. The after function returns the disk as the next process will see it.
func (m *simServer) end(after func(*waltest.Disk) *waltest.Disk) {
	if m.server == nil {
		return
	}
	m.killed.Store(true)
	m.sim.net.end(m.number, true)
	m.disk = after(m.disk)
	m.stop()
	m.server = nil
}
