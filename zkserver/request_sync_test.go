package zkserver

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/wire"
)

// sync reports whether a sync was answered.
func (g *clusterClient) sync() bool {
	g.xid++
	g.send(g.xid, wire.OpSync, &wire.PathRequest{Path: "/"})
	_, err := g.next(nil)
	return err == nil
}

// The client was silent for too long, and sends a sync while its session's expiry is being
// committed.
func TestSyncOfExpiringSessionIsNotAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		p := b.connect(1)
		ctx, cancel := context.WithCancel(t.Context())
		var loops sync.WaitGroup
		loops.Go(func() { b.expireLoop(ctx) })
		loops.Go(func() { b.syncs.run(ctx, b.confirm) })
		defer loops.Wait()
		defer cancel()

		time.Sleep(time.Minute + time.Second)
		synctest.Wait()
		if b.proposed() != 1 {
			t.Fatalf("%d commands are proposed, want the session's end", b.proposed())
		}
		p.send(wire.OpSync, &wire.PathRequest{Path: "/"})
		wantReplies(t, p)
		b.apply()
		wantReplies(t, p)
	})
}

// The test rig runs no sync loop, so a reply proves that the sync needed no confirmation.
func TestStandaloneSyncWaitsOnlyForOwnWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		writer, other := b.connect(1), b.connect(2)
		writer.send(wire.OpSetData, setRoot)
		writer.send(wire.OpSync, &wire.PathRequest{Path: "/"})
		other.send(wire.OpSync, &wire.PathRequest{Path: "/"})
		wantReplies(t, other, 1)
		wantReplies(t, writer)
		b.apply()
		wantReplies(t, writer, 1, 2)
	})
}

// A follower answers its syncs once the leader acknowledges its heartbeat report. So the leader
// must not acknowledge a report that lists an expiring session.
func TestReportOfExpiringSessionIsNotAcked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		b.connect(1)
		b.lead(time.Now())
		time.Sleep(time.Minute + time.Second)
		report := session.EncodeReports([]session.Heard{{ID: 1}}, ensemble.MaxUnlogged)[0]
		if !b.receiveReport(2, 1, report) || b.overdue() != 0 {
			t.Fatal("an acknowledged report did not extend the session")
		}

		time.Sleep(time.Minute + time.Second)
		if err := b.expireOverdue(t.Context(), time.Now()); err != nil || b.proposed() != 1 {
			t.Fatalf("%d commands are proposed, %v", b.proposed(), err)
		}
		if b.receiveReport(2, 1, report) {
			t.Error("report acknowledged after the expiry was proposed")
		}
		if !b.receiveReport(2, 2, report) {
			t.Error("report not acknowledged in the next term")
		}
		b.apply()
		if b.receiveReport(2, 1, report) {
			t.Error("report acknowledged after the session had expired")
		}
	})
}

// overdue counts the sessions that have timed out.
func (b *rig) overdue() int {
	r := b.replica
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.live.Overdue(time.Now(), r.sessions, b.ownerActiveAt))
}

// A follower sends one heartbeat report for all waiting syncs, and resends it until it is
// acknowledged. An expired session in that report would block the syncs of the other sessions.
func TestExpiredSessionDoesNotBlockOtherSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		ends, lives := b.connect(1), b.connect(2)
		conns := []*conn{ends.conn, lives.conn}
		if got := b.heartbeatsOf(conns); len(got) != 2 {
			t.Fatalf("%d sessions are reported, want 2", len(got))
		}
		b.lead(time.Now())
		time.Sleep(time.Minute - time.Second)
		b.replica.live.Disconnected(2, time.Now())
		time.Sleep(2 * time.Second)
		if err := b.expireOverdue(t.Context(), time.Now()); err != nil || b.proposed() != 1 {
			t.Fatalf("%d commands are proposed, %v", b.proposed(), err)
		}
		b.apply()
		if got := b.heartbeatsOf(conns); len(got) != 1 || got[0].ID != 2 {
			t.Errorf("reported %v, want only session 2", got)
		}
	})
}

func TestFullDiskCancelsSessionExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		b.connect(1)
		b.lead(time.Now())
		time.Sleep(time.Minute + time.Second)
		b.setFull(true)
		if err := b.expireOverdue(t.Context(), time.Now()); err != nil || b.replica.live.Expiring(1, 1) {
			t.Errorf("ending, %v", err)
		}
	})
}

// An answered sync guarantees the session for its full timeout. Heartbeat reports and ReadIndex
// requests travel on different connections, and the guarantee must hold if either connection
// stalls.
func TestAnsweredSyncGuaranteesFullTimeout(t *testing.T) {
	for name, kind := range map[string]byte{"frames": framesStream, "raft": raftStream} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nil, func(r *testCluster) {
				const timeout = 5 * time.Second
				leader := r.leader()
				a, b := r.followers()
				watcher := r.connect(b, time.Minute)
				g := r.connect(a, timeout)
				g.create("/lock", ephemeral)
				last := time.Now()
				if !g.sync() {
					t.Fatal("no answer")
				}
				r.net.setStuck(true, simStream{a, leader, kind})
				begin := time.Now()
				go func() {
					for {
						sent := time.Now()
						if !g.sync() {
							return
						}
						last = sent
						time.Sleep(timeout / 6)
					}
				}()
				gone := watcher.awaitGone("/lock", time.Minute)
				if lease := last.Add(timeout).Sub(begin); gone < lease {
					t.Errorf("the session ended %v after the stream was stuck, the last sync was good until %v", gone, lease)
				}
			})
		})
	}
}

func TestFollowerSyncLatency(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		a, _ := r.followers()
		g := r.connect(a, 5*time.Second)
		begin := time.Now()
		for range 100 {
			g.sync()
		}
		if took := time.Since(begin) / 100; took > 10*time.Millisecond {
			t.Errorf("a sync took %v, when the network takes half a millisecond each way", took)
		}
	})
}

// A partitioned follower cannot detect that it is behind, so it must not answer a linearizable read
// from its own state.
func TestALinearizableReadIsNeverStale(t *testing.T) {
	for name, linearizable := range map[string]bool{"any": false, "linearizable": true} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(cfg *Config) { cfg.LinearizableReads = linearizable }, func(r *testCluster) {
				leader := r.leader()
				a, b := r.followers()
				reader, writer := r.connect(a, 10*time.Second), r.connect(b, 10*time.Second)
				writer.create("/x", 0)
				writer.set("/x", "old")
				reader.sync()
				r.cut(leader, a)
				writer.set("/x", "new")
				time.AfterFunc(time.Second, func() { r.heal(leader, a) })
				begin := time.Now()
				got, took := reader.get("/x"), time.Since(begin)
				if want := map[bool]string{false: "old", true: "new"}[linearizable]; got != want {
					t.Errorf("read %q, want %q", got, want)
				}
				if waited := took >= time.Second; waited != linearizable {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}

// One round trip to the leader confirms all waiting reads. Each connection's reads and writes stay
// in order.
func TestLinearizableReadsShareARoundAndKeepTheirOrder(t *testing.T) {
	withCluster(t, func(cfg *Config) { cfg.LinearizableReads = true }, func(r *testCluster) {
		const clients, rounds = 20, 50
		a, _ := r.followers()
		r.connect(a, time.Minute).create("/x", 0)
		var guests []*clusterClient
		for range clients {
			guests = append(guests, r.connect(a, time.Minute))
		}
		begin := time.Now()
		for i := range rounds {
			for n, g := range guests {
				path := fmt.Sprintf("/x/%d-%d", n, i)
				g.send(1, wire.OpExists, &wire.PathWatchRequest{Path: path})
				g.send(2, wire.OpCreate, &wire.CreateRequest{Path: path, ACL: []wire.ACL{{Perms: wire.PermAll, Scheme: "world", ID: "anyone"}}})
				g.send(3, wire.OpExists, &wire.PathWatchRequest{Path: path})
				g.send(4, wire.OpGetChildren, &wire.PathWatchRequest{Path: path})
				g.ping()
			}
			for _, g := range guests {
				for xid, want := range []wire.Code{1: wire.NoNode, 2: wire.OK, 3: wire.OK, 4: wire.OK} {
					if xid == 0 {
						continue
					}
					if h, err := g.next(nil); err != nil || h.Xid != int32(xid) || h.Err != want {
						t.Fatalf("answer to request %d: %+v, %v, want %v", xid, h, err, want)
					}
				}
			}
		}
		if took := time.Since(begin) / rounds; took > 30*time.Millisecond {
			t.Errorf("two reads, a write and two more reads took %v, when the network takes half a millisecond each way", took)
		}
	})
}

// If there is no leader, a linearizable read waits, like a sync, until the client is disconnected.
func TestALinearizableReadWithoutALeaderIsNotAnswered(t *testing.T) {
	withCluster(t, func(cfg *Config) { cfg.LinearizableReads, cfg.ReadOnlyMode = true, true }, func(r *testCluster) {
		a, _ := r.followers()
		g := r.connect(a, 10*time.Second)
		r.cutOff(a)
		g.send(1, wire.OpGetData, &wire.PathWatchRequest{Path: "/"})
		begin := time.Now()
		if h, err := g.next(nil); err == nil {
			t.Fatalf("answered %+v", h)
		}
		if took := time.Since(begin); took > noLeaderTimeout+time.Second {
			t.Errorf("disconnected after %v", took)
		}
		old := &clusterClient{testCluster: r}
		r.await("a session in read-only mode", func() bool {
			return old.handshake(a, wire.ConnectRequest{TimeoutMillis: 10_000, Password: make([]byte, 16), HasReadOnly: true, ReadOnly: true}) == nil
		})
		if !old.exists("/", false) {
			t.Error("a read-only client cannot read the local state")
		}
	})
}

// A linearizable read gives the same session guarantee as a sync.
func TestLinearizableReadGuaranteesFullTimeout(t *testing.T) {
	withCluster(t, func(cfg *Config) { cfg.LinearizableReads = true }, func(r *testCluster) {
		const timeout = 5 * time.Second
		leader := r.leader()
		a, b := r.followers()
		watcher, g := r.connect(b, time.Minute), r.connect(a, timeout)
		g.create("/lock", ephemeral)
		last := time.Now()
		g.exists("/", false)
		r.net.setStuck(true, simStream{a, leader, framesStream})
		begin := time.Now()
		go func() { // ends with the connection
			for {
				sent := time.Now()
				g.send(1, wire.OpExists, &wire.PathWatchRequest{Path: "/"})
				if _, err := g.next(nil); err != nil {
					return
				}
				last = sent
				time.Sleep(timeout / 6)
			}
		}()
		gone := watcher.awaitGone("/lock", time.Minute)
		if lease := last.Add(timeout).Sub(begin); gone < lease {
			t.Errorf("the session ended %v after the stream was stuck, the last read was good until %v", gone, lease)
		}
	})
}

// An acknowledgment from the leader of an earlier term does not count.
func TestAckFromEarlierTermDoesNotCount(t *testing.T) {
	told := func(terms ...uint64) (parts []*ensemble.UnloggedMessage) {
		for _, term := range terms {
			parts = append(parts, ensemble.NewUnloggedMessage(term))
		}
		return parts
	}
	for _, tt := range []struct {
		parts []*ensemble.UnloggedMessage
		want  bool
	}{{told(7), true}, {told(7, 8), true}, {told(0), false}, {told(6), false}, {told(7, 0, 7), false}} {
		if got := allAcked(7, tt.parts); got != tt.want {
			t.Errorf("heard %v, want %v", got, tt.want)
		}
	}
}

func TestReportIsAckedWhenAllPartsAre(t *testing.T) {
	p := heartbeatReporter{term: 7}
	yes, no := ensemble.NewUnloggedMessage(7), ensemble.NewUnloggedMessage(0)
	p.add([]*ensemble.UnloggedMessage{yes, yes}, time.Second)
	p.add([]*ensemble.UnloggedMessage{no, yes}, 2*time.Second)
	p.advance()
	if p.since != time.Second || len(p.sent) != 1 {
		t.Errorf("heard up to %v, want 1s", p.since)
	}
	p.add([]*ensemble.UnloggedMessage{yes}, 3*time.Second) // supersedes the previous report
	for range 2 * maxSentReports {
		p.add([]*ensemble.UnloggedMessage{no}, 4*time.Second)
	}
	if p.advance(); p.since != time.Second {
		t.Errorf("heard up to %v by a report that was forgotten", p.since)
	}
	p.add([]*ensemble.UnloggedMessage{yes}, 5*time.Second)
	if p.advance(); p.since != 5*time.Second || len(p.sent) != 0 {
		t.Errorf("heard up to %v, want 5s", p.since)
	}
}

// The sync loop may be the first to notice that the node has stopped. It must not return an error,
// because runNode reports the cause.
func TestSyncLoopDoesNotHideStopCause(t *testing.T) {
	s := &Server{syncs: newSyncBatcher(), member: stoppedMember{}, connsDone: make(chan struct{}), nodeEnded: make(chan struct{})}
	s.syncs.add(&conn{})
	if err := s.runSyncs(t.Context()); err != nil {
		t.Error(err)
	}
}

type stoppedMember struct{ soleMember }

func (stoppedMember) ReadIndex(context.Context) error { return ensemble.ErrStopped }
