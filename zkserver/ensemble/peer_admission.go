package ensemble

import (
	"encoding/binary"
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// ErrRemoved means that a server was removed from the ensemble.
var ErrRemoved = errors.New("removed from the ensemble")

// Credentials implements Receiver.
func (n *Node) Credentials() Credentials {
	c := Credentials{Number: n.cfg.Number, Directory: n.directory, Address: n.cfg.address()}
	if n.inEnsemble() {
		c.Cluster, c.Member, c.Joined = n.id.Cluster, n.id.RaftID, n.id.Joined
		if m := n.roster.get(); m.Accepts(c.Number, c.Directory) {
			c.Joined = max(c.Joined, m.Index)
		}
		if n.roster.neverMember.Load() {
			c.Joined = 0
		}
	}
	return c
}

// Judge implements Receiver. Besides members, it accepts two kinds of servers. The first is a
// server without an ensemble, which may only send hellos. The second is a server that may have
// joined in an entry that this member has not applied yet. This member may need that server's Raft
// messages to receive the entry.
func (n *Node) Judge(c Credentials) error {
	impossible := c.Number == n.cfg.Number || c.Number < 0 || c.Number > membership.MaxNumber
	if impossible || !n.inEnsemble() && c.Cluster == 0 && !n.cfg.has(c.Number) {
		return fmt.Errorf("member %d is not one of the other members of member %d: all members need the same list", c.Number, n.cfg.Number)
	}
	if !n.inEnsemble() || c.Cluster == 0 {
		return nil
	}
	if c.Cluster != n.id.Cluster {
		return fmt.Errorf("member %d belongs to another ensemble (%016x) than member %d: check the addresses and data directories of both", c.Number, c.Cluster, n.cfg.Number)
	}
	m := n.roster.get()
	switch _, ok := m.Member(c.Number); {
	case m.Accepts(c.Number, c.Directory), n.mayBeNewer(m, c):
		return nil
	case ok: // do not reveal the current member's directory ID, which serves as its credential
		return fmt.Errorf("member %d with data directory %016x was replaced and %w: the member has another directory", c.Number, c.Directory, ErrRemoved)
	default:
		return fmt.Errorf("member %d was %w", c.Number, ErrRemoved)
	}
}

// Admit implements Receiver.
func (n *Node) Admit(c Credentials) (leave func(), err error) {
	if n.isForeign(c) {
		n.net.put(received{from: c.Number, foreign: true})
	}
	if err := n.Judge(c); err != nil {
		if errors.Is(err, ErrRemoved) { // report the server as a join candidate, because an operator may add it again
			raftID := c.Member
			if c.Joined == 0 {
				raftID = 0 // the server was only ever a learner, so treat it as new
			}
			n.net.put(received{from: c.Number, frame: membership.AppendGreeting(frameFormerMember, c.Directory, raftID)})
		}
		return nil, err
	}
	if n.isMember(c) {
		n.peers.observeAddress(c.Number, c.Address)
		return func() {}, nil
	}
	m := Member{Number: c.Number, Address: c.Address}
	if m.Address != "" && n.cfg.GuestAt != nil && !n.cfg.GuestAt(m.Address) {
		n.cfg.Log.Warn().Int("member", m.Number).Str("addr", m.Address).Msg("cannot reply to new server: its address is not on this machine, and TLS is off")
		m.Address = ""
	}
	joined := c.Joined
	if c.Cluster == 0 {
		joined = 0 // a server without an ensemble cannot have joined
	}
	leave, ok := n.peers.addUnconfirmed(m, joined)
	if !ok {
		return nil, fmt.Errorf("member %d is unknown, and too many unknown servers are connected", c.Number)
	}
	return leave, nil
}

// isMember reports whether the credentials belong to a member in the local roster.
func (n *Node) isMember(c Credentials) bool {
	if !n.inEnsemble() || c.Cluster != n.id.Cluster || c.Member == 0 {
		return false
	}
	s, ok := n.roster.get().Find(c.Number, c.Directory)
	return ok && s.RaftID == c.Member
}

// mayBeNewer reports whether the credentials may belong to a member that joined in an entry that
// this node has not applied yet.
func (n *Node) mayBeNewer(m *membership.State, c Credentials) bool {
	return c.Joined > m.Index || n.id.Joined > m.Index
}

// acceptsRaft reports whether to accept Raft messages from c. The sender must be a member, or may
// have joined in an entry that this node has not applied yet. In the second case, its Raft ID may
// differ from the roster's: a new node's roster has only the founders' original IDs, and a founder
// gets a new ID if it is removed and added again.
func (n *Node) acceptsRaft(c Credentials) bool {
	if !n.inEnsemble() || c.Cluster != n.id.Cluster || c.Cluster == 0 || c.Member == 0 {
		return false
	}
	m := n.roster.get()
	if s, ok := m.Find(c.Number, c.Directory); ok && s.RaftID != 0 {
		return s.RaftID == c.Member || n.mayBeNewer(m, c)
	}
	return n.Judge(c) == nil
}

// acceptsFrame reports whether c may send a frame of this kind.
func (n *Node) acceptsFrame(c Credentials, frame []byte) bool {
	if len(frame) == 0 {
		return false
	}
	switch frame[0] {
	case membership.FrameHello, membership.FrameWelcome, membership.FrameWait, membership.FrameTaken, membership.FrameHasData,
		membership.FrameUnimported, membership.FrameLacks:
		return true
	// The leader that sends these may not be in this member's roster yet.
	case commands.FrameAccepted, commands.FrameRefused, frameUnloggedAnswer:
		return n.acceptsRaft(c)
	case commands.FrameForward, frameUnlogged, frameApplicant, frameVersion, frameSpace, frameList, frameMemory:
		return n.isMember(c)
	}
	return false
}

// ReceiveRemoved implements Receiver.
func (n *Node) ReceiveRemoved(from int, reason string) {
	if n.inEnsemble() {
		n.net.put(received{from: from, removed: reason})
	}
}

// ReceiveRaft implements Receiver.
func (n *Node) ReceiveRaft(from Credentials, m *pb.Message) {
	if n.acceptsRaft(from) && m.GetFrom() == from.Member && fromPeer(m.GetType()) && m.GetTo() == n.peers.self {
		n.peers.learn(m.GetFrom(), from.Number)
		n.dispatch(received{from: from.Number, message: m})
	}
}

// ReceiveFrame implements Receiver.
func (n *Node) ReceiveFrame(from Credentials, frame []byte) {
	if n.isEarlyHello(frame) {
		if n.wasStandalone {
			n.net.put(received{from: from.Number, frame: frame})
		}
		n.cfg.Transport.SendFrame(from.Number, membership.AppendGreeting(membership.FrameWait, binary.BigEndian.Uint64(frame[1:]), 0))
	} else if n.acceptsFrame(from, frame) {
		n.dispatch(received{from: from.Number, frame: frame})
	}
}

// dispatch passes an item to the Raft loop, or to the bootstrap if there is no loop yet.
func (n *Node) dispatch(r received) {
	if !n.hasRaft() {
		n.net.put(r)
		return
	}
	n.net.add(r)
	n.loop.runOrWake()
}

// ReceiveGone implements Receiver.
func (n *Node) ReceiveGone(from int) {
	if n.inEnsemble() {
		n.net.put(received{from: from, exited: true})
	}
}

// ReceiveReached implements Receiver.
func (n *Node) ReceiveReached(from int) {
	if n.inEnsemble() {
		n.net.put(received{from: from, reconnected: true})
	}
}
