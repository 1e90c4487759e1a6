package ensemble

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"testing/iotest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// A simPacket carries a Raft message, a frame, or a notice that the sender has exited. An empty
// packet only opens a connection.
type simPacket struct {
	from, to    *simMember
	incarnation int // the sender's incarnation, which counts its process starts
	who         Credentials
	message     *pb.Message
	frame       []byte
	gone        bool
}

// A simTransport is the sending half of the simulated network. The receiving half is [sim.arrive].
type simTransport struct{ m *simMember }

func (t simTransport) Run(context.Context, Receiver) error { return nil }

func (t simTransport) SetMembers(others []Member) {
	t.m.reach = new(uint64)
	for _, o := range others {
		*t.m.reach |= 1 << o.Number
	}
}

// SendRaft sends a shallow copy, because Raft modifies received messages. Raft does not modify
// entries, so all members share them.
func (t simTransport) SendRaft(to int, m *pb.Message) {
	t.m.send(to, simPacket{who: t.m.node.Credentials(), message: &pb.Message{
		Type: m.Type, To: m.To, From: m.From, Term: m.Term, LogTerm: m.LogTerm, Index: m.Index,
		Entries: slices.Clone(m.Entries), Commit: m.Commit, Vote: m.Vote, Snapshot: m.Snapshot,
		Reject: m.Reject, RejectHint: m.RejectHint, Context: m.Context,
	}})
}

func (t simTransport) SendFrame(to int, frame []byte) {
	t.m.send(to, simPacket{who: t.m.node.Credentials(), frame: frame})
}

func (t simTransport) SendSnapshot(context.Context, int, func(Part) (io.ReadCloser, error)) error {
	return errors.ErrUnsupported
}

// send schedules a packet's arrival. Packets may be dropped, delayed or reordered.
func (m *simMember) send(to int, p simPacket) {
	s := m.sim
	s.stats.messages++
	if m.reach != nil && *m.reach>>to&1 == 0 {
		return
	}
	if s.cut.has(m.number, to) || !s.noMoreFaults && s.chance(s.profile.drop) {
		return
	}
	delay := 50*time.Microsecond + s.upTo(s.profile.delay)
	if !s.noMoreFaults && s.chance(20) {
		delay += s.upTo(10 * s.profile.delay)
	}
	if !s.noMoreFaults && s.chance(s.profile.late) {
		delay += s.upTo(3 * time.Second) // long enough for an election or two
	}
	p.from, p.to, p.incarnation = m, s.members[to-1], m.incarnation
	s.plan(delay, simEvent{packet: &p})
}

// arrive delivers a packet to its receiver.
func (s *sim) arrive(p *simPacket) {
	m := p.to
	if !m.up || s.cut.has(p.from.number, m.number) {
		return
	}
	if s.admits(m, p.from, p.incarnation) {
		switch {
		case p.message != nil:
			m.node.ReceiveRaft(p.who, p.message)
		case p.frame != nil:
			m.node.ReceiveFrame(p.who, m.frame(p.who.Number, p.frame))
		case p.gone:
			m.node.ReceiveGone(p.from.number)
		}
	}
	m.poll()
}

// admits simulates the handshake. Each packet uses its own connection.
func (s *sim) admits(m, sender *simMember, life int) bool {
	if sender.node == nil || m.node == nil || sender.incarnation != life {
		return true // assume that the connection was established before the process stopped
	}
	who, old := sender.node.Credentials(), m.unconfirmed[sender.number]
	if old == nil && m.node.isMember(who) {
		return true // Admit would accept the member
	}
	leave, err := m.node.Admit(who)
	if old != nil {
		old()
	}
	if m.unconfirmed[sender.number] = leave; m.node.isMember(who) {
		m.unconfirmed[sender.number] = nil
	}
	if errors.Is(err, ErrRemoved) && sender.up {
		sender.node.ReceiveRemoved(m.number, err.Error())
		sender.poll()
	}
	return err == nil
}

// transfer starts or resumes a snapshot transfer.
func (m *simMember) transfer(message *pb.Message) {
	s := m.sim
	s.stats.transfers++
	to, ok := m.node.peers.numberOf(message.GetTo())
	if !ok {
		m.node.transfers.Ended(message, errors.New("no such member"))
		return
	}
	have := Part{}
	if other := s.members[to-1]; other.up && !s.cut.has(m.number, to) {
		have = other.node.Part(m.node.Credentials())
	}
	if have.Bytes > 0 {
		s.stats.resumed++
	}
	r, err := m.node.transfers.Open(message, have)
	if err != nil {
		m.node.transfers.Ended(message, err)
		return
	}
	b, err := io.ReadAll(r)
	r.Close()
	if err != nil {
		s.fail("member %d: read a snapshot: %v", m.number, err)
	}
	m.in(s.upTo(200*time.Millisecond), func() {
		m.node.transfers.Ended(message, m.deliver(s.members[to-1], b))
	})
}

// deliver passes a snapshot stream to another member, and sometimes cuts it short.
func (m *simMember) deliver(to *simMember, b []byte) error {
	s := m.sim
	var whole io.Reader = bytes.NewReader(b)
	broken := !s.noMoreFaults && s.chance(200)
	if broken {
		whole = io.MultiReader(bytes.NewReader(b[:s.rng.IntN(len(b))]), iotest.ErrReader(io.ErrUnexpectedEOF))
	}
	if !to.up || s.cut.has(m.number, to.number) {
		return errors.New("not reached")
	}
	err := to.node.ReceiveSnapshot(m.node.Credentials(), whole)
	switch {
	case errors.Is(err, waltest.ErrPowerCut):
		to.died(err)
	case err == nil || broken || errors.Is(to.node.Judge(m.node.Credentials()), ErrRemoved):
	case !errors.Is(err, errNotFormed) && !errors.Is(err, snapshot.ErrBusy) && !errors.Is(err, snapshot.ErrNoPart) && !errors.Is(err, errWrongRecipient) && !errors.Is(err, wal.ErrDiskFull):
		s.fail("member %d: %v", to.number, err)
	}
	if to.up {
		to.poll()
	}
	return err
}

// simCuts marks the partitioned links, indexed by sender and receiver number.
type simCuts [16][16]bool

func (c *simCuts) has(from, to int) bool { return c[from][to] }

func (c *simCuts) both(a, b int) { c[a][b], c[b][a] = true, true }

func (c *simCuts) heal() { *c = simCuts{} }

// partition cuts the links for which the across callback returns true. The ways parameter is 0 to
// cut the forward direction, 1 for the reverse direction and 2 for both.
func (s *sim) partition(across func(a, b int) bool, ways int) {
	s.stats.partitions++
	for _, a := range s.members {
		for _, b := range s.members {
			if a == b || !across(a.number, b.number) {
				continue
			}
			if ways != 1 {
				s.cut[a.number][b.number] = true
			}
			if ways != 0 {
				s.cut[b.number][a.number] = true
			}
		}
	}
	s.after(s.upTo(3*time.Second), s.cut.heal)
}
