package ensemble

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// changeMembers carries out the planner's next action. It is called every tick.
func (l *loop) changeMembers() {
	m := l.roster.get()
	if !l.leading || !l.planner.Due(m, l.term, l.clock) {
		return
	}
	if next, ok := l.planner.Next(m, l.facts()); ok && !l.act(next) {
		l.planner.Refused()
	}
}

// facts returns the leader's view of the other servers, as input for the planner.
func (l *loop) facts() membership.Facts {
	f := membership.Facts{
		Now: l.clock, Busy: l.leaderTransfer.age > 0 || l.inFlight >= maxInFlight || !l.established(),
		Applicants: &l.applicants, Lists: l.lists, Heard: l.lastContact, Recent: recentTicks,
		Commit: l.raft.BasicStatus().HardState.GetCommit(), Progress: make(map[uint64]membership.Progress),
	}
	l.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		f.Progress[id] = membership.Progress{Match: p.Match, Replicating: p.State == tracker.StateReplicate}
	})
	return f
}

// act carries out a planner action. It returns false if Raft rejected the proposal.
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

// recentlyActive reports whether the member with the given Raft ID sent a message within the last
// recentTicks.
func (l *loop) recentlyActive(id uint64) bool {
	at, ok := l.lastContact[id]
	return ok && l.clock-at <= recentTicks
}

// established reports whether this member is the leader and has applied an entry of its own term.
// Until then, the leader's commit index may be out of date (Raft thesis §6.4).
func (l *loop) established() bool { return l.leading && l.appliedTerm == l.term }

// claimNumber proposes to bind a member number to a data directory.
func (l *loop) claimNumber(number int, directory uint64) {
	if l.leading && l.inFlight < maxInFlight {
		l.proposeEntry(membership.Entry{Kind: membership.EntryClaim, Number: number, Directory: directory})
	}
}

// proposeEntry proposes a membership entry. It returns false if Raft rejected the proposal.
func (l *loop) proposeEntry(e membership.Entry) (ok bool) {
	e.Term = l.term
	if l.raft.Propose(e.Encode()) != nil {
		return false
	}
	l.inFlight++
	l.ready()
	return true
}

// changeRaft applies a configuration change to Raft, after the apply thread has applied it to the
// roster.
func (l *loop) changeRaft(e *pb.Entry) {
	cc, _, err := membership.DecodeConfChange(e)
	if err != nil {
		panic(err) // the apply thread has already decoded the entry
	}
	l.setConf(l.raft.ApplyConfChange(cc))
}

// setConf records this member's role in Raft's configuration.
func (l *loop) setConf(conf *pb.ConfState) {
	was := l.member
	l.onlyVoter = slices.Equal(conf.GetVoters(), []uint64{l.peers.self}) && len(conf.GetVotersOutgoing()) == 0
	l.member = membership.InConf(conf, l.peers.self)
	if was && !l.member {
		l.markRemoved("a membership change")
	}
	l.publish()
}

// receiveRemoved handles another member's report that this member was removed.
func (l *loop) receiveRemoved(from int, reason string) {
	if !l.leading {
		l.markRemoved(reason)
	}
}

// markRemoved stops a removed member from leading or following. The member still answers vote
// requests, because a candidate that has not applied the removal may need its vote.
func (l *loop) markRemoved(reason string) {
	if l.removed {
		return
	}
	l.removed = true
	l.log.Error().Str("op", reason).Msg("removed from the ensemble: this member has stopped participating")
}

// neverMember reports whether this server has only ever been a learner. It returns false until the
// entries that were committed at start-up are applied.
func (l *loop) neverMember() bool {
	return l.reads.applied >= l.startCommit && !l.roster.wasMember.Load()
}

// isMemberAgain reports whether m proves that this removed member was added again. If so, the
// member resumes participation. A replication message is such proof, because a leader only
// replicates to the members in its configuration.
func (l *loop) isMemberAgain(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgApp, pb.MsgSnap, pb.MsgHeartbeat:
		if m.GetTerm() < l.term {
			return false
		}
		l.removed = false
		l.roster.neverMember.Store(false)
		l.log.Info().Msg("added to the ensemble again")
		return true
	}
	return false
}
