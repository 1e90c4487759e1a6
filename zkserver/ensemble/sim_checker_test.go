package ensemble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"strings"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

var ecma = crc64.MakeTable(crc64.ECMA)

// A checker verifies the ensemble's safety properties:
//
//   - All members apply the same command at each position.
//   - Each client's commands are applied once, in order and without gaps.
//   - A command that any member has applied is never lost.
//   - Each term has at most one leader.
//   - Time never decreases.
type checker struct {
	sim      *sim
	history  []simCommand // the commands applied by any member, in order
	digests  []uint64     // digest of the history after each command
	digested []byte       // reused buffer
	next     map[uint64]int
	leaders  map[uint64]int    // leader's member number by term
	members  map[uint64]string // member lists passed to the machines, by entry index
	clients  uint64

	list      string        // the latest member list passed to a machine
	listed    uint64        // index of the entry that delivered the list field
	requested time.Duration // time of the last membership change that a client requested
}

func (c *checker) begin(s *sim) {
	*c = checker{sim: s, digests: []uint64{0}, next: map[uint64]int{}, leaders: map[uint64]int{}, members: map[uint64]string{}}
}

// committed returns the number of commands that at least one member has applied.
func (c *checker) committed() int { return len(c.history) }

// leads checks that a term has only one leader. If m is leading, it records m as the leader of its
// term.
func (c *checker) leads(m *simMember) {
	l := m.node.loop
	if !l.leading {
		return
	}
	if other, ok := c.leaders[l.term]; ok && other != m.number {
		c.sim.fail("members %d and %d both lead in term %d", other, m.number, l.term)
	}
	c.leaders[l.term] = m.number
}

// apply checks the next command of a member's machine.
func (c *checker) apply(m *simMachine, cmd simCommand) {
	if m.count < len(c.history) {
		if got := c.history[m.count]; got != cmd {
			c.sim.fail("member %d applied %v as number %d, another one %v", m.member.number, cmd, m.count, got)
		}
		return
	}
	if want := c.next[cmd.client]; uint64(want) != cmd.number {
		c.sim.fail("command %d of client %d was applied, want %d", cmd.number, cmd.client, want)
	}
	c.next[cmd.client]++
	c.history = append(c.history, cmd)
	b := binary.BigEndian.AppendUint64(c.digested[:0], c.digests[len(c.digests)-1])
	b = binary.BigEndian.AppendUint64(b, cmd.client)
	b = binary.BigEndian.AppendUint64(b, cmd.number)
	c.digested = b
	c.digests = append(c.digests, crc64.Checksum(b, ecma))
}

// done reports whether all members have applied the same commands and all clients have their
// replies.
func (c *checker) done() bool { return !c.unconverged(nil) }

// missing describes why the ensemble has not converged.
func (c *checker) missing() string {
	var s strings.Builder
	c.unconverged(&s)
	return s.String()
}

// unconverged reports whether the ensemble has yet to converge, and writes the reasons to s. If s
// is nil, it stops at the first reason.
func (c *checker) unconverged(s *strings.Builder) bool {
	lacks := c.sim.membersChanging()
	if lacks && s != nil {
		s.WriteString("the members are being changed; ")
	}
	for _, m := range c.sim.current() {
		if lacks && s == nil {
			return true
		}
		lacks = c.memberUnconverged(m, s) || lacks
	}
	return lacks
}

func (c *checker) memberUnconverged(m *simMember, s *strings.Builder) bool {
	there := m.up && m.bootstrap == nil && (m.solo || !m.node.loop.removed)
	alike := there && m.machine.count == len(c.history) && m.machine.digest == c.digests[len(c.history)]
	lacks := !alike
	switch {
	case s == nil || alike:
	case !there:
		fmt.Fprintf(s, "member %d is not participating; ", m.number)
	default:
		fmt.Fprintf(s, "member %d has applied %d of %d (term %d, leader %d); ", m.number, m.machine.count, len(c.history), m.node.Role().Term, m.node.Role().Leader)
	}
	for _, cl := range m.clients {
		if there && cl.answered != cl.proposed {
			if lacks = true; s != nil {
				fmt.Fprintf(s, "client %d of member %d has %d answers of %d; ", cl.id, m.number, cl.answered, cl.proposed)
			}
		}
	}
	return lacks
}

// A simMachine is the state machine of one simulated process. Its state is a count and a digest of
// the applied commands.
type simMachine struct {
	member     *simMember
	maxVersion uint8
	count      int
	digest     uint64
	index      uint64
	time       int64
	list       simList
	state      bool // the machine has been restored from a snapshot
}

// A simList is a machine's copy of the member list. Its version is the index of the entry that
// delivered the list.
type simList struct {
	version uint64
	text    string
}

func (m *simMachine) listVersion() string {
	if m.list.text == "" {
		return ""
	}
	return fmt.Sprint(m.list.version)
}

func (m *simMachine) Apply(b Batch) {
	s := m.member.sim
	if b.Index <= m.index || b.Time < m.time {
		s.fail("member %d applied entry %d of time %d after %d of %d", m.member.number, b.Index, b.Time, m.index, m.time)
	}
	m.index, m.time = b.Index, b.Time
	s.check.checkMembers(m, b)
	s.check.checkVersions(m, b)
	if text := fmt.Sprint(b.Members); b.Members != nil && (text != m.list.text || b.Change != nil && b.Change.Err == nil) {
		m.list = simList{b.Index, text}
	}
	if s.profile.bug == skippedBatch && len(b.Commands) > 1 && s.chance(1) {
		b.Commands = b.Commands[1:]
	}
	for _, c := range b.Commands {
		cmd := simCommand{binary.BigEndian.Uint64(c.Data), binary.BigEndian.Uint64(c.Data[8:])}
		s.check.apply(m, cmd)
		s.reconfigure(b, c.Data[16:])
		m.count++
		if m.count < len(s.check.digests) {
			m.digest = s.check.digests[m.count]
		}
		if m.member.node != nil && c.Origin == m.member.node.Origin() {
			s.check.answer(m.member, cmd)
		}
	}
}

func (m *simMachine) Capture() io.WriterTo {
	b := binary.BigEndian.AppendUint64(nil, uint64(m.count))
	b = binary.BigEndian.AppendUint64(b, m.digest)
	b = binary.BigEndian.AppendUint64(b, uint64(m.time))
	b = binary.BigEndian.AppendUint64(b, m.list.version)
	return strings.NewReader(string(b) + m.list.text)
}

func (m *simMachine) Restore(r io.Reader) error {
	b, err := io.ReadAll(r)
	if err != nil || len(b) < 32 {
		return errors.Join(err, io.ErrUnexpectedEOF)
	}
	s := m.member.sim
	m.count, m.digest, m.time = int(binary.BigEndian.Uint64(b)), binary.BigEndian.Uint64(b[8:]), int64(binary.BigEndian.Uint64(b[16:]))
	m.list = simList{binary.BigEndian.Uint64(b[24:]), string(b[32:])}
	if m.count > len(s.check.history) || s.check.digests[m.count] != m.digest {
		s.fail("member %d restored a state that no member had", m.member.number)
	}
	if m.state || m.index > 0 {
		s.stats.restores++
	}
	m.state = true
	if len(m.member.clients) > 0 { // replace the clients, because the outcome of their pending commands is unknown
		m.member.clients = nil
		m.member.in(0, func() { s.check.newClient(m.member) })
	}
	return nil
}

// A simClient proposes commands at one member, a few at a time.
type simClient struct {
	id       uint64
	proposed uint64
	answered uint64
}

// A simCommand identifies a command by client and sequence number.
type simCommand struct{ client, number uint64 }

func (c *checker) newClient(m *simMember) {
	c.clients++
	cl := &simClient{id: c.clients}
	m.clients = append(m.clients, cl)
	c.propose(m, cl)
}

// propose makes a client propose commands at random intervals until it is removed.
func (c *checker) propose(m *simMember, cl *simClient) {
	pause := 50 * time.Millisecond
	if c.sim.profile.faults == 0 { // a scripted scenario, which is short
		pause = 20 * time.Millisecond
	}
	if !c.sim.noMoreFaults && c.sim.now() >= c.sim.idleUntil {
		for range 1 + c.sim.rng.IntN(4) {
			if cl.proposed < cl.answered+20 {
				c.proposeOne(m, cl)
			}
		}
	}
	m.in(c.sim.upTo(pause), func() {
		for _, alive := range m.clients {
			if alive == cl {
				c.propose(m, cl)
			}
		}
	})
}

func (c *checker) proposeOne(m *simMember, cl *simClient) {
	more := make([]byte, c.sim.rng.IntN(200))
	if v := m.node.Version(); v > membership.FirstVersion && len(more) > 1 {
		more[1] = v // the format version that the command needs
	}
	c.proposeWith(m, cl, more)
}

// proposeWith makes a client propose a command with an additional payload.
func (c *checker) proposeWith(m *simMember, cl *simClient, more []byte) {
	data := binary.BigEndian.AppendUint64(make([]byte, 0, 16+len(more)), cl.id)
	data = binary.BigEndian.AppendUint64(data, cl.proposed)
	data = append(data, more...)
	if room, _ := m.node.backlog.tryAdd(Proposal{Seq: cl.id<<32 | cl.proposed, Data: data}); room != nil {
		return
	}
	cl.proposed++
}

// answer delivers the reply for a command to its client.
func (c *checker) answer(m *simMember, cmd simCommand) {
	for _, cl := range m.clients {
		if cl.id == cmd.client {
			if cl.answered != cmd.number {
				c.sim.fail("member %d answered command %d of client %d, want %d", m.number, cmd.number, cl.id, cl.answered)
			}
			cl.answered++
		}
	}
}

// last proposes one final command on every member that is up.
func (c *checker) last() {
	for _, m := range c.sim.members {
		if m.up {
			for _, cl := range m.clients {
				c.proposeOne(m, cl)
			}
			m.poll()
		}
	}
}
