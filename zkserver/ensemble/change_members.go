package ensemble

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/mwqueue/mw/zkserver/ensemble/membership"
)

// changeMembers proposes what the planner says. It is called every tick.
func (l *loop) changeMembers() {
	m := l.roster.get()
	if !l.leading || !l.planner.Due(m, l.term, l.clock) {
		return
	}
	if next, ok := l.planner.Next(m, l.facts()); ok && !l.act(next) {
		l.planner.Refused()
	}
}

// facts is what this leader knows of the other servers.
func (l *loop) facts() membership.Facts {
	f := membership.Facts{
		Now: l.clock, Busy: l.handOver.age > 0 || l.inFlight >= maxInFlight || !l.established(),
		Applicants: &l.applicants, Lists: l.lists, Heard: l.heard, Recent: electionTicks,
		Commit: l.raft.BasicStatus().HardState.GetCommit(), Progress: make(map[uint64]membership.Progress),
	}
	l.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		f.Progress[id] = membership.Progress{Match: p.Match, Replicating: p.State == tracker.StateReplicate}
	})
	return f
}

// act carries out an action of the planner. ok is false if raft has refused the proposal.
func (l *loop) act(a membership.Action) (ok bool) {
	switch {
	case a.Leader != 0:
		l.raft.TransferLeader(a.Leader)
	case a.ConfChange != nil:
		return l.raft.ProposeConfChange(a.ConfChange) == nil
	case a.Entry != nil:
		return l.proposeEntry(*a.Entry)
	}
	return true
}

// heardLately reports whether a member, by raft ID, was heard from in the last election
// timeout.
func (l *loop) heardLately(id uint64) bool {
	at, ok := l.heard[id]
	return ok && l.clock-at <= electionTicks
}

// established reports whether this member leads and has applied an entry of its own term.
// Earlier, a leader does not know what is committed (raft thesis §6.4).
func (l *loop) established() bool { return l.leading && l.appliedTerm == l.term }

// claimNumber proposes that a number belongs to a data directory.
func (l *loop) claimNumber(number int, directory uint64) {
	if l.leading && l.inFlight < maxInFlight {
		l.proposeEntry(membership.Entry{Kind: membership.EntryClaim, Number: number, Directory: directory})
	}
}

// proposeEntry proposes an entry about the members. ok is false if raft has refused it.
func (l *loop) proposeEntry(e membership.Entry) (ok bool) {
	e.Term = l.term
	if l.raft.Propose(e.Encode()) != nil {
		return false
	}
	l.inFlight++
	l.ready()
	return true
}
