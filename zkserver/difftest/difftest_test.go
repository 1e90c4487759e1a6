package difftest_test

import (
	"flag"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/difftest"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/zktest"
)

var (
	seeds         = flag.Int("diff.seeds", 200, "number of seeds to run")
	requests      = flag.Int("diff.requests", 20_000, "total number of requests across all seeds")
	seed          = flag.Uint64("diff.seed", 1, "the first seed")
	pairs         = flag.Int("diff.pairs", 2, "number of server pairs that share the seeds")
	follower      = flag.Int("diff.follower", 20, "also run every n-th seed on a follower in a three-member ensemble; 0 disables this")
	guarded       = flag.Int("diff.guarded", 20, "also run every n-th seed with enforced quotas and a superuser; 0 disables this")
	secure        = flag.Int("diff.secure", 20, "also run every n-th seed over TLS with client certificates; 0 disables this")
	maxMismatches = flag.Int("diff.mismatches", 1, "number of mismatches to shrink and print before stopping")
)

// A pair is an Apache ZooKeeper server and an mw server under comparison.
type pair struct {
	t         *testing.T
	reference difftest.Server
	ours      difftest.Server
	runs      int
	log       func() string // returns the tail of Apache ZooKeeper's log
}

// run executes s on both servers concurrently and compares the results.
func (p *pair) run(s difftest.Stream) (*difftest.Mismatch, error) {
	p.runs++
	root := fmt.Sprintf("/s%06d", p.runs)
	var theirs, ours []difftest.Line
	var err1, err2 error
	var wg sync.WaitGroup
	wg.Go(func() { theirs, err1 = difftest.Run(p.reference, root, s) })
	wg.Go(func() { ours, err2 = difftest.Run(p.ours, root, s) })
	wg.Wait()
	if err1 != nil {
		return nil, fmt.Errorf("reference: %w", err1)
	}
	if err2 != nil {
		return nil, fmt.Errorf("ours: %w", err2)
	}
	return difftest.Compare(s, theirs, ours), nil
}

// shrink minimizes the stream of m, and returns the mismatch of the minimized stream.
func (p *pair) shrink(m *difftest.Mismatch) *difftest.Mismatch {
	deadline := time.Now().Add(30 * time.Second)
	difftest.Shrink(m.Stream, 2000, func(s difftest.Stream) bool {
		if time.Now().After(deadline) {
			return false
		}
		less, err := p.run(s)
		if err != nil || less == nil {
			return false
		}
		m = less
		return true
	})
	return m
}

// TestInteropDifferential checks that mw's server responds like Apache ZooKeeper. It spends most of
// its time waiting, so several pairs of servers share the seeds.
func TestInteropDifferential(t *testing.T) {
	reference.Interop(t)
	for n := range *pairs {
		t.Run(fmt.Sprint("pair", n), func(t *testing.T) {
			t.Parallel()
			newPair(t, startOurs(t, 1)).runSeeds(difftest.Plain, n, *pairs)
		})
	}
	if *follower > 0 {
		t.Run("follower", func(t *testing.T) {
			t.Parallel()
			newPair(t, startOurs(t, 3)).runSeeds(difftest.Member, 0, *follower)
		})
	}
	if *guarded > 0 || *secure > 0 { // both profiles share one pair of servers, because starting Apache ZooKeeper takes seconds
		t.Run("guarded and secure", func(t *testing.T) {
			t.Parallel()
			p := newSecurePair(t, "enforceQuota=true")
			p.runSeeds(difftest.Guarded, 0, *guarded)
			p.runSeeds(difftest.Secure, min(1, *secure), *secure)
		})
	}
}

// newPair starts Apache ZooKeeper and pairs it with the mw server whose address is in the ours
// parameter. The given lines are appended to Apache's zoo.cfg.
func newPair(t *testing.T, ours string, lines ...string) *pair {
	t.Helper()
	r := reference.Start(t, append(lines, reference.Version39)...)
	return &pair{t: t, reference: difftest.Server{Addr: r.Addr()}, ours: difftest.Server{Addr: ours}, log: r.Log}
}

// newSecurePair is like newPair, but both servers have enforced quotas, a superuser and TLS.
func newSecurePair(t *testing.T, lines ...string) *pair {
	t.Helper()
	c := makeCerts(t)
	ours := c.startSecure(t, func(c *zkserver.Config) { c.EnforceQuotas, c.SuperDigest = true, reference.SuperDigest })
	secure := reference.FreeAddr(t)
	p := newPair(t, ours.Addr, append(c.lines(secure), lines...)...)
	p.reference.Secure, p.reference.TLS = secure, c.config
	p.ours = ours
	for deadline := time.Now().Add(time.Minute); ; { // Apache serves its plaintext port before it opens the TLS port
		nc, err := net.Dial("tcp", secure)
		if err == nil {
			nc.Close()
			return p
		}
		if time.Now().After(deadline) {
			t.Fatalf("Apache ZooKeeper does not listen for TLS: %v\n%s", err, p.log())
		}
		<-time.After(20 * time.Millisecond)
	}
}

// startOurs starts the given number of mw servers. It returns the address of a follower, or of the
// standalone server if there is only one. The servers use in-memory disks, because Apache ZooKeeper
// also runs without fsync in these tests.
func startOurs(t *testing.T, members int, more ...func(*zkserver.Config)) string {
	options := append([]func(*zkserver.Config){func(c *zkserver.Config) {
		zktest.OnDisk(waltest.New(1))(c)
		c.MaxSessionTimeout, c.SweepInterval = 10*time.Minute, time.Hour
		c.Words = []string{"*"}
	}}, more...)
	if members == 1 {
		return zktest.NewServer(t, options...).Addr()
	}
	e := zktest.NewEnsemble(t, members, options...)
	leader := e.Leader()
	i := slices.IndexFunc(e.Servers(), func(s *zktest.Server) bool { return s != leader })
	return e.Servers()[i].Addr()
}

// runSeeds runs the seeds at offsets n, n+step, n+2*step, and so on.
func (p *pair) runSeeds(profile difftest.Profile, n, step int) {
	if step == 0 {
		return
	}
	t := p.t
	per := max(1, *requests / *seeds)
	sent, ran, found, began := 0, 0, 0, time.Now()
	for i := n; i < *seeds; i += step {
		s := difftest.Generate(profile, *seed+uint64(i), per)
		sent, ran = sent+s.Len(), ran+1
		m, err := p.run(s)
		if err != nil {
			t.Fatalf("seed %d: %v\nthe reference's log ends:\n%s", s.Seed, err, p.log())
		}
		if m == nil {
			continue
		}
		t.Errorf("mismatch at seed %d:\n%v", s.Seed, p.shrink(m))
		if found++; found >= *maxMismatches {
			break
		}
	}
	t.Logf("%d requests, %d seeds from %d on by %d, %v", sent, ran, *seed+uint64(n), step, time.Since(began).Round(time.Millisecond))
}
