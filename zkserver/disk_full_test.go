package zkserver

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

// fill uses up all free space on the given members' disks, including any space that was freed since
// the last call.
func (r *testCluster) fill(members ...int) {
	for _, n := range members {
		r.disks[n].SetCapacity(r.disks[n].Used())
	}
}

// write sets a znode to a large value and returns the reply's code. The reply must arrive within 2
// s.
func (g *clusterClient) write(path string) wire.Code {
	g.Helper()
	begin := time.Now()
	code := g.do(wire.OpSetData, &wire.SetDataRequest{Path: path, Data: make([]byte, 50<<10), Version: -1}, nil)
	if took := time.Since(begin); took > 2*time.Second || code != wire.OK && code != wire.OperationTimeout {
		g.Fatalf("write: %v after %v", code, took)
	}
	return code
}

// writeUntil repeats a write until it returns the given code. Meanwhile it keeps refilling the
// disks of the members listed in the full parameter.
func (g *clusterClient) writeUntil(code wire.Code, full ...int) {
	g.Helper()
	for range 400 {
		g.fill(full...)
		if g.write("/x") == code {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	g.Fatalf("no write returned %v", code)
}

func TestLeaderWithFullDiskTransfersLeadership(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		full := r.leader()
		a, _ := r.followers()
		atFull, atOther := r.connect(full, 10*time.Second), r.connect(a, 10*time.Second)
		for _, g := range []*clusterClient{atFull, atOther} {
			defer g.keepAlive(time.Second)()
		}
		atOther.create("/x", 0)
		atFull.create("/mine", ephemeral)
		atFull.writeUntil(wire.OperationTimeout, full)
		r.settle()
		if r.leader() == full {
			time.Sleep(time.Second)
			r.settle()
		}
		if r.leader() == full {
			t.Error("the member with the full disk is still the leader")
		}
		for range 5 {
			r.fill(full)
			if code := atOther.write("/x"); code != wire.OK {
				t.Errorf("write on a member with free space: %v", code)
			}
		}
		r.disks[full].SetCapacity(0)
		atFull.writeUntil(wire.OK)
		if !atOther.exists("/mine", false) {
			t.Error("a session has expired")
		}
	})
}

// A follower's client gets the same error as the leader's client, and does not block.
func TestFullMajorityRejectsWritesOnAllMembers(t *testing.T) {
	for _, full := range [][]int{{1, 2, 3}, {1, 2}, {2, 3}} {
		withCluster(t, nil, func(r *testCluster) {
			var clients []*clusterClient
			for n := 1; n <= 3; n++ {
				g := r.connect(n, 10*time.Second)
				defer g.keepAlive(time.Second)()
				clients = append(clients, g)
			}
			clients[0].create("/x", 0)
			clients[0].create("/mine", ephemeral)
			for _, g := range clients {
				g.writeUntil(wire.OperationTimeout, full...)
			}
			for range 12 { // longer than the timeout of the sessions
				time.Sleep(time.Second)
				r.fill(full...)
				for _, g := range clients {
					if g.get("/x"); g.write("/x") == wire.OK {
						t.Errorf("disks of %v are full, but a write succeeded", full)
					}
				}
			}
			for _, n := range full {
				r.disks[n].SetCapacity(0)
			}
			for _, g := range clients {
				g.writeUntil(wire.OK)
			}
			if !clients[2].exists("/mine", false) {
				t.Error("a session has expired")
			}
		})
	}
}

// With one member dead and another member's disk full, the third member alone is not a majority.
func TestFullDiskAndDeadMemberRejectWrites(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		full, dead := r.followers()
		lead := r.leader()
		atLeader, atFull := r.connect(lead, 10*time.Second), r.connect(full, 10*time.Second)
		for _, g := range []*clusterClient{atLeader, atFull} {
			defer g.keepAlive(time.Second)()
		}
		atLeader.create("/x", 0)
		r.kill(dead)
		atLeader.writeUntil(wire.OK) // a dead member alone does not block writes
		for _, g := range []*clusterClient{atLeader, atFull} {
			g.writeUntil(wire.OperationTimeout, full)
		}
		for range 5 {
			time.Sleep(time.Second)
			r.fill(full)
			if atLeader.write("/x") == wire.OK {
				t.Error("a write succeeded")
			}
		}
		r.disks[full].SetCapacity(0)
		for _, g := range []*clusterClient{atLeader, atFull} {
			g.writeUntil(wire.OK)
		}
	})
}

// The follower falls behind and disconnects its own clients. The other members keep accepting
// writes.
func TestFollowerWithFullDiskDoesNotBlockWrites(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		full, other := r.followers()
		at, g := r.connect(full, 20*time.Second), r.connect(other, 20*time.Second)
		g.create("/x", 0)
		begin := time.Now()
		for range 100 {
			r.fill(full)
			if code := g.write("/x"); code != wire.OK {
				t.Fatalf("write on a member with free space: %v", code)
			}
		}
		if _, ended := at.endsAfter(10 * time.Second); !ended {
			t.Error("a client of the lagging member is still connected")
		}
		t.Logf("disconnected after %v", time.Since(begin))
		r.disks[full].SetCapacity(0)
		r.await("the member to catch up", func() bool {
			return r.servers[full].serves() && r.servers[full].replica.lastZxid() == r.servers[other].replica.lastZxid()
		})
		at.move(full)
		at.writeUntil(wire.OK)
	})
}

func TestMemberWithFullDiskIsNotElected(t *testing.T) {
	for i := range 2 {
		withCluster(t, nil, func(r *testCluster) {
			full, other := r.followers()
			if i == 1 {
				full, other = other, full
			}
			g := r.connect(full, 20*time.Second)
			g.create("/x", 0)
			g.writeUntil(wire.OperationTimeout, full)
			r.kill(r.leader())
			r.settle()
			if r.leader() != other {
				t.Errorf("member %d leads although its disk is full", full)
			}
		})
	}
}
