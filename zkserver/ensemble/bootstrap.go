package ensemble

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// helloInterval is the time between the hello frames with which a member that has no ensemble yet
// announces itself.
const helloInterval = 100 * time.Millisecond

var errNotFormed = errors.New("ensemble: this member has not found the others yet")

// bootstrap joins or founds an ensemble for a new member, and then starts Raft.
func (n *Node) bootstrap(ctx context.Context) error {
	b := membership.NewBootstrap(n.id, n.cfg.Members, n.cfg.Join, n.cfg.Log)
	b.Predecessor = n.cfg.Predecessor
	n.cfg.Log.Info().Int("member", n.cfg.Number).Int("members", len(n.cfg.Members)).Int("founder", b.Founder).Msg("looking for the other members")
	if b.HasData {
		n.cfg.Log.Info().Int("member", n.cfg.Number).Msg("this member has data that the others may lack: it serves no clients until a majority is up and the others have empty data directories")
	}
	t := time.NewTicker(helloInterval)
	defer t.Stop()
	n.sendHello(b)
	for !b.Joined {
		if b.Err != nil {
			return b.Err
		}
		n.setWaiting(b.Waiting())
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-n.net.wake:
		case <-t.C:
			b.Tick()
			n.sendHello(b) // send hellos only on ticks, because answering each hello with a hello would loop forever
		}
		for _, r := range n.net.take(nil) {
			n.receiveGreeting(b, r)
		}
	}
	n.setWaiting("")
	return n.join(b.ID)
}

// setWaiting publishes [Status].Waiting, and logs each new reason.
func (n *Node) setWaiting(reason string) {
	if before := n.waiting.Swap(reason); reason != "" && reason != before {
		n.cfg.Log.Info().Int("member", n.cfg.Number).Msg(reason)
	}
}

// sendHello sends a hello frame to the configured servers and to any other connected servers (see
// [unconfirmed]). The ensemble may have members that are not in the configured list.
func (n *Node) sendHello(b *membership.Bootstrap) {
	for _, number := range n.peers.unconfirmedNumbers() {
		n.cfg.Transport.SendFrame(number, b.Hello())
	}
	for _, m := range b.Members {
		if m.Number != n.cfg.Number {
			n.cfg.Transport.SendFrame(m.Number, b.Hello())
		}
	}
}

// join stores the identity that bootstrap produced and starts the node as a member of that
// ensemble.
func (n *Node) join(id membership.Identity) error {
	if err := n.wal.SetIdentity(id.Encode()); err != nil {
		return err
	}
	n.id = id
	if err := n.openEnsemble(); err != nil {
		return err
	}
	close(n.joined)
	n.peers.set(n.roster.get()) // makes the transport reconnect with the new credentials
	return nil
}

// inEnsemble reports whether the node belongs to an ensemble, or is a standalone server.
func (n *Node) inEnsemble() bool {
	select {
	case <-n.joined:
		return true
	default:
		return false
	}
}

func (n *Node) receiveGreeting(b *membership.Bootstrap, r received) {
	if r.foreign {
		b.MeetOther(r.from)
		return
	}
	b.Receive(r.from, r.frame)
}

// isForeign reports whether c identifies a configured server that belongs to a different ensemble.
// If this node is a former standalone server that is still bootstrapping, every ensemble counts as
// different.
func (n *Node) isForeign(c Credentials) bool {
	if c.Cluster == 0 || c.Number == n.cfg.Number || !n.cfg.has(c.Number) {
		return false
	}
	return n.inEnsemble() && c.Cluster != n.id.Cluster || !n.inEnsemble() && n.wasStandalone
}

// handleForeign handles a configured server that belongs to a different ensemble. This member stops
// if it is the only voter of its own ensemble, because both ensembles may be serving the same
// clients.
func (l *loop) handleForeign(from int) {
	if l.onlyVoter && l.failed == nil {
		l.failed = membership.SecondEnsemble(l.peers.number, from)
	}
}

// applicantBytes is the length of the frame in which a follower reports a join candidate to the
// leader. Integers are big-endian. The Raft ID is 0 if the candidate has never been a member:
//
//	u8 frameApplicant | u64 directory | u64 raft ID | u8 number
//
// A former member sends no hello. Receiver.Admit rejects its connection and passes the Raft loop a
// frameFormerMember, which has the same layout without the number.
const applicantBytes = membership.GreetingBytes + 1

// receiveHello answers the hello frame of a server that wants to join. If no data directory has
// claimed the sender's member number, the leader proposes to bind the number to the sender's
// directory. Otherwise, if the sender is unknown, the leader records it as a join candidate.
func (l *loop) receiveHello(from int, b []byte) {
	if len(b) != membership.GreetingBytes || from > membership.MaxNumber {
		return
	}
	directory, raftID := binary.BigEndian.Uint64(b[1:]), uint64(0)
	m := l.roster.get()
	if b[0] == frameFormerMember {
		raftID = binary.BigEndian.Uint64(b[9:])
	} else {
		l.peers.sendFrame(from, l.helloReply(m, from, directory))
	}
	switch s, ok := m.Member(from); {
	case m.Knows(from, directory):
	case ok && s.Directory == 0:
		l.claimNumber(from, directory)
	case l.leading:
		l.recordApplicant(from, directory, raftID)
	default:
		if to, ok := l.peers.numberOf(l.leader); ok {
			l.peers.sendFrame(to, append(membership.AppendGreeting(frameApplicant, directory, raftID), byte(from)))
		}
	}
}

// receiveUnimported answers a server that has only Apache ZooKeeper's data: see [Predecessor].
func (l *loop) receiveUnimported(from int, b []byte) {
	if refusal := l.id.Refusal(b); refusal != nil {
		l.peers.sendFrame(from, refusal)
		return
	}
	l.receiveHello(from, b)
}

// receiveApplicant handles a join candidate that a follower has reported.
func (l *loop) receiveApplicant(b []byte) {
	if len(b) != applicantBytes || !l.leading {
		return
	}
	number, directory := int(b[membership.GreetingBytes]), binary.BigEndian.Uint64(b[1:])
	if !l.roster.get().Knows(number, directory) {
		l.recordApplicant(number, directory, binary.BigEndian.Uint64(b[9:]))
	}
}

func (l *loop) recordApplicant(number int, directory, raftID uint64) {
	if l.applicants.Add(number, membership.Applicant{Directory: directory, RaftID: raftID, At: l.clock}) {
		l.log.Info().Int("member", number).Msg("a server that is not a member asks to join")
	}
}

// helloReply returns the reply to a hello frame. The reply contains the ensemble ID only if the
// sender is a member, because the ID serves as proof of membership.
func (l *loop) helloReply(m *membership.State, from int, directory uint64) []byte {
	switch s, _ := m.Find(from, directory); {
	case s.RaftID != 0:
		return l.id.Welcome(s, m.Index)
	case l.leading && l.active(from):
		return membership.AppendGreeting(membership.FrameTaken, directory, 0)
	}
	return membership.AppendGreeting(membership.FrameWait, directory, 0)
}

// active reports whether the member with the given number is this member or was recently active.
func (l *loop) active(number int) bool {
	s, ok := l.roster.get().Member(number)
	return ok && s.RaftID != 0 && (s.RaftID == l.peers.self || l.recentlyActive(s.RaftID))
}
