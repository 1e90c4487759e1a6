package ensemble

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// receive handles all items in the inbox.
func (l *loop) receive() {
	items := l.net.take(l.spentNet)
	for _, r := range items {
		switch {
		case r.snapshotTo != 0:
			l.raft.ReportSnapshot(r.snapshotTo, r.status)
		case r.exited:
			l.handlePeerExit(r.from)
		case r.foreign:
			l.handleForeign(r.from)
		case r.reconnected:
			l.handleReconnect(r.from)
		case r.removed != "":
			l.receiveRemoved(r.from, r.removed)
		case r.message != nil:
			l.receiveRaft(r.message)
		case r.headerOnly:
			l.refuseForward(r.from, r.frame)
		default:
			l.receiveFrame(r.from, r.frame)
		}
		l.ready() // updates l.term before the next item is handled
	}
	l.spentNet = items
}

// receiveRaft passes a message to Raft, unless the message is unsafe to process.
func (l *loop) receiveRaft(m *pb.Message) {
	if l.failed != nil {
		return // a failed node must not acknowledge anything
	}
	if reason := l.findStale(m); reason != "" {
		l.failed = l.markStale(reason)
		return
	}
	l.lastContact[m.GetFrom()] = l.clock
	l.noteRest(m)
	switch kind := m.GetType(); {
	case isEmptyAppResp(m, l.term):
	case l.removed && kind != pb.MsgVote && kind != pb.MsgPreVote && !l.isMemberAgain(m):
		if kind == pb.MsgSnap {
			l.releaseSnapshot(m.GetSnapshot().GetMetadata().GetIndex())
		}
	case kind == pb.MsgSnap:
		l.receiveSnapshot(m)
	case kind == pb.MsgReadIndex && l.onlyVoter && !l.established():
		// Drop the request, because Raft would answer with an outdated commit index. The follower
		// retries.
	default:
		_ = l.raft.Step(m) // an error means that the message is stale
		if m.GetFrom() == l.election.deadLeader {
			l.forgetDeadLeader()
		}
	}
}

// receiveSnapshot passes a received snapshot to Raft. The snapshot file is already durable. Raft
// installs the snapshot unless the local commit index has already reached the snapshot's index.
func (l *loop) receiveSnapshot(m *pb.Message) {
	l.installing = 0
	_ = l.raft.Step(m)
	l.ready()
	if index := m.GetSnapshot().GetMetadata().GetIndex(); l.installing != index {
		l.releaseSnapshot(index)
	}
}

// The first byte of a frame is its kind. The values never change, because two releases may run in
// one ensemble. Package commands defines kinds 1, 2 and 11, and package membership defines 3 to 6,
// 14, 20 and 21.
const (
	frameUnlogged       = 7 // see messages_to_leader.go
	frameUnloggedAnswer = 8
	frameApplicant      = 9  // see bootstrap.go
	frameFormerMember   = 10 // see bootstrap.go; used only within a node and never sent
	frameVersion        = 12 // see version_negotiation.go
	frameSpace          = 13 // see diskspace.go
	frameList           = 15 // see edited_member_list.go
	frameMemory         = 16 // see memory_limits.go
)

// receiveFrame handles a frame that has passed Node.acceptsFrame. It drops a frame of an unknown
// kind. Such a frame comes from a later release and is not corrupt, because the transport has
// verified its integrity.
func (l *loop) receiveFrame(from int, b []byte) {
	if len(b) == 0 {
		return
	}
	switch b[0] {
	case commands.FrameForward, commands.FrameAccepted, commands.FrameRefused:
		f, err := commands.DecodeFrame(b)
		if err != nil {
			l.log.Warn().Int("member", from).Err(err).Msg("frame dropped")
			return
		}
		switch b[0] {
		case commands.FrameAccepted:
			l.forwards.Accepted(f)
		case commands.FrameRefused:
			l.forwards.Refused(f)
		default:
			l.receiveForward(from, f)
		}
	case frameUnlogged:
		l.receiveUnlogged(from, b)
	case frameUnloggedAnswer:
		l.receiveUnloggedAnswer(b)
	case membership.FrameHello, frameFormerMember:
		l.receiveHello(from, b)
	case membership.FrameUnimported:
		l.receiveUnimported(from, b)
	case frameSpace:
		l.receiveSpace(from, b)
	case frameApplicant:
		l.receiveApplicant(b)
	case frameList:
		l.receiveList(from, b)
	case frameMemory:
		l.receiveMemory(from, b)
	case frameVersion:
		l.receiveVersion(from, b)
	}
}
