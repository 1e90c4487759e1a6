package ensemble

import (
	"sync"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// Status is a recent copy of a node's Raft state. A standalone server reports no indexes.
type Status struct {
	Founded bool   // the node belongs to an ensemble
	Term    uint64 // Raft term
	Leading bool
	Leader  int    // number of the leader, if HasLeader
	Commit  uint64 // commit index
	Applied uint64 // index of the last entry applied locally

	HasLeader bool

	// Waiting is the reason why a [Predecessor] or another member's data keeps the node from founding an ensemble, or "".
	Waiting string

	// Members is nil unless the node is the leader.
	Members []MemberStatus
}

// MemberStatus is the leader's view of a member.
type MemberStatus struct {
	Number int
	Match  uint64 // highest index known to be durable on the member
	Active bool   // the member sent a message within the last 450 ms
	Votes  bool
}

const statusTicks = 10

// Status returns the node's last published status. It does not block.
func (n *Node) Status() Status {
	if !n.hasRaft() {
		r := n.Role()
		waiting, _ := n.waiting.Load().(string)
		return Status{Founded: n.inEnsemble(), Waiting: waiting, Term: r.Term, Leading: r.Leading, Leader: r.Leader, HasLeader: r.HasLeader}
	}
	return *n.loop.status.Load()
}

// publish updates the value that [Node.Status] returns. It is called when the role changes, and
// every statusTicks.
func (l *loop) publish() {
	basic := l.raft.BasicStatus()
	s := &Status{Founded: true, Term: l.term, Leading: l.leading, Commit: basic.HardState.GetCommit(), Applied: l.reads.applied}
	s.Leader, s.HasLeader = l.leaderNumber()
	if l.leading {
		l.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			number, _ := l.peers.numberOf(id)
			s.Members = append(s.Members, MemberStatus{Number: number, Match: p.Match, Active: id == l.peers.self || l.recentlyActive(id), Votes: !p.IsLearner})
		})
	}
	l.status.Store(s)
}

// A Role is a member's Raft role in one term.
type Role struct {
	Term    uint64 // Raft term
	Leading bool
	Leader  int // number of the leader, if HasLeader

	HasLeader bool // this member is the leader or follows a leader
}

// roles holds the current role. The Raft loop sets it, and any goroutine may read it.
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

// Role returns this member's view of its role. It does not block. On a paused or partitioned
// leader, the Leading field may still be true after another member was elected in a later term.
func (n *Node) Role() Role {
	n.roles.mu.Lock()
	defer n.roles.mu.Unlock()
	return n.roles.role
}

// RoleChanged returns a channel that is closed at the next role change. To miss no change, call
// RoleChanged before Role.
func (n *Node) RoleChanged() <-chan struct{} {
	n.roles.mu.Lock()
	defer n.roles.mu.Unlock()
	return n.roles.changed
}
