package ensemble

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// MemoryLimits summarizes the Config.MemoryLimit of the members.
type MemoryLimits struct {
	Smallest int64 // of the known limits
	Members  int   // the listed members
	Unknown  int   // the members whose limits this node has not received since its start
}

// A memoryTable holds the members' memory limits. A follower sends its limit to the leader, which answers with all
// limits. The limit of a member that is down stays in the table.
//
//	u8 frameMemory | (u8 member number | u64 limit)...
type memoryTable struct {
	number int   // of this member
	own    int64 // 0 disables the exchange

	toldTerm uint64 // the term whose leader has last been sent the limit; owned by the Raft loop

	mu      sync.Mutex // protects the fields below
	others  map[int]int64
	summary MemoryLimits
	of      *membership.State // the roster of the summary; nil if the summary is outdated
}

const (
	memoryTicks = 500 // interval between reports, which repair lost frames
	memoryEntry = 1 + 8
)

// MemoryLimits returns the limits of the members. It is cheap enough to be called for every batch.
func (n *Node) MemoryLimits() MemoryLimits { return n.memory.summarize(n.roster.get()) }

func (t *memoryTable) summarize(m *membership.State) MemoryLimits {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of == m && m != nil {
		return t.summary
	}
	t.of, t.summary = m, MemoryLimits{Smallest: t.own, Members: 1}
	if m == nil {
		return t.summary
	}
	for _, member := range m.Members() {
		if member.Number == t.number {
			continue
		}
		t.summary.Members++
		if limit, isKnown := t.others[member.Number]; isKnown {
			t.summary.Smallest = min(t.summary.Smallest, limit)
		} else {
			t.summary.Unknown++
		}
	}
	return t.summary
}

// frame encodes this member's limit, and optionally the limits of the others.
func (t *memoryTable) frame(withOthers bool) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := binary.BigEndian.AppendUint64([]byte{frameMemory, byte(t.number)}, uint64(t.own))
	if withOthers {
		for _, number := range slices.Sorted(maps.Keys(t.others)) {
			b = binary.BigEndian.AppendUint64(append(b, byte(number)), uint64(t.others[number]))
		}
	}
	return b
}

// merge stores the limits of a frame, and reports whether any has changed.
func (t *memoryTable) merge(frame []byte) (isChanged bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.others == nil {
		t.others = make(map[int]int64)
	}
	for b := frame[1:]; len(b) >= memoryEntry; b = b[memoryEntry:] {
		number, limit := int(b[0]), int64(binary.BigEndian.Uint64(b[1:]))
		if number != t.number && limit > 0 && t.others[number] != limit {
			t.others[number], t.of, isChanged = limit, nil, true
		}
	}
	return isChanged
}

// sendMemory reports this member's limit to a new leader, and every memoryTicks. It is called every tick.
func (l *loop) sendMemory() {
	t := l.memory
	if t.own == 0 || l.leading || t.toldTerm == l.term && l.clock%memoryTicks != 0 {
		return
	}
	if to, ok := l.peers.numberOf(l.leader); ok {
		t.toldTerm = l.term
		l.peers.sendFrame(to, t.frame(false))
	}
}

func (l *loop) receiveMemory(from int, b []byte) {
	isChanged := l.memory.merge(b)
	if !l.leading {
		return
	}
	all := l.memory.frame(true)
	for _, m := range l.roster.get().Members() {
		if isChanged || m.Number == from {
			l.peers.sendFrame(m.Number, all)
		}
	}
}
