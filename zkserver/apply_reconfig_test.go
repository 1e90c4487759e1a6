package zkserver

import (
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

// reconfigurable enables reconfig, and makes "super" with the password "test" the super user.
func reconfigurable(c *Config) {
	c.ReconfigEnabled = true
	c.SuperDigest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
}

// connectAdmin opens a session that is allowed to reconfigure the ensemble.
func (r *testCluster) connectAdmin(n int) *clusterClient {
	r.Helper()
	g := r.connect(n, 10*time.Second)
	if code := g.do(wire.OpAuth, &wire.AuthRequest{Scheme: "digest", Auth: []byte("super:test")}, nil); code != wire.OK {
		r.Fatal(code)
	}
	return g
}

// reconfig changes the members.
func (g *clusterClient) reconfig(q wire.ReconfigRequest) {
	g.Helper()
	q.CurConfigID = -1
	if code := g.do(wire.OpReconfig, &q, &wire.GetDataResponse{}); code != wire.OK {
		g.Fatal(code)
	}
}

// remove removes a member from the ensemble.
func (g *clusterClient) remove(n int) {
	g.Helper()
	g.reconfig(wire.ReconfigRequest{LeavingServers: fmt.Append(nil, n)})
}

// As in Apache ZooKeeper, a removed member remains a non-voting follower until it is stopped.
func TestAMemberThatIsRemovedServesItsClientsUntilItIsStopped(t *testing.T) {
	withCluster(t, reconfigurable, func(r *testCluster) {
		leader := r.leader()
		a, b := r.followers()
		g, other := r.connectAdmin(a), r.connect(b, 10*time.Second)
		g.create("/e", ephemeral)
		g.remove(a)
		for range 5 {
			g.exists("/e", true)
			other.set("/e", "x")
			if code := g.do(wire.OpSync, &wire.PathRequest{Path: "/"}, nil); code != wire.OK {
				r.Fatal(code)
			}
			time.Sleep(4 * time.Second) // longer than noLeaderTimeout
		}
		if len(g.events) != 5 {
			r.Errorf("%d events of 5", len(g.events))
		}
		if voters, others := r.learners(leader); voters != 2 || others != 1 {
			r.Errorf("the leader has %d voters and %d non-voters", voters, others)
		}
		r.stop(a)
		r.await("the leader to drop the member", func() bool { _, others := r.learners(leader); return others == 0 })
		g.move(b)
		if !g.exists("/e", false) {
			r.Error("the session has not moved with its znode")
		}
	})
}

// A client of the leader removes the leader and adds it back, all on one connection.
func TestLeaderIsRemovedAndAddedByItsOwnClient(t *testing.T) {
	withCluster(t, reconfigurable, func(r *testCluster) {
		leader := r.leader()
		g := r.connectAdmin(leader)
		g.create("/e", ephemeral)
		g.remove(leader)
		g.set("/e", "x")
		if r.servers[leader].node.Role().Leading {
			r.Error("a removed member is still the leader")
		}
		line := fmt.Sprintf("server.%d=%s:3888;%s", leader, peerAddr(leader), clientAddr(leader))
		g.reconfig(wire.ReconfigRequest{JoiningServers: []byte(line)})
		g.set("/e", "y")
		r.await("three voters", func() bool { voters, others := r.learners(r.leader()); return voters == 3 && others == 0 })
		if now := r.leader(); now != leader {
			r.kill(now)
		}
		g.set("/e", "z")
	})
}

// learners counts the voters and non-voters that a leader reports, including the leader.
func (r *testCluster) learners(leader int) (voters, others int) {
	s := r.servers[leader]
	if s == nil {
		return 0, 0
	}
	for _, m := range s.learners(s.node.Status()) {
		switch {
		case !m.Votes:
			others++
		case m.Active:
			voters++
		}
	}
	return voters, others
}
