package ensemble

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/commands"
	"github.com/mwqueue/mw/zkserver/ensemble/membership"
	"github.com/mwqueue/mw/zkserver/ensemble/raftlog"
	"github.com/mwqueue/mw/zkserver/ensemble/snapshot"
)

const (
	tick           = 10 * time.Millisecond
	heartbeatTicks = 3
	electionTicks  = 30 // Raft randomizes the election timeout to between one and two times this value

	// maxInFlight limits the number of a leader's uncommitted batches, and the number of a
	// follower's forwarded but unapplied frames. While they are in flight, new commands collect for
	// the next batch, so batching needs no timer.
	maxInFlight = 2

	// maxReusedBatch is the capacity of the largest batch buffer that is reused.
	maxReusedBatch = 64 << 10
)

// A loop is the Raft loop. Only its goroutine uses the raft.RawNode. It never waits for a disk
// sync, the state machine or another member. Its only disk access is to read old entries for a
// follower that is far behind.
type loop struct {
	id      membership.Identity
	raft    *raft.RawNode
	roster  *roster
	storage *raftlog.Storage
	peers   *peers
	log     zerolog.Logger

	in       *mailbox // responses from the append and apply threads
	append   *mailbox
	apply    *mailbox
	net      *inbox // messages from other members
	backlog  *backlog
	forwards commands.Forwarder // used while this member is a follower
	intake   commands.Intake    // used while this member is the leader
	reads    *readIndexQueue

	batchLimit int                     // maximum size of a batch, in bytes
	batch      []byte                  // reused buffer
	maxCommand int                     // maximum size of a command's data
	check      func(data []byte) error // see Config.Check; may be nil

	clock       uint64            // ticks since the start
	lastContact map[uint64]uint64 // tick of each member's last message, by Raft ID

	term        uint64
	leader      uint64 // the leader's Raft ID, or 0 if there is no leader
	leading     bool
	onlyVoter   bool   // this member is the only voter
	campaigned  bool   // this member has campaigned as the only voter
	inFlight    int    // uncommitted batches of this term
	time        int64  // time of the last batch, in Unix milliseconds
	startCommit uint64 // commit index at start-up
	appliedTerm uint64 // term of the last applied entry

	applicants membership.Applicants
	planner    membership.Planner
	version    uint8                         // latest format version that this member supports
	raiseTo    uint8                         // see Config.RaiseTo
	versions   map[int]peerVersion           // versions that other members support, by member number
	raisedFor  *membership.State             // the state for which this term's leader proposed a format upgrade
	list       *fileList                     // the member list from this member's configuration file
	lists      map[int]membership.EditedList // edited lists that members have reported, by member number
	member     bool                          // this member is in Raft's configuration
	removed    bool                          // this member was removed from the ensemble and has stopped participating

	election       earlyElection
	leaderTransfer *leaderTransfer
	space          ensembleSpace
	stall          diskStall
	unlogged       *unlogged
	onUnlogged     func(from int, term uint64, b []byte) bool // see Config.Hear; may be nil

	transfers       *snapshot.Sender
	installing      uint64             // index of the latest snapshot passed to the append thread
	releaseSnapshot func(index uint64) // called when Raft does not need a received snapshot

	markStale func(reason string) error // marks the data directory as stale and returns the resulting error
	failed    error                     // the error that stops the node

	roles     *roles
	status    atomic.Pointer[Status]
	statusAge int // ticks since the status was last published periodically

	spent    []*pb.Message // reused buffer
	spentNet []received
}

// run drives Raft until ctx is done.
//
//	in              -> step             responses from the append and apply threads
//	net             -> receive          messages from other members
//	backlog         -> propose          leader: the next batch, if not too many are in flight
//	                   forward          follower: the next frame to the leader
//	reads           -> sendRequest      one ReadIndex for all waiting readers
//	unlogged        -> sendUnlogged     messages to the leader
//	leaderTransfer  -> advanceTransfer  HandOver callers
//	ticks           -> tick             heartbeats and election timeouts
//
// After each event, ready dispatches Raft's output.
func (l *loop) run(ctx context.Context) error {
	pace := 1
	ticks := time.NewTicker(tick)
	defer ticks.Stop()
	for {
		l.turn()
		if next := l.pace(); next != pace {
			pace = next
			ticks.Reset(time.Duration(pace) * tick)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-l.in.wake:
			l.step()
		case <-l.net.wake:
			l.receive()
			if l.failed != nil {
				return l.failed
			}
		case <-l.backlog.wake:
		case <-l.reads.wake:
		case <-l.unlogged.wake:
		case <-l.leaderTransfer.wake:
		case <-ticks.C:
			for range pace {
				l.tick()
			}
		}
	}
}

// pace returns the number of ticks that the loop processes per timer wake-up. While there is a
// leader, the loop wakes only once per heartbeat interval: nothing is due sooner, and wake-ups
// dominate an idle member's CPU time.
func (l *loop) pace() int {
	if l.leader == 0 || l.election.term != 0 || l.leaderTransfer.age > 0 {
		return 1
	}
	return heartbeatTicks
}

// turn performs all work that the last event may have enabled.
func (l *loop) turn() {
	l.campaign()
	l.ready()
	l.raiseVersion()
	l.propose()
	l.forward()
	l.sendUnlogged()
	l.advanceTransfer()
	if !l.onlyVoter || l.established() {
		l.reads.sendRequest(l.raft)
	}
	l.ready()
}

// campaign starts an election if this member is the only voter. It waits until the member has
// applied the committed entries, because Raft would otherwise scan those entries for configuration
// changes.
func (l *loop) campaign() {
	if l.onlyVoter && !l.campaigned && l.reads.applied >= l.startCommit {
		l.campaigned = true
		_ = l.raft.Campaign() // never fails in this state
	}
}

// step passes the responses of the append and apply threads to Raft.
func (l *loop) step() {
	messages := l.in.take(l.spent)
	for _, m := range messages {
		switch m.GetType() {
		case pb.MsgStorageApplyResp:
			last := m.GetEntries()[len(m.GetEntries())-1]
			l.reads.advance(last.GetIndex())
			l.appliedTerm = last.GetTerm()
		case pb.MsgStorageApply:
			l.changeRaft(m.GetEntries()[0])
			continue
		case pb.MsgStorageAppendResp:
			if s := m.GetSnapshot(); s != nil {
				l.reads.advance(s.GetMetadata().GetIndex())
				l.setConf(s.GetMetadata().GetConfState())
			}
		}
		_ = l.raft.Step(m) // an error means that the message is stale
	}
	l.spent = messages
}

// tick advances the loop's clock by 10 ms. Ticks that are missed during a process pause are not
// made up.
func (l *loop) tick() {
	l.clock++
	if l.removed {
		// A removed member does not tick Raft, so Raft would remember the leader and refuse to vote
		// forever.
		_ = l.raft.ForgetLeader()
		l.roster.neverMember.Store(l.neverMember())
		return
	}
	l.raft.Tick()
	l.changeMembers()
	l.sendVersion()
	l.sendList()
	l.reads.tick()
	l.stall.tick()
	l.leaderTransfer.tick()
	l.tickSpace()
	l.tickElection()
	l.transferIfStalled()
	if l.statusAge++; l.statusAge >= statusTicks {
		l.statusAge = 0
		l.publish()
	}
	l.resend()
}

// ready dispatches Raft's output to the append thread, the apply thread and the peers.
func (l *loop) ready() {
	for l.raft.HasReady() {
		rd := l.raft.Ready()
		l.updateRole(rd)
		for _, s := range rd.ReadStates {
			l.reads.handleReadState(s)
		}
		var votes []*pb.Message // requests for votes
		for _, m := range rd.Messages {
			switch {
			case m.GetTo() == raft.LocalAppendThread:
				l.write(m)
			case m.GetTo() == raft.LocalApplyThread:
				l.committed(m.GetEntries())
				l.apply.put(m)
			case l.removed && m.GetType() != pb.MsgVoteResp && m.GetType() != pb.MsgPreVoteResp:
			case m.GetType() == pb.MsgVote:
				votes = append(votes, m)
			case m.GetType() == pb.MsgSnap:
				l.transfers.Add(m)
			case l.leading && l.stall.mustBeSilent(), m.GetType() == pb.MsgPreVote && !l.mayLead():
			default:
				l.peers.send(m)
			}
		}
		l.requestVotes(votes)
	}
}

// write passes a message to the append thread.
func (l *loop) write(m *pb.Message) {
	l.stall.submitted++
	l.installing = max(l.installing, m.GetSnapshot().GetMetadata().GetIndex())
	l.append.put(m)
}

// requestVotes sends vote requests once the new term is durable on this member. Raft would send
// them immediately, and the member could then win the election with only the other members' votes.
// If the process crashed before persisting the term, it could restart and lead the same term again
// with different entries.
func (l *loop) requestVotes(votes []*pb.Message) {
	if len(votes) > 0 {
		l.write(&pb.Message{Type: pb.MsgStorageAppend.Enum(), Responses: votes})
	}
}

// updateRole records the current leader and term.
func (l *loop) updateRole(rd raft.Ready) {
	term, leader, leading := l.term, l.leader, l.leading
	if rd.HardState != nil {
		term = rd.HardState.GetTerm()
	}
	if rd.SoftState != nil {
		leader = rd.SoftState.Lead
		leading = rd.SoftState.RaftState == raft.StateLeader
	}
	if term == l.term && leader == l.leader && leading == l.leading {
		return
	}
	switch {
	case leading && !l.leading:
		l.log.Info().Uint64("term", term).Msg("leading")
	case l.leading && !leading:
		l.log.Info().Uint64("term", term).Msg("lost leadership")
	case leader != 0 && leader != l.leader:
		number, _ := l.peers.numberOf(leader)
		l.log.Info().Uint64("term", term).Int("member", number).Msg("following")
	}
	if term != l.term || leading != l.leading {
		l.inFlight, l.raisedFor = 0, nil
		l.intake.Begin(term)
	}
	l.term, l.leader, l.leading = term, leader, leading
	number, ok := l.leaderNumber()
	l.roles.set(Role{Term: term, Leading: leading, Leader: number, HasLeader: ok})
	l.publish()
	l.reads.retry()
}

// leaderNumber returns the leader's member number. A former standalone server becomes the leader
// before it appears in the member list.
func (l *loop) leaderNumber() (int, bool) {
	if l.leading {
		return l.peers.number, true
	}
	return l.peers.numberOf(l.leader)
}
