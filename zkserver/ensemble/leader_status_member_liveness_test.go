package ensemble

import (
	"slices"
	"testing"
	"time"
)

// The status must not rely on Raft's RecentActive flag, which is briefly false after each election
// timeout.
func TestRunningMembersStayActive(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		leader := s.leader()
		for i := range statusTicks * 2 * electionTicks {
			if s.pass(tick); i%(2*electionTicks) == 0 {
				// Varies when the status is published, relative to Raft's election timer.
				leader.node.loop.statusAge = i / (2 * electionTicks)
			}
			status := leader.node.Status()
			if len(status.Members) != 3 || slices.ContainsFunc(status.Members, func(m MemberStatus) bool { return !m.Active }) {
				t.Fatalf("%+v", status.Members)
			}
		}
		s.members[leader.number%3].crash(true)
		s.pass(time.Second)
		active := 0
		for _, m := range leader.node.Status().Members {
			if m.Active {
				active++
			}
		}
		if active != 2 {
			t.Errorf("got %d active members, want 2", active)
		}
	})
}
