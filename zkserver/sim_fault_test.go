package zkserver

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// atomicTime holds a value of simRun.now.
type atomicTime struct{ atomic.Int64 }

// fault injects one random fault.
func (s *simRun) fault() {
	s.revive()
	m := s.members[s.rng.IntN(len(s.members))]
	if s.rng.IntN(10) < 4 { // target the leader more often
		for _, other := range s.members {
			if other.server != nil && other.server.node.Role().Leading {
				m = other
			}
		}
	}
	s.faults++
	switch s.rng.IntN(14) {
	case 0, 1:
		s.kill((*waltest.Disk).Kill, s.victims(m)...)
	case 2, 3:
		s.kill((*waltest.Disk).PowerCut, s.victims(m)...)
	case 4:
		s.cutOff(func(a, b int) bool { return a == m.number && b != 0 })
	case 5:
		s.cutOff(func(a, b int) bool { return b == m.number && a != 0 })
	case 6:
		s.cutOff(func(a, b int) bool { return a != 0 && b != 0 && (a == m.number || b == m.number) })
	case 7: // a random partition, which may include the clients
		side := s.rng.IntN(1 << (len(s.members) + 1))
		s.cutOff(func(a, b int) bool { return side>>a&1 == 1 && side>>b&1 == 0 })
	case 8:
		s.resets++
		s.net.end(m.number, false)
	case 9:
		s.stalls++
		m.stalled.Store(s.now() + int64(s.upTo(2*time.Second)))
	case 10:
		s.fulls++
		m.disk.SetCapacity(m.disk.Used())
		time.Sleep(s.upTo(time.Second))
		m.disk.SetCapacity(0)
	case 11: // Wipe a disk, but only once: recovering from the wipe may need any of the other disks.
		if s.wiped == 0 {
			s.wiped++
			s.kill(func(*waltest.Disk) *waltest.Disk { return waltest.New(s.rng.Uint64()) }, m)
		}
	case 12, 13:
		s.stick(m)
	}
}

// stick temporarily stalls one stream in one direction between m and another member: data is
// accepted but not delivered. The stall affects either only the existing connections, or new
// connections too.
func (s *simRun) stick(m *simServer) {
	s.stuck++
	other := s.members[(m.number+s.rng.IntN(len(s.members)-1))%len(s.members)]
	stream := simStream{m.number, other.number, []byte{raftStream, framesStream, snapshotStream}[s.rng.IntN(3)]}
	if s.rng.IntN(2) == 0 {
		stream.from, stream.to = stream.to, stream.from
	}
	lasts := s.upTo(2500 * time.Millisecond)
	if s.rng.IntN(2) == 0 {
		time.AfterFunc(lasts, s.net.stick(stream))
		return
	}
	s.net.setStuck(true, stream)
	time.AfterFunc(lasts, func() { s.net.setStuck(false, stream) })
}

// victims returns the members to kill: usually only m, and sometimes all.
func (s *simRun) victims(m *simServer) []*simServer {
	if s.rng.IntN(8) == 0 {
		return s.members
	}
	return []*simServer{m}
}

// kill kills the victims and restarts them after a random delay. The after function returns the
// disk as the restarted process will see it.
func (s *simRun) kill(after func(*waltest.Disk) *waltest.Disk, victims ...*simServer) {
	for _, v := range victims {
		s.kills++
		v.end(after)
	}
	time.Sleep(s.upTo(700 * time.Millisecond))
	for _, v := range victims {
		if v.server == nil {
			v.boot()
		}
	}
}

// cutOff temporarily cuts the links for which the across function returns true.
func (s *simRun) cutOff(across func(a, b int) bool) {
	s.cuts++
	var links [][2]int
	for a := range len(s.members) + 1 {
		for b := range len(s.members) + 1 {
			if a != b && across(a, b) {
				links = append(links, [2]int{a, b})
			}
		}
	}
	s.net.setCut(true, links...)
	time.AfterFunc(s.upTo(2500*time.Millisecond), func() { s.net.setCut(false, links...) })
}

// inject installs the hooks that stall the disk and that implement the skippedSync bug. Only log
// files stall. A stalled snapshot file would block other goroutines on a mutex, which stops virtual
// time.
func (m *simServer) inject() {
	syncs := 0
	m.disk.Inject(func(op waltest.Op, name string) error {
		if op != waltest.OpSync || !isLog(name) {
			return nil
		}
		if left := m.stalled.Load() - m.sim.now(); left > 0 {
			time.Sleep(time.Duration(left))
		}
		if syncs++; m.sim.profile.bug == skippedSync && syncs%4 == 0 {
			return waltest.ErrLie
		}
		return nil
	})
}

// isLog reports whether name is a log segment. Segments are preallocated, and may be opened under
// the suffix .spare.
func isLog(name string) bool {
	return strings.HasSuffix(name, ".spare") || strings.HasSuffix(name, ".log")
}

// A simBug is a deliberately injected bug that the simulation must detect.
type simBug int

const (
	noBug          simBug = iota
	skippedSync           // every fourth sync of the log is skipped
	staleRead             // some syncs and linearizable reads skip the leader's confirmation
	followersClock        // members expire the sessions that are not connected to them
)

// injectBug activates the profile's bug in a starting member.
func (m *simServer) injectBug(ctx context.Context) {
	s, server := m.sim, m.server
	switch s.profile.bug {
	case staleRead: // competes with the server's own sync loop
		s.goroutines.Go(func() { server.syncs.run(ctx, func(context.Context, []*conn) error { return nil }) })
	case followersClock:
		s.goroutines.Go(func() { server.expireByOwnClock(ctx) })
	}
}

// expireByOwnClock implements the followersClock bug. It expires every session that has not been
// connected to this member for the session's timeout.
func (s *Server) expireByOwnClock(ctx context.Context) {
	heard := map[session.ID]time.Time{}
	for ctx.Err() == nil {
		r := s.replica
		r.mu.RLock()
		var over []command.Command
		for one := range r.sessions.All() {
			if last, ok := heard[one.ID]; !ok || r.owners[one.ID] != nil {
				heard[one.ID] = time.Now()
			} else if time.Since(last) > one.Timeout {
				over = append(over, command.Command{Kind: command.ExpireSession, Session: one.ID, Attach: one.Attach, Term: r.term})
				heard[one.ID] = time.Now()
			}
		}
		r.mu.RUnlock()
		for _, cmd := range over {
			s.writes.Enqueue(ctx, ensemble.Proposal{Data: cmd.Append(nil), Reserved: true})
		}
		sleep(ctx, 100*time.Millisecond)
	}
}

// After a leader is deposed, it proposes its uncommitted commands again in the next term. A session
// expiry among those commands must have no effect. The test also shows that the expiry would take
// effect if the command did not carry its term.
//
// Random faults rarely reveal this bug. By the next term most clients have reconnected, which also
// invalidates the expiry. In addition, the history checker accepts the expiry of a session that was
// recently silent.
func TestDeposedLeadersExpiryIsIgnored(t *testing.T) {
	for name, fence := range map[string]bool{"with its term": true, "without a fence": false} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nil, func(r *testCluster) {
				old := r.leader()
				a, b := r.followers()
				g := r.connect(a, 20*time.Second)
				defer g.keepAlive(time.Second)()
				s, _ := r.servers[old].replica.session(session.ID(g.SessionID))
				cmd := command.Command{Kind: command.ExpireSession, Session: s.ID, Attach: s.Attach}
				if fence {
					cmd.Term = r.servers[old].replica.live.Term()
				}

				r.cutOff(old)
				if err := r.servers[old].writes.Enqueue(t.Context(), ensemble.Proposal{Data: cmd.Append(nil), Reserved: true}); err != nil {
					t.Fatal(err)
				}
				r.await("another leader", func() bool {
					return r.servers[a].node.Role().Leading || r.servers[b].node.Role().Leading
				})
				r.rejoin(old)
				r.settle()
				r.connect(old, 20*time.Second).create("/behind-it", 0)
				if now, ok := r.servers[old].replica.session(s.ID); ok && now.Attach != s.Attach {
					t.Fatalf("the session is at attach %d, want still %d", now.Attach, s.Attach)
				}
				if lives := r.hasSession(old, g.SessionID); lives != fence {
					t.Errorf("the session lives: %v, want %v", lives, fence)
				}
			})
		})
	}
}

// A passing simulation means something only if the simulation can detect bugs.
func TestLongSimulationDetectsInjectedBugs(t *testing.T) {
	if testing.Short() {
		t.Skip("not in short mode: it takes many seeds")
	}
	for name, p := range map[string]struct {
		plant        simBug
		linearizable bool
	}{
		"a sync of the log is skipped":                     {skippedSync, false},
		"a read after a sync is answered from stale state": {staleRead, false},
		"a linearizable read is answered from stale state": {staleRead, true},
		"sessions expire on a follower's clock":            {followersClock, false},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := uint64(1); seed <= 100; seed++ {
				profile := simProfileOf(seed)
				profile.bug, profile.linearizable = p.plant, p.linearizable
				_, err := simulateServers(t, seed, profile, zerolog.Nop())
				if err != nil && !strings.Contains(err.Error(), "not decided") { // a check that timed out has detected nothing
					t.Logf("seed %d: %.300v", seed, err)
					return
				}
			}
			t.Error("the bug was not detected")
		})
	}
}
