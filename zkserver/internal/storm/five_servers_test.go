package storm

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/storm/history"
)

// Five servers start one by one, and the ensemble tolerates the loss of any two.
func TestLongFiveServers(t *testing.T) {
	if testing.Short() {
		t.Skip("not in short mode: real processes")
	}
	t.Parallel()
	fiveServers(t, mwServer{})
}

func TestInteropFiveServersOnReference(t *testing.T) {
	needReference(t)
	fiveServers(t, apacheServer{})
}

// A scenario is an ensemble with one writing client.
type scenario struct {
	*ensemble
	t      *testing.T
	load   load
	client *client

	parents int // number of parent znodes from the roots list that have been created
	writes  int
}

func fiveServers(t *testing.T, p product) {
	s := &scenario{ensemble: newEnsemble(t, p, 5), t: t}
	s.client = connect(t, &s.load.rec, "writer", rand.New(rand.NewPCG(1, 1)), s.clientAddrs())
	defer s.client.conn.Close()

	for i, m := range s.members {
		m.start()
		if i < 2 {
			s.requireUnavailable(fmt.Sprintf("%d of five have been started", i+1))
			continue
		}
		s.requireAvailable(fmt.Sprintf("%d of five have been started", i+1))
		s.awaitRoles(i)
	}
	for i := range 3 {
		s.leader().kill()
		if i < 2 {
			s.requireAvailable(fmt.Sprintf("%d of five are dead", i+1))
			s.awaitRoles(3 - i)
		}
	}
	s.requireUnavailable("three of five are dead")
	s.start()
	s.requireAvailable("all are back")
	s.awaitRoles(4)

	for range 2 {
		s.checkStaleMemberDoesNotLead()
	}
	s.client.conn.Close()
	s.checkConvergence(t, &s.load)
	for _, v := range history.Check(s.load.rec.Ops()) {
		t.Error(v)
	}
	t.Logf("%d writes", s.writes)
}

// requireAvailable waits until a write succeeds.
func (s *scenario) requireAvailable(when string) {
	s.t.Helper()
	await(s.t, time.Minute, "a successful write when "+when, s.write)
}

// requireUnavailable checks that no write succeeds for two seconds, and that there is no leader.
func (s *scenario) requireUnavailable(when string) {
	s.t.Helper()
	if within(2*time.Second, s.write) {
		s.t.Fatalf("a write succeeded when %s", when)
	}
	if l := s.leader(); l != nil {
		s.t.Fatalf("%s leads when %s", l.name, when)
	}
}

// write creates and then updates a new znode, and reports whether both succeeded. A failed request
// may still take effect later.
func (s *scenario) write() bool {
	for ; s.parents < len(roots); s.parents++ {
		if code := s.client.create(roots[s.parents]).Code; code != history.OK && code != history.Exists {
			return false
		}
	}
	s.writes++
	path := fmt.Sprintf("%s/%d", registers, s.writes)
	return s.client.create(path).Code == history.OK && s.client.set(path, 0).Code == history.OK
}

// awaitRoles waits until there is one leader with the given number of followers.
func (s *scenario) awaitRoles(following int) {
	s.t.Helper()
	var modes map[string]int
	if !within(time.Minute, func() bool {
		modes = map[string]int{}
		for _, m := range s.members {
			if m.running() {
				modes[m.mode()]++
			}
		}
		return modes["leader"] == 1 && modes["follower"] == following && len(modes) == 2
	}) {
		s.t.Fatalf("%v, want one leader and %d followers", modes, following)
	}
}

// checkStaleMemberDoesNotLead kills a follower, writes more data, and kills the other members. It
// then restarts the stale follower first, followed by two up-to-date members. The stale member must
// not become the leader.
func (s *scenario) checkStaleMemberDoesNotLead() {
	s.t.Helper()
	var old *member
	for _, m := range s.members {
		if m.mode() == "follower" {
			old = m
		}
	}
	old.kill()
	for range 20 {
		s.requireAvailable("one of five is dead")
	}
	for _, m := range s.members {
		m.kill()
	}
	old.start()
	for _, m := range s.members {
		if m != old {
			m.start()
			if s.running() == 3 {
				break
			}
		}
	}
	s.requireAvailable("three are back")
	if s.leader() == old {
		s.t.Errorf("%s, with older data, leads", old.name)
	}
	s.start()
	s.awaitRoles(4)
}

// running returns the number of running members.
func (s *scenario) running() int {
	n := 0
	for _, m := range s.members {
		if m.running() {
			n++
		}
	}
	return n
}
