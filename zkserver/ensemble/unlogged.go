package ensemble

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"
)

// An UnloggedMessage is a message from this member to the leader that is not worth an entry of
// the log. It may be lost. Integers are big-endian:
//
//	u8 frameUnlogged       | u64 term | u64 time | message    to the leader of the term
//	u8 frameUnloggedAnswer | u64 term | u64 time              from it
//
// time is that of the follower's clock when it called Tell, in ns. It comes back with the
// answer, so that the follower knows when the leader last heard it.
type UnloggedMessage struct {
	answered chan struct{} // closed when it is answered
	term     uint64        // of the leader that answered; set before that
}

const (
	unloggedHeader = 1 + 8 + 8

	// MaxUnlogged is the largest message, in bytes.
	MaxUnlogged = 256 << 10

	maxUnlogged   = 4 << 20 // bytes that may wait to be sent; more is dropped
	maxUnanswered = 4096    // messages; the answers to earlier ones are ignored
)

// Answered gives a channel that is closed when the leader has answered, which it may never do.
func (m *UnloggedMessage) Answered() <-chan struct{} { return m.answered }

// Term gives the term of the leader that has answered, or 0.
func (m *UnloggedMessage) Term() uint64 {
	select {
	case <-m.answered:
		return m.term
	default:
		return 0
	}
}

// NewUnloggedMessage makes a message that the leader of a term has answered, or none if term
// is 0. It is for the tests of packages that use a Node.
func NewUnloggedMessage(term uint64) *UnloggedMessage {
	m := &UnloggedMessage{answered: make(chan struct{}), term: term}
	if term != 0 {
		close(m.answered)
	}
	return m
}

// unlogged holds the messages to the leader.
type unlogged struct {
	start      time.Time     // zero of its clock
	wake       chan struct{} // has a token when there is something to send
	answeredAt atomic.Int64  // time of the newest message that was answered; 0 is never

	mu      sync.Mutex // protects the fields below
	waiting [][]byte   // frames, without the term
	bytes   int
	last    time.Duration // time of the newest message; no two have the same
	open    map[time.Duration]*UnloggedMessage
	order   []time.Duration // of open, oldest first; some may be answered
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

// answer takes the answer of the leader of a term.
func (u *unlogged) answer(term, when uint64) {
	at := time.Duration(when)
	u.mu.Lock()
	defer u.mu.Unlock()
	m := u.open[at]
	if m == nil {
		return // it was answered before, or sent by an earlier process
	}
	delete(u.open, at)
	m.term = term
	close(m.answered)
	u.answeredAt.Store(max(u.answeredAt.Load(), int64(at)))
}

// sendUnlogged sends what waits to the leader. Without a leader, and on the leader, it is
// dropped.
func (l *loop) sendUnlogged() {
	to, ok := l.peers.numberOf(l.leader)
	for _, frame := range l.unlogged.take() {
		if ok && !l.leading {
			binary.BigEndian.PutUint64(frame[1:], l.term)
			l.peers.sendFrame(to, frame)
		}
	}
}

// receiveUnlogged takes a message that was sent to the leader of this term.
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

// Tell sends b to the leader, which passes it to its [Config].Hear. The message may be lost,
// late or repeated, but does not reach the leader of another term. On the leader nothing
// happens. Tell does not block, and copies b, which may have MaxUnlogged bytes.
func (n *Node) Tell(b []byte) *UnloggedMessage {
	if n.alone != nil {
		return NewUnloggedMessage(0)
	}
	return n.unlogged.add(b)
}

// Heard gives the time of the newest Tell that the leader has answered, or the zero time. It
// shows a follower that hears the leader, but is not heard by it.
func (n *Node) Heard() time.Time {
	at := n.unlogged.answeredAt.Load()
	if at == 0 {
		return time.Time{}
	}
	return n.unlogged.start.Add(time.Duration(at))
}
