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
	electionTicks  = 30 // raft adds a random part of up to as much

	// maxInFlight is how many batches of a leader may be proposed and not committed, and how
	// many frames of a follower sent and not applied. Meanwhile the next one fills up, so that
	// no command has to wait for company.
	maxInFlight = 2

	// keepBatch is the largest batch whose memory is kept.
	keepBatch = 64 << 10
)

// A loop is the raft loop. Only its goroutine touches the RawNode. It never waits for a
// sync, for the machine or for another member. It reads old entries from the disk only for
// a member that is far behind.
type loop struct {
	id      membership.Identity
	raft    *raft.RawNode
	roster  *roster
	storage *raftlog.Storage
	peers   *peers
	log     zerolog.Logger

	in       *mailbox // answers of the append and apply threads
	append   *mailbox
	apply    *mailbox
	net      *inbox // what other members sent
	backlog  *backlog
	forwards commands.Forwarder // as a follower
	intake   commands.Intake    // as the leader
	reads    *reads

	batchLimit int                     // bytes
	batch      []byte                  // its memory is used again
	maxCommand int                     // bytes of data
	check      func(data []byte) error // see Config.Check; may be nil

	clock uint64            // ticks since the start
	heard map[uint64]uint64 // by raft ID: clock at the last message of a member

	term        uint64
	leader      uint64 // raft ID, 0 if there is none
	leading     bool
	single      bool   // this is the only voter
	campaigned  bool   // as the only voter
	inFlight    int    // batches of this term that are not committed
	time        int64  // of the last batch, ms
	replayed    uint64 // last entry known to be committed at the start
	appliedTerm uint64 // of the last entry applied

	applicants membership.Applicants
	planner    membership.Planner
	version    uint8                         // the latest that this member speaks
	raiseTo    uint8                         // see Config.RaiseTo
	versions   map[int]spoken                // by number: what other members speak
	raisedFor  *membership.State             // for these members a later version was proposed in this term
	list       *fileList                     // that this member was started with
	lists      map[int]membership.EditedList // by number: new ones that members were started with
	member     bool                          // in raft's configuration
	removed    bool                          // from the ensemble, and it takes no part any more

	election   earlyElection
	handOver   *handOver
	space      ensembleSpace
	stall      diskStall
	unlogged   *unlogged
	onUnlogged func(from int, term uint64, b []byte) bool // see Config.Hear; may be nil

	transfers  *snapshot.Sender
	installing uint64             // last entry of the newest snapshot handed to the append thread
	unused     func(index uint64) // is called when raft does not need a snapshot that was received

	markStale func(why string) error // marks the data directory as stale, and gives the error
	failed    error                  // why the node must end

	roles     *roles
	status    atomic.Pointer[Status]
	statusAge int // ticks

	spent    []*pb.Message // memory to use again
	spentNet []received
}

// run drives raft until ctx ends.
//
//	in        -> step          what the append and apply threads have done
//	net       -> receive       what other members sent
//	backlog   -> propose       the leader: the next batch, if not too many are in flight
//	             forward       a follower: the next frame to the leader
//	reads     -> ask           one ReadIndex for all that wait
//	unlogged  -> sendUnlogged  to the leader
//	handOver  -> handOverLead
//	ticks     -> tick          heartbeats and elections are counted in ticks
//
// Then ready hands out what raft wants done.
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
		case <-l.handOver.wake:
		case <-ticks.C:
			for range pace {
				l.tick()
			}
		}
	}
}

// pace gives how many ticks are counted at a time. While somebody leads nothing is due before
// the next heartbeat, and an idle member takes most of its processor time to wake up.
func (l *loop) pace() int {
	if l.leader == 0 || l.election.term != 0 || l.handOver.age > 0 {
		return 1
	}
	return heartbeatTicks
}

// turn does all that may have become possible.
func (l *loop) turn() {
	l.campaign()
	l.ready()
	l.raiseVersion()
	l.propose()
	l.forward()
	l.sendUnlogged()
	l.handOverLead()
	if !l.single || l.established() {
		l.reads.ask(l.raft)
	}
	l.ready()
}

// campaign makes the only voter the leader once it has applied the committed part of the
// log. Earlier, raft would read all of that in search of configuration changes.
func (l *loop) campaign() {
	if l.single && !l.campaigned && l.reads.applied >= l.replayed {
		l.campaigned = true
		_ = l.raft.Campaign() // never refuses in this state
	}
}

// step gives raft the answers of the append and apply threads.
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
		_ = l.raft.Step(m) // an error means that it is out of date
	}
	l.spent = messages
}

// tick is called for every 10 ms. Ticks that a pause of the process swallowed are not made up.
func (l *loop) tick() {
	l.clock++
	if l.removed {
		_ = l.raft.ForgetLeader() // without ticks it would refuse its vote for ever
		l.roster.neverMember.Store(l.neverMember())
		return
	}
	l.raft.Tick()
	l.changeMembers()
	l.sendVersion()
	l.sendList()
	l.reads.tick()
	l.stall.tick()
	l.handOver.tick()
	l.tickSpace()
	l.tickElection()
	l.yieldWhenStalled()
	if l.statusAge++; l.statusAge >= statusTicks {
		l.statusAge = 0
		l.publish()
	}
	l.resend()
}

// ready hands out what raft wants done.
func (l *loop) ready() {
	for l.raft.HasReady() {
		rd := l.raft.Ready()
		l.follow(rd)
		for _, s := range rd.ReadStates {
			l.reads.answer(s)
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
		l.askForVotes(votes)
	}
}

// write hands a message to the append thread.
func (l *loop) write(m *pb.Message) {
	l.stall.handed++
	l.installing = max(l.installing, m.GetSnapshot().GetMetadata().GetIndex())
	l.append.put(m)
}

// askForVotes sends the requests once the new term is on this member's disk. Raft would send
// them at once, and may win with the votes of others alone. If the process then ended before
// it had written the term, it could start again and lead in the same term a second time,
// with other entries.
func (l *loop) askForVotes(votes []*pb.Message) {
	if len(votes) > 0 {
		l.write(&pb.Message{Type: pb.MsgStorageAppend.Enum(), Responses: votes})
	}
}

// follow notes who leads and in which term.
func (l *loop) follow(rd raft.Ready) {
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
		l.log.Info().Uint64("term", term).Msg("no longer leading")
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
	l.reads.again()
}

// leaderNumber gives the number of the leader. A standalone server that was started with a
// list leads before it is on the members' list itself.
func (l *loop) leaderNumber() (int, bool) {
	if l.leading {
		return l.peers.number, true
	}
	return l.peers.numberOf(l.leader)
}
