package ensemble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"strings"
	"time"
)

var ecma = crc64.MakeTable(crc64.ECMA)

// A checker compares what the members do. They must never apply different commands at the
// same place, a command twice, or the commands of a client out of order or with a gap;
// lose what any of them has applied; have two leaders in a term; or let time fall.
type checker struct {
	sim      *sim
	history  []simCommand // what was applied anywhere, in order
	digests  []uint64     // after each
	digested []byte       // memory to use again
	next     map[uint64]int
	leaders  map[uint64]int    // by term
	members  map[uint64]string // by the entry they were told at
	clients  uint64

	list      string        // of the members that were told last
	listed    uint64        // at this entry
	requested time.Duration // when the members last changed because a client had asked for it
}

func (c *checker) begin(s *sim) {
	*c = checker{sim: s, digests: []uint64{0}, next: map[uint64]int{}, leaders: map[uint64]int{}, members: map[uint64]string{}}
}

// committed gives how many commands are applied by at least one member.
func (c *checker) committed() int { return len(c.history) }

// leads notes the leader of a term.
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

// done reports whether all members have applied the same and all clients have their
// answers.
func (c *checker) done() bool { return !c.lacks(nil) }

// missing says what is not done yet.
func (c *checker) missing() string {
	var s strings.Builder
	c.lacks(&s)
	return s.String()
}

// lacks reports whether anything is not done yet, and writes what it is. Without s it
// stops at the first thing.
func (c *checker) lacks(s *strings.Builder) bool {
	lacks := c.sim.underWay()
	if lacks && s != nil {
		s.WriteString("the members are being changed; ")
	}
	for _, m := range c.sim.current() {
		if lacks && s == nil {
			return true
		}
		lacks = c.memberLacks(m, s) || lacks
	}
	return lacks
}

func (c *checker) memberLacks(m *simMember, s *strings.Builder) bool {
	there := m.up && m.bootstrap == nil && (m.solo || !m.node.loop.removed)
	alike := there && m.machine.count == len(c.history) && m.machine.digest == c.digests[len(c.history)]
	lacks := !alike
	switch {
	case s == nil || alike:
	case !there:
		fmt.Fprintf(s, "member %d is not there; ", m.number)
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

// A simMachine is the state machine of one process: a count of commands, and a digest of
// them.
type simMachine struct {
	member *simMember
	speaks uint8
	count  int
	digest uint64
	index  uint64
	time   int64
	list   simList
	state  bool // was restored
}

// A simList is the list of the members as a machine has it. The version is the entry that the
// machine was told it at.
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
	s.check.understood(m, b)
	if text := fmt.Sprint(b.Members); b.Members != nil && (text != m.list.text || b.Change != nil && b.Change.Err == nil) {
		m.list = simList{b.Index, text}
	}
	if s.profile.plant == skippedBatch && len(b.Commands) > 1 && s.chance(1) {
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
		s.figures.restores++
	}
	m.state = true
	if len(m.member.clients) > 0 { // their outcome is not known
		m.member.clients = nil
		m.member.in(0, func() { s.check.newClient(m.member) })
	}
	return nil
}
