package ensemble

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// An earlyElection replaces a leader whose process has exited, without waiting for the election
// timeout. The exit is detected immediately, because the leader's host refuses connections.
//
// Voters campaign one at a time, in order of Raft ID. If they campaigned simultaneously, they would
// split the vote and then have to wait for the election timeout.
type earlyElection struct {
	term       uint64 // the dead leader's term; 0 if there is no early election
	deadLeader uint64 // the dead leader's Raft ID
	ticks      int    // ticks since the exit was detected
	campaignAt int    // this member campaigns when the ticks field reaches this value
	every      int    // ticks between campaigns; a campaign can fail because other members have not detected the exit yet
}

const (
	// firstCampaign is the tick at which the first voter campaigns. By then, all members have
	// detected the exit and received the leader's last messages. The other voters follow at
	// intervals of nextCampaign.
	firstCampaign = 2
	nextCampaign  = 4

	// lateMessageTicks is how long after a leader's reported exit its messages may still be in
	// transit. A message that arrives after this time shows that the leader is alive.
	lateMessageTicks = 6
)

// handlePeerExit handles a report that a member's process has exited. If that member is the leader,
// this member forgets the leader and can vote immediately. A false report is harmless: members in
// contact with the leader do not vote, and the next heartbeat makes this member a follower again.
func (l *loop) handlePeerExit(from int) {
	if leader, ok := l.peers.numberOf(l.leader); !ok || leader != from || l.leading {
		return
	}
	rank, others := l.rank(l.leader)
	l.log.Info().Uint64("term", l.term).Int("member", from).Msg("leader exited")
	l.election = earlyElection{term: l.term, deadLeader: l.leader, campaignAt: firstCampaign + rank*nextCampaign, every: max(others, 1) * nextCampaign}
	_ = l.raft.ForgetLeader() // never fails in this configuration
}

// rank returns this member's position in the campaign order, and the number of voters, including
// this member. Both results exclude the dead leader, whose Raft ID is the ended parameter.
func (l *loop) rank(ended uint64) (rank, others int) {
	l.raft.WithProgress(func(id uint64, kind raft.ProgressType, _ tracker.Progress) {
		if kind != raft.ProgressTypePeer || id == ended {
			return
		}
		others++
		if id < l.peers.self {
			rank++
		}
	})
	return rank, others
}

// forgetDeadLeader is called after each message from a leader that has exited. Raft processes such
// a message but must not treat it as a sign of life. Otherwise this member would refuse to vote
// until an election timeout has passed.
func (l *loop) forgetDeadLeader() {
	if e := &l.election; e.term == l.term && e.ticks <= lateMessageTicks {
		_ = l.raft.ForgetLeader()
	}
}

// tickElection starts a campaign when it is this member's turn in an early election. It is called
// every tick. It needs no safety checks: Raft checks that this member is a voter, and the other
// voters check that its log is up to date. After an election timeout, Raft's normal elections take
// over.
func (l *loop) tickElection() {
	e := &l.election
	if e.term == 0 {
		return
	}
	e.ticks++
	switch {
	case l.leader != 0 || l.term != e.term || e.ticks > electionTicks:
		*e = earlyElection{}
	case e.ticks >= e.campaignAt:
		e.campaignAt += e.every
		_ = l.raft.Campaign()
	}
}
