package zkserver

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/wire"
)

// expirySlack is how long a session may outlive its timeout. It covers the expiry loop's precision,
// the interval of heartbeat reports and network latency.
const expirySlack = 300 * time.Millisecond

func TestASilentClientOfAnyMemberExpiresOnTime(t *testing.T) {
	for name, closes := range map[string]bool{"hangs": false, "hangs up": true} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nil, func(r *testCluster) {
				const timeout = 2 * time.Second
				for n := 1; n <= 3; n++ {
					watcher := r.connect(n%3+1, time.Minute)
					g := r.connect(n, timeout)
					stop := g.keepAlive(timeout / 3)
					g.create("/e", ephemeral)
					time.Sleep(3 * timeout)
					stop()
					g.ping()
					time.Sleep(5 * time.Millisecond)
					if closes {
						g.nc.Close()
					}
					if took := watcher.awaitGone("/e", time.Minute); took < timeout-10*time.Millisecond || took > timeout+expirySlack {
						r.Errorf("session of %v at member %d, leader %d, ended after %v", timeout, n, r.leader(), took)
					}
					if !closes {
						if _, ended := g.endsAfter(time.Second); !ended {
							r.Error("the connection of an expired session is still open")
						}
					}
				}
			})
		})
	}
}

// If a client never writes, the leader learns of its activity only through heartbeat reports.
func TestAClientThatOnlyReadsDoesNotExpireOnAnyMember(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		const timeout = 2 * time.Second
		var clients []*clusterClient
		for n := 1; n <= 3; n++ {
			clients = append(clients, r.connect(n, timeout), r.connect(n, timeout))
		}
		for range 30 {
			time.Sleep(timeout * 9 / 10)
			for i, g := range clients {
				if i%2 == 0 {
					g.exists("/", false)
				} else {
					g.ping()
				}
			}
		}
		for n, s := range r.servers {
			if got := s.replica.live.Term() != 0; got != (n == r.leader()) {
				r.Errorf("member %d tracks session timeouts: %v; the leader is member %d", n, got, r.leader())
			}
			for _, g := range clients {
				if !r.hasSession(n, g.SessionID) {
					r.Errorf("session %#x has expired", g.SessionID)
				}
			}
		}
	})
}

func TestNewLeaderResetsSessionTimeouts(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		const timeout = 4 * time.Second
		a, _ := r.followers()
		watcher := r.connect(a, time.Minute)
		g := r.connect(r.leader(), timeout)
		g.create("/e", ephemeral)
		time.Sleep(timeout * 3 / 4)
		r.kill(r.leader())
		begin := time.Now()
		r.settle()
		elected := time.Since(begin)
		const grace = 500 * time.Millisecond // one tick, for the followers' heartbeat reports
		watcher.awaitGone("/e", time.Minute)
		if took := time.Since(begin); took < timeout || took > elected+timeout+grace+expirySlack {
			r.Errorf("session of %v expired %v after the leader died; the election took %v", timeout, took, elected)
		}
	})
}

// A partitioned leader gets neither heartbeat reports nor a majority's confirmation.
func TestALeaderThatIsCutOffExpiresNothing(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		const timeout = 2 * noLeaderTimeout // A client with a shorter session may be disconnected, and would have to move.
		leader := r.leader()
		a, b := r.followers()
		g := r.connect(a, timeout)
		g.create("/e", ephemeral)
		defer g.keepAlive(timeout / 5)()
		for range 3 {
			r.cutOff(leader)
			time.Sleep(timeout * 3 / 2)
			r.rejoin(leader)
			r.settle()
			time.Sleep(timeout / 4)
		}
		if !g.exists("/e", false) || !r.hasSession(b, g.SessionID) {
			r.Error("the session has expired")
		}
	})
}

// A member without short sessions reports rarely, so its last contact can be much older than a new
// connection. That age must not shorten the connection's wait.
func TestNewShortSessionSurvivesABriefLossOfContact(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		leader := r.leader()
		a, _ := r.followers()
		for phase := time.Duration(0); phase < maxContactPeriod; phase += maxContactPeriod / 5 {
			time.Sleep(time.Until(time.Now().Truncate(maxContactPeriod).Add(3*maxContactPeriod + phase)))
			g := r.connect(a, 2*minNoLeaderTimeout)
			r.cut(a, leader)
			time.Sleep(minNoLeaderTimeout * 7 / 10)
			r.heal(a, leader)
			time.Sleep(minNoLeaderTimeout / 2)
			g.do(wire.OpCloseSession, &wire.Empty{}, nil) // fails the test if the connection is closed
		}
	})
}

// A one-way partition, too short to cause an election, delays the heartbeat reports. The leader's
// own messages get through, so the leader could commit an expiry, but it must not.
func TestDelayedHeartbeatReportDoesNotExpireSession(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		leader := r.leader()
		a, b := r.followers()
		g := r.connect(a, time.Second)
		for range 10 {
			g.exists("/", false)
			time.Sleep(850 * time.Millisecond)
			term := r.servers[a].node.Role().Term
			r.cut(a, leader)
			r.cut(b, leader)
			time.Sleep(20 * time.Millisecond)
			g.ping()
			time.Sleep(230 * time.Millisecond)
			r.heal(a, leader)
			r.heal(b, leader)
			time.Sleep(200 * time.Millisecond)
			if now := r.servers[a].node.Role().Term; now != term {
				r.Fatalf("term %d after term %d: the cut was too long", now, term)
			}
			if !r.hasSession(leader, g.SessionID) {
				r.Fatal("the session has expired")
			}
		}
	})
}

// A partitioned member answers the client's pings, but cannot report them to the leader. The member
// must detect this and disconnect the client while the client still has time to move to another
// member.
func TestPartitionedMemberDisconnectsClientsInTime(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		leader := r.leader()
		a, b := r.followers()
		for _, timeout := range []time.Duration{4 * time.Second, 20 * time.Second} {
			g := r.connect(a, timeout)
			stop := g.keepAlive(timeout / 10)
			r.cut(a, leader)
			took, ended := g.endsAfter(timeout)
			if !ended || took > min(timeout/2, noLeaderTimeout)+expirySlack {
				r.Fatalf("client with a session of %v was disconnected: %v, after %v", timeout, ended, took)
			}
			stop()
			g.move(b)
			r.heal(a, leader)
			r.settle()
		}
	})
}

func TestClientsAreDisconnectedWithoutLeader(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		leader := r.leader()
		a, b := r.followers()
		g := r.connect(a, 20*time.Second)
		g.create("/x", 0)
		defer g.keepAlive(time.Second)()
		r.kill(leader)
		r.settle()
		if !g.exists("/x", false) {
			r.Error("no /x")
		}
		elected := time.Now() // the timeout counts from the last contact, which must not be with the old leader
		r.await("contact with the new leader", func() bool {
			return r.servers[a].member.Role().Leading || r.servers[a].member.Heard().After(elected)
		})
		r.kill(b)
		g.xid++
		g.send(g.xid, wire.OpSetData, &wire.SetDataRequest{Path: "/x", Version: -1}) // this write is never answered
		if took, ended := g.endsAfter(time.Minute); !ended || took < noLeaderTimeout-time.Second || took > noLeaderTimeout+3*expirySlack {
			r.Errorf("client was disconnected: %v, after %v", ended, took)
		}
		begin := time.Now()
		if err := new(clusterClient{testCluster: r}).handshake(a, g.resumeRequest()); !errors.Is(err, errSilent) || time.Since(begin) > expirySlack {
			r.Errorf("a member without a leader answers %v after %v", err, time.Since(begin))
		}
		r.start(b)
		r.settle()
		g.move(a)
		if !g.exists("/x", false) {
			r.Error("no /x")
		}
	})
}

func TestReadOnlyModeServesClientsThatOptIn(t *testing.T) {
	withCluster(t, func(cfg *Config) { cfg.ReadOnlyMode = true }, func(r *testCluster) {
		leader := r.leader()
		a, b := r.followers()
		known := r.connect(a, 30*time.Second)
		known.create("/x", 0)
		known.set("/x", "old")
		r.kill(leader)
		r.kill(b)
		r.await("read-only mode", func() bool { return r.servers[a].isReadOnly() })
		if _, ended := known.endsAfter(time.Millisecond); !ended {
			r.Error("a client that did not opt in to read-only mode is still connected")
		}

		content := wire.ConnectRequest{TimeoutMillis: 5000, Password: make([]byte, 16), HasReadOnly: true, ReadOnly: true}
		g := &clusterClient{testCluster: r}
		if err := g.handshake(a, content); err != nil {
			r.Fatal(err)
		}
		if !g.ReadOnly {
			r.Error("the response lacks the read-only flag")
		}
		if got := g.get("/x"); got != "old" {
			r.Errorf("/x = %q, want old", got)
		}
		g.checkWritesRejected()
		again := known.resumeRequest()
		again.HasReadOnly, again.ReadOnly = true, true
		lent := &clusterClient{testCluster: r}
		if err := lent.handshake(a, again); err != nil || lent.SessionID != known.SessionID || !lent.ReadOnly {
			r.Errorf("resuming a replicated session: %v, %+v", err, lent.ConnectResponse)
		}
		if code := lent.do(wire.OpCloseSession, &wire.Empty{}, nil); code != wire.NotReadOnly {
			r.Errorf("closing a replicated session: %v, want %v", code, wire.NotReadOnly)
		}
		again.SessionID++
		if err := new(clusterClient{testCluster: r}).handshake(a, again); err == nil || err == errRefused {
			r.Errorf("resuming a session unknown to this member: %v, want a close without a response", err)
		}
		brief := &clusterClient{testCluster: r}
		if err := brief.handshake(a, content); err != nil {
			r.Fatal(err)
		}
		if code := brief.do(wire.OpCloseSession, &wire.Empty{}, nil); code != wire.OK {
			r.Errorf("close: %v", code)
		}
		silent := &clusterClient{testCluster: r}
		if err := silent.handshake(a, content); err != nil {
			r.Fatal(err)
		}
		stop := g.keepAlive(time.Second)
		if took, ended := silent.endsAfter(10 * time.Second); !ended || took > 6*time.Second {
			r.Errorf("a silent client was cut off: %v, after %v", ended, took)
		}
		r.start(b)
		r.settle()
		if took, ended := g.endsAfter(time.Second); !ended {
			r.Errorf("a read-only client is still connected %v after the election", took)
		}
		stop()
		known.move(a)
		known.set("/x", "new")
	})
}

// checkWritesRejected checks that writes and syncs fail with NotReadOnly.
func (g *clusterClient) checkWritesRejected() {
	g.Helper()
	writes := map[wire.Op]wire.Record{
		wire.OpSetData: &wire.SetDataRequest{Path: "/x", Version: -1},
		wire.OpDelete:  &wire.DeleteRequest{Path: "/x", Version: -1},
		wire.OpMulti:   &wire.MultiRequest{},
		wire.OpSync:    &wire.PathRequest{Path: "/"},
	}
	for op, body := range writes {
		if code := g.do(op, body, nil); code != wire.NotReadOnly {
			g.Errorf("%v: %v, want %v", op, code, wire.NotReadOnly)
		}
	}
}

func TestMemberWithoutQuorumStartsReadOnly(t *testing.T) {
	withCluster(t, func(cfg *Config) { cfg.ReadOnlyMode = true }, func(r *testCluster) {
		g := r.connect(1, 30*time.Second)
		g.create("/x", 0)
		r.await("/x everywhere", func() bool {
			return r.servers[1].replica.lastZxid() == r.servers[2].replica.lastZxid() && r.servers[1].replica.lastZxid() == r.servers[3].replica.lastZxid()
		})
		for n := 1; n <= 3; n++ {
			r.kill(n)
		}
		r.start(1)
		r.await("read-only mode", func() bool { return r.servers[1].isReadOnly() })
		content := wire.ConnectRequest{TimeoutMillis: 5000, Password: make([]byte, 16), HasReadOnly: true, ReadOnly: true}
		if err := g.handshake(1, content); err != nil {
			r.Fatal(err)
		}
		g.lastSeen = 0
		if rep := r.servers[1].Report(0); !rep.ReadOnly {
			r.Error("the member does not report read-only mode")
		}
	})
}

// A member with a hung disk stays in contact with the other members, but cannot write or apply
// committed entries.
func TestHungDiskDisconnectsClientsAndStopsMember(t *testing.T) {
	for _, who := range []string{"follower", "leader"} {
		t.Run(who, func(t *testing.T) {
			withCluster(t, nil, func(r *testCluster) {
				n, other := r.followers()
				if who == "leader" {
					n = r.leader()
				}
				g := r.connect(n, 20*time.Second)
				defer g.keepAlive(time.Second)()
				w := r.connect(other, 20*time.Second)
				w.create("/x", 0)
				begin := time.Now()
				r.disks[n].Inject(func(op waltest.Op, _ string) error {
					if left := 45*time.Second - time.Since(begin); op == waltest.OpSync && left > 0 {
						time.Sleep(left)
					}
					return nil
				})
				w.set("/x", "written")
				const look = 500 * time.Millisecond // the interval between disk checks
				if took, ended := g.endsAfter(20 * time.Second); !ended || took > diskHangTimeout+look+noLeaderTimeout+expirySlack {
					r.Errorf("client was disconnected: %v, after %v", ended, took)
				}
				if g.move(other); g.get("/x") != "written" {
					r.Error("an acknowledged write was lost")
				}
				if err := <-r.errs[n]; !errors.Is(err, ensemble.ErrDisk) {
					r.Errorf("the member ended with %v, want %v", err, ensemble.ErrDisk)
				}
				if took := time.Since(begin); took > 35*time.Second {
					r.Errorf("the member ended after %v", took)
				}
				delete(r.servers, n)
				time.Sleep(time.Until(begin.Add(50 * time.Second))) // let the abandoned goroutine exit
			})
		})
	}
}

func TestEachTermResetsSessionTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t).replica
		r.sessions.Create(1, 10*time.Second)
		due := func() time.Duration {
			at, _ := r.live.Deadline(session.ID(1))
			return time.Until(at)
		}
		if r.lead(2, time.Now()) {
			t.Error("a term whose first entry is not applied has begun")
		}
		r.lead(1, time.Now())
		time.Sleep(4 * time.Second)
		r.lead(1, time.Now())
		if got := due(); got != 6*time.Second {
			t.Errorf("later in the term the session has %v left, want 6s", got)
		}
		r.term = 2
		r.lead(2, time.Now())
		if got := due(); got != 10*time.Second {
			t.Errorf("in the next term the session has %v, want 10s", got)
		}
	})
}
