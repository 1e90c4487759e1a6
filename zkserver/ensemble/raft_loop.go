package ensemble

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/internal/membership"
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

// A loop is the Raft loop. It alone uses the raft.RawNode. It never waits for a disk
// sync, the state machine or another member. Its only disk access is to read old entries for a
// follower that is far behind.
type loop struct {
	// mu is held for each turn, by the loop's goroutine or by a caller of runOrWake. It protects
	// everything that the loop owns.
	mu      sync.Mutex
	timer   *time.Timer // nil while the loop is not running
	started time.Time
	timerAt time.Duration // when the timer fires, relative to the start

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
	accepted []acceptedFrame    // acknowledgments for the next tick
	reads    *readIndexQueue
	outbox   outbox
	commits  commitFilter

	batchLimit int                     // maximum size of a batch, in bytes
	batch      []byte                  // reused buffer
	maxCommand int                     // maximum size of a command's data
	check      func(data []byte) error // see Config.Check; may be nil

	pacer       pacer
	clock       uint64            // ticks since the start
	lastContact map[uint64]uint64 // tick of each member's last message, by Raft ID

	term         uint64
	leader       uint64 // the leader's Raft ID, or 0 if there is no leader
	leading      bool
	onlyVoter    bool   // this member is the only voter
	campaigned   bool   // this member has campaigned as the only voter
	inFlight     int    // uncommitted batches of this term
	confChangeAt uint64 // index of the last configuration change that this leader has proposed
	startCommit  uint64 // commit index at start-up
	appliedTerm  uint64 // term of the last applied entry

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
	memory         *memoryTable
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
//	timer           -> advance          heartbeats and election timeouts: see pacing.go
//
// After each event, ready dispatches Raft's output.
func (l *loop) run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	l.setTimer(timer)
	defer l.setTimer(nil)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.in.wake:
		case <-l.net.wake:
		case <-l.backlog.wake:
		case <-l.reads.wake:
		case <-l.unlogged.wake:
		case <-l.leaderTransfer.wake:
		case <-timer.C:
		}
		l.mu.Lock()
		err := l.runTurnLocked()
		l.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

// setTimer starts the loop's clock. A nil timer stops the loop.
func (l *loop) setTimer(t *time.Timer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timer, l.started = t, alignedStart(time.Now())
}

// runOrWake handles the queued events on the calling goroutine, which has just queued one of them.
// That saves the wake-up of a thread, which costs more than most turns. If the loop is busy or not
// running, runOrWake wakes the loop's goroutine instead. The caller must hold no locks.
func (l *loop) runOrWake() {
	if !l.mu.TryLock() {
		signal(l.net.wake)
		return
	}
	defer l.mu.Unlock()
	if l.timer == nil || l.runTurnLocked() != nil {
		signal(l.net.wake)
	}
}

// runTurnLocked runs one turn and sets the timer. It returns the error that stops the node, if there
// is one.
func (l *loop) runTurnLocked() error {
	now := time.Since(l.started)
	if next := l.handleEvents(now); next != l.timerAt {
		l.timerAt = next
		l.timer.Reset(next - now)
	}
	return l.failed
}

// handleEvents handles the ticks that have elapsed until now, and then all queued events. It returns
// the time of the next wake-up.
func (l *loop) handleEvents(now time.Duration) time.Duration {
	if l.failed == nil {
		l.advance(now)
		l.step()
		l.ready()
		l.receive()
	}
	if l.failed == nil {
		l.turn()
	}
	return l.nextWakeUp()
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
	l.outbox.flush(l.peers.send)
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

// tick advances the loop's clock by 10 ms.
func (l *loop) tick() {
	l.clock++
	if l.removed {
		// A removed member does not tick Raft, so Raft would remember the leader and refuse to vote
		// forever.
		_ = l.raft.ForgetLeader()
		l.roster.neverMember.Store(l.neverMember())
		return
	}
	l.tickRaft()
	l.changeMembers()
	l.sendVersion()
	l.sendMemory()
	l.sendList()
	l.reads.tick()
	l.stall.tick()
	if l.stall.seen != l.stall.submitted {
		l.markBusy()
		signal(l.append.wake) // the mailbox may hold a commit index: see write
	}
	l.leaderTransfer.tick()
	l.tickSpace()
	l.tickElection()
	l.transferIfStalled()
	if l.statusAge++; l.statusAge >= statusTicks {
		l.statusAge = 0
		l.publish()
	}
	l.acknowledgeForwards()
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
				l.markRest(m)
				l.outbox.add(m)
			}
		}
		l.requestVotes(votes)
	}
}

// write passes a message to the append thread. A new commit index alone does not wake that thread
// before the next tick.
func (l *loop) write(m *pb.Message) {
	l.stall.submitted++
	l.installing = max(l.installing, m.GetSnapshot().GetMetadata().GetIndex())
	for _, e := range m.GetEntries() {
		if l.leading && e.GetType() != pb.EntryNormal {
			l.confChangeAt = e.GetIndex()
		}
	}
	l.markBusy()
	if l.commits.onlyCommits(m) {
		l.append.add(m)
	} else {
		l.append.put(m)
	}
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
		l.inFlight, l.confChangeAt, l.raisedFor = 0, 0, nil
		l.intake.Begin(term)
	}
	l.term, l.leader, l.leading = term, leader, leading
	l.markBusy()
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
