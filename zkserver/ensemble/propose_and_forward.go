package ensemble

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
)

// propose combines the leader's own commands and forwarded commands into batches, and proposes the
// batches to Raft. At most maxInFlight batches are uncommitted at a time. If Raft rejects a batch
// because this member has lost leadership, the commands stay queued.
//
// No batch follows a configuration change until that change is applied. The members that the change
// removes could otherwise have longer logs than the members that remain. They would then refuse to
// vote for a member that has restarted without knowing that the change is committed.
func (l *loop) propose() {
	for l.leading && l.inFlight < maxInFlight && l.reads.applied >= l.confChangeAt {
		m := l.intake.Merge(func(limit int) []Command { return l.backlog.peek(l.term, limit) }, l.batchLimit)
		if len(m.Commands) == 0 {
			return
		}
		l.batch = commands.AppendBatch(l.batch[:0], l.term, l.roster.clock.now().UnixMilli(), m.Commands)
		err := l.raft.Propose(l.batch) // Raft copies the buffer
		if cap(l.batch) > maxReusedBatch {
			l.batch = nil
		}
		if err != nil {
			l.log.Debug().Err(err).Msg("batch refused")
			return
		}
		l.backlog.markSent(m.Own, m.Origin, l.term)
		l.intake.Drop(m.Others)
		l.inFlight++
		l.ready()
	}
}

// committed decrements inFlight for each committed batch of this term.
func (l *loop) committed(entries []*pb.Entry) {
	for _, e := range entries {
		if e.GetTerm() == l.term && e.GetType() == pb.EntryNormal && len(e.GetData()) > 0 && l.inFlight > 0 {
			l.inFlight--
		}
	}
}

// forward sends a follower's commands to the leader in frames. At most maxInFlight frames are sent
// but not applied at a time.
func (l *loop) forward() {
	to, ok := l.peers.numberOf(l.leader)
	if l.leading || !ok {
		return
	}
	for l.forwards.Trim(l.backlog.inFlight()) < maxInFlight {
		commands := l.backlog.peek(l.term, l.batchLimit)
		if len(commands) == 0 {
			return
		}
		origin := commands[0].Origin
		l.markBusy()
		l.forwards.Begin(l.term, origin)
		l.peers.sendFrame(to, l.forwards.Add(commands))
		l.backlog.markSent(len(commands), origin, l.term)
	}
}

// receiveForward accepts a follower's commands if they were addressed to the leader of the current
// term. This term check keeps commands in order: see the backlog type.
func (l *loop) receiveForward(from int, f commands.Frame) {
	if !l.leading || f.Term != l.term {
		return
	}
	if l.space.local() == spaceNone { // the follower forwarded this frame before it received the report of the full disk
		l.peers.sendFrame(from, commands.AppendHeader(nil, commands.FrameRefused, f.Term, f.Origin, f.Number))
		return
	}
	l.checkForwarded(from, f.Commands)
	next, refused := l.intake.Take(from, f)
	l.markBusy()
	l.accepted = slices.DeleteFunc(l.accepted, func(a acceptedFrame) bool { return a.from == from && a.origin == f.Origin })
	l.accepted = append(l.accepted, acceptedFrame{from, f.Term, f.Origin, next})
	if refused {
		l.acknowledgeForwards()
		l.peers.sendFrame(from, commands.AppendHeader(nil, commands.FrameRefused, f.Term, f.Origin, f.Number))
	}
}

// An acceptedFrame is the cumulative acknowledgment of a follower's forwarded commands.
type acceptedFrame struct {
	from               int
	term, origin, next uint64
}

// acknowledgeForwards sends one acknowledgment per follower that has forwarded commands since the
// last tick. The delay costs no latency, because an acknowledgment only prevents a retransmission.
func (l *loop) acknowledgeForwards() {
	for _, a := range l.accepted {
		l.peers.sendFrame(a.from, commands.AppendHeader(nil, commands.FrameAccepted, a.term, a.origin, a.next))
	}
	l.accepted = l.accepted[:0]
}

// refuseForward rejects a forwarded frame that did not fit in the inbox. Only the frame's header is
// available.
func (l *loop) refuseForward(from int, header []byte) {
	header[0] = commands.FrameRefused
	if f, err := commands.DecodeFrame(header); err == nil && l.leading && f.Term == l.term {
		l.peers.sendFrame(from, header)
	}
}

// resend retransmits forwarded frames that the leader has not acknowledged. It is called every
// tick.
func (l *loop) resend() {
	to, ok := l.peers.numberOf(l.leader)
	if !ok || l.leading || l.forwards.Term != l.term {
		return
	}
	l.forwards.Trim(l.backlog.inFlight())
	for _, frame := range l.forwards.Tick() {
		l.peers.sendFrame(to, frame)
	}
}

// handleReconnect handles a new connection to a member. Frames sent on the previous connection may
// be lost. A leader leaves rest, because its heartbeats let a restarted member catch up.
func (l *loop) handleReconnect(number int) {
	l.markBusy()
	if to, ok := l.peers.numberOf(l.leader); ok && to == number {
		l.forwards.Lost()
	}
}

// checkForwarded empties the data of forwarded commands that are too large for the leader's log or
// cannot be decoded. It does not drop such a command, because the sender would wait forever for it
// to be applied.
func (l *loop) checkForwarded(from int, commands []Command) {
	for i := range commands {
		err := l.checkCommand(commands[i].Data)
		if err == nil {
			continue
		}
		commands[i].Data = nil
		if !l.intake.Logged {
			l.intake.Logged = true
			l.log.Error().Int("member", from).Uint64("term", l.term).Err(err).Msg("forwarded command refused")
		}
	}
}

func (l *loop) checkCommand(data []byte) error {
	switch {
	case len(data) > l.maxCommand:
		return fmt.Errorf("%w: %d bytes, limit %d", ErrTooLarge, len(data), l.maxCommand)
	case l.check != nil:
		return l.check(data)
	}
	return nil
}
