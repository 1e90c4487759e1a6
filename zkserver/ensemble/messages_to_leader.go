package ensemble

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"
)

// An UnloggedMessage is a best-effort message from this member to the leader that bypasses the log.
// Integers are big-endian:
//
//	u8 frameUnlogged       | u64 term | u64 time | message    to the leader of the term
//	u8 frameUnloggedAnswer | u64 term | u64 time              the leader's acknowledgment
//
// time is the follower's clock at the call of Tell, in nanoseconds. The acknowledgment echoes it,
// so the follower can track when it last reached the leader.
type UnloggedMessage struct {
	answered chan struct{} // closed when the leader acknowledges the message
	term     uint64        // term of the acknowledging leader; set before answered is closed
}

const (
	unloggedHeader = 1 + 8 + 8

	// MaxUnlogged is the maximum size of an unlogged message, in bytes.
	MaxUnlogged = 256 << 10

	maxUnlogged   = 4 << 20 // limit of the send queue in bytes; excess messages are dropped
	maxUnanswered = 4096    // number of messages tracked; acknowledgments of older messages are ignored
)

// Answered returns a channel that is closed when the leader acknowledges the message. That may
// never happen.
func (m *UnloggedMessage) Answered() <-chan struct{} { return m.answered }

// Term returns the term of the leader that acknowledged the message, or 0.
func (m *UnloggedMessage) Term() uint64 {
	select {
	case <-m.answered:
		return m.term
	default:
		return 0
	}
}

// NewUnloggedMessage returns a message that is already acknowledged by the leader of the given
// term. If the term is 0, the message is unacknowledged. It is meant for tests of packages that use
// a Node.
func NewUnloggedMessage(term uint64) *UnloggedMessage {
	m := &UnloggedMessage{answered: make(chan struct{}), term: term}
	if term != 0 {
		close(m.answered)
	}
	return m
}

// An unlogged queues the [UnloggedMessage] frames for the leader and tracks their acknowledgments.
type unlogged struct {
	start      time.Time     // message timestamps are relative to this time
	wake       chan struct{} // signaled when a message is queued
	answeredAt atomic.Int64  // timestamp of the newest acknowledged message, or 0

	mu      sync.Mutex // protects the fields below
	waiting [][]byte   // unsent frames; the term is filled in when they are sent
	bytes   int
	last    time.Duration // timestamp of the newest message; timestamps are unique
	open    map[time.Duration]*UnloggedMessage
	order   []time.Duration // keys of the open map, oldest first; some may already be acknowledged
}

func newUnlogged() *unlogged {
	return &unlogged{start: time.Now(), wake: make(chan struct{}, 1), open: make(map[time.Duration]*UnloggedMessage)}
}

func (u *unlogged) add(b []byte) *UnloggedMessage {
	m := NewUnloggedMessage(0)
	if len(b) > MaxUnlogged {
		return m
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.bytes+unloggedHeader+len(b) > maxUnlogged {
		return m
	}
	u.last = max(u.last+1, time.Since(u.start))
	frame := append(make([]byte, 0, unloggedHeader+len(b)), frameUnlogged, 0, 0, 0, 0, 0, 0, 0, 0)
	frame = binary.BigEndian.AppendUint64(frame, uint64(u.last))
	frame = append(frame, b...)
	u.waiting = append(u.waiting, frame)
	u.bytes += len(frame)
	u.open[u.last] = m
	if u.order = append(u.order, u.last); len(u.order) > maxUnanswered {
		delete(u.open, u.order[0])
		u.order = u.order[1:]
	}
	signal(u.wake)
	return m
}

func (u *unlogged) take() [][]byte {
	u.mu.Lock()
	defer u.mu.Unlock()
	taken := u.waiting
	u.waiting, u.bytes = nil, 0
	return taken
}

// answer records that the leader of the given term has acknowledged a message. The when parameter
// is the message's timestamp.
func (u *unlogged) answer(term, when uint64) {
	at := time.Duration(when)
	u.mu.Lock()
	defer u.mu.Unlock()
	m := u.open[at]
	if m == nil {
		return // a duplicate, or an acknowledgment of a message from before this member restarted
	}
	delete(u.open, at)
	m.term = term
	close(m.answered)
	u.answeredAt.Store(max(u.answeredAt.Load(), int64(at)))
}

// sendUnlogged sends the queued messages to the leader. It drops them if there is no leader or this
// member is the leader.
func (l *loop) sendUnlogged() {
	to, ok := l.peers.numberOf(l.leader)
	for _, frame := range l.unlogged.take() {
		if ok && !l.leading {
			binary.BigEndian.PutUint64(frame[1:], l.term)
			l.peers.sendFrame(to, frame)
		}
	}
}

// receiveUnlogged handles an unlogged message that is addressed to the leader of the current term.
func (l *loop) receiveUnlogged(from int, b []byte) {
	if len(b) < unloggedHeader || !l.leading || binary.BigEndian.Uint64(b[1:]) != l.term {
		return
	}
	if l.onUnlogged != nil && !l.onUnlogged(from, l.term, b[unloggedHeader:]) {
		return
	}
	answer := append([]byte{frameUnloggedAnswer}, b[1:unloggedHeader]...)
	l.peers.sendFrame(from, answer)
}

func (l *loop) receiveUnloggedAnswer(b []byte) {
	if len(b) == unloggedHeader && binary.BigEndian.Uint64(b[1:]) == l.term {
		l.unlogged.answer(l.term, binary.BigEndian.Uint64(b[9:]))
	}
}

// Tell sends b to the leader as a best-effort message, and the leader passes it to [Config].Hear.
// The message may be lost, delayed or duplicated, but never reaches the leader of another term. On
// the leader, Tell has no effect. Tell does not block. It copies b, which may be up to MaxUnlogged
// bytes long.
func (n *Node) Tell(b []byte) *UnloggedMessage {
	if n.standalone != nil {
		return NewUnloggedMessage(0)
	}
	return n.unlogged.add(b)
}

// Heard returns the time of the newest [Node.Tell] call that the leader has acknowledged, or the
// zero time. Callers can use it to detect a one-way partition, in which a follower receives
// messages from the leader but cannot reach it.
func (n *Node) Heard() time.Time {
	at := n.unlogged.answeredAt.Load()
	if at == 0 {
		return time.Time{}
	}
	return n.unlogged.start.Add(time.Duration(at))
}
