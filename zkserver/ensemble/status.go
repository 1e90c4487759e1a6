package ensemble

import (
	"sync"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// Status is what a node knew a moment ago. That of a standalone server has no indexes.
type Status struct {
	Founded bool   // the node belongs to an ensemble
	Term    uint64 // raft's
	Leading bool
	Leader  int    // number of the leader, if HasLeader
	Commit  uint64 // last entry known to be committed
	Applied uint64 // last entry applied here

	HasLeader bool

	// Members is nil unless the node leads.
	Members []MemberStatus
}

// MemberStatus is what the leader knows of a member.
type MemberStatus struct {
	Number int
	Match  uint64 // last entry known to be on its disk
	Active bool   // was heard from in the last election timeout
	Votes  bool
}

const statusTicks = 10

// Status does not block.
func (n *Node) Status() Status {
	if !n.hasRaft() {
		r := n.Role()
		return Status{Founded: n.inEnsemble(), Term: r.Term, Leading: r.Leading, Leader: r.Leader, HasLeader: r.HasLeader}
	}
	return *n.loop.status.Load()
}

// publish updates Status. It is called when the role changes, and every statusTicks.
func (l *loop) publish() {
	basic := l.raft.BasicStatus()
	s := &Status{Founded: true, Term: l.term, Leading: l.leading, Commit: basic.HardState.GetCommit(), Applied: l.reads.applied}
	s.Leader, s.HasLeader = l.leaderNumber()
	if l.leading {
		l.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			number, _ := l.peers.numberOf(id)
			s.Members = append(s.Members, MemberStatus{Number: number, Match: p.Match, Active: id == l.peers.self || l.heardLately(id), Votes: !p.IsLearner})
		})
	}
	l.status.Store(s)
}

// A Role is what a member is in a term.
type Role struct {
	Term    uint64 // raft's
	Leading bool
	Leader  int // number of the leader, if HasLeader

	HasLeader bool // it leads, or follows a leader
}

// roles holds the present role. The raft loop sets it; any goroutine may read it.
type roles struct {
	mu      sync.Mutex // protects the fields below
	role    Role
	changed chan struct{} // closed, and replaced, when role changes
}

func newRoles() *roles { return &roles{changed: make(chan struct{})} }

func (r *roles) set(role Role) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if role != r.role {
		r.role = role
		close(r.changed)
		r.changed = make(chan struct{})
	}
}

// Role gives the role that this member thinks it has. It does not block. A leader that was
// paused or cut off does not know at once that another one was elected, in a later term.
func (n *Node) Role() Role {
	n.roles.mu.Lock()
	defer n.roles.mu.Unlock()
	return n.roles.role
}

// RoleChanged gives a channel that is closed when the role changes. Call it before Role, and
// no change is missed.
func (n *Node) RoleChanged() <-chan struct{} {
	n.roles.mu.Lock()
	defer n.roles.mu.Unlock()
	return n.roles.changed
}
