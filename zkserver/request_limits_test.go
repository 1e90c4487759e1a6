package zkserver

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/txn"
	"github.com/mwqueue/mw/zkserver/internal/watch"
	"github.com/mwqueue/mw/zkserver/wire"
)

// reader returns the view of a connection that has no socket.
func (b *rig) reader(number uint32) *view {
	return &view{replica: b.replica, conn: &conn{srv: b.Server, number: number}}
}

func TestWatchMemoryIsBounded(t *testing.T) {
	b := newRig(t)
	b.cfg.MaxWatchMemory, b.cfg.MaxWatchMemoryPerConn = 1500, 1100
	one, other := b.reader(1), b.reader(2)
	var log bytes.Buffer
	one.conn.log, other.conn.log = zerolog.New(&log), zerolog.New(&log)
	long := "/" + strings.Repeat("x", 600)
	for i, step := range []struct {
		by   *view
		path string
		want bool
	}{
		{one, long, true},
		{one, long, true}, // already set
		{one, long + "2", false},
		{one, long + "3", false},
		{one, "/short", true},
		{other, long + "2", false},
		{other, "/short", true},
	} {
		if got := step.by.watch(watch.Data, step.path); got != step.want {
			t.Errorf("watch %d accepted = %v, want %v", i, got, step.want)
		}
		step.by.conn.logRefusals()
	}
	for _, key := range []string{"maxCnxnWatchMemory", "maxWatchMemory"} {
		if got := strings.Count(log.String(), key); got != 1 {
			t.Errorf("%s is logged %d times, want once:\n%s", key, got, &log)
		}
	}
	if got := b.stats.WatchesRefused.Load(); got != 3 {
		t.Errorf("%d refusals are counted, want 3", got)
	}
	b.replica.watches.RemoveConn(1)
	if !other.watch(watch.Child, long) {
		t.Error("a long watch was rejected after the first was removed")
	}
}

// A cache of a large tree has more than 100,000 watches, and one write can fire them all.
func TestOneConnectionCanSetAndFireManyWatches(t *testing.T) {
	b := newRig(t)
	v := b.reader(1)
	events := 0
	for i := range 110_000 {
		path := fmt.Sprintf("/services/instance-%010d", i)
		events += eventOverhead + len(path)
		if !v.watch(watch.Data, path) {
			t.Fatalf("watch %d was refused", i)
		}
	}
	if events <= maxEventBytes || events > v.conn.eventLimit() {
		t.Errorf("the events have %d bytes, want from %d to the limit of %d", events, maxEventBytes, v.conn.eventLimit())
	}
}

// multiOfSize returns a multi of n operations that creates path.
func multiOfSize(n int, path string) *wire.MultiRequest {
	q := &wire.MultiRequest{Ops: make([]wire.MultiOp, n)}
	for i := range q.Ops {
		q.Ops[i] = wire.MultiOp{Op: wire.OpCheck, Request: &wire.CheckRequest{Path: "/", Version: -1}}
	}
	q.Ops[n-1] = wire.MultiOp{Op: wire.OpCreate, Request: &wire.CreateRequest{Path: path, ACL: []wire.ACL{{Perms: 31, Scheme: "world", ID: "anyone"}}}}
	return q
}

// Member 1 has a lower limit than the others, and member 3 is the last to be upgraded.
func TestAllMembersAgreeOnALargeMulti(t *testing.T) {
	versions := map[int]uint8{3: 3}
	option := func(cfg *Config) {
		cfg.version, cfg.MaxFrame = versions[cfg.Ensemble.Number], 256<<10
		if cfg.Ensemble.Number == 1 {
			cfg.MaxMultiMemory = 10 * multiOpCost
		}
	}
	withCluster(t, option, func(r *testCluster) {
		send := func(member, ops int, path string, want wire.Code) {
			t.Helper()
			if got := r.connect(member, 30*time.Second).do(wire.OpMulti, multiOfSize(ops, path), nil); got != want {
				t.Errorf("multi of %d operations on member %d: %v, want %v", ops, member, got, want)
			}
		}
		send(1, 10, "/small", wire.OK)
		send(1, 11, "/refused", wire.BadArguments)
		send(2, txn.MaxMultiOps+1, "/refused", wire.BadArguments)

		time.Sleep(time.Second) // until the leader has forgotten the refused multi
		r.kill(3)
		clear(versions)
		r.start(3)
		r.settle()
		time.Sleep(5 * time.Second)
		if got := r.servers[2].node.Version(); got >= command.LargeMultiVersion {
			t.Errorf("the format is version %d before a large multi needs it", got)
		}
		through := 2
		if r.leader() == 2 {
			through = 3 // a follower must pass its request to the leader
		}
		send(through, txn.MaxMultiOps+1, "/large", wire.OK)
		time.Sleep(time.Second)
		synctest.Wait()
		for n := 1; n <= 3; n++ {
			c := r.connect(n, 30*time.Second)
			if !c.exists("/small", false) || !c.exists("/large", false) || c.exists("/refused", false) {
				t.Errorf("member %d has not applied exactly the accepted multis", n)
			}
		}
	})
}
