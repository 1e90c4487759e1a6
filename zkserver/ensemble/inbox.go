package ensemble

import (
	"slices"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
)

// An inbox queues the Raft messages, frames and transport events from other members until the Raft
// loop handles them.
type inbox struct {
	wake chan struct{} // signaled when an item is added

	mu    sync.Mutex // protects the fields below
	items []received
	bytes int
}

// inboxBytes limits the size of an inbox. Excess messages are dropped, which is safe because the
// network may drop them too. If a dropped frame holds forwarded commands, the inbox keeps its
// header, so that the leader can reject the frame explicitly. Such headers may use up to
// headerBytes beyond the limit.
const (
	inboxBytes  = 64 << 20
	headerBytes = 1 << 20
)

// A received is an inbox item: a message from another member, or a transport event about that
// member.
type received struct {
	from        int
	message     *pb.Message
	frame       []byte
	headerOnly  bool   // the frame field holds only the header of a forwarded frame that was dropped
	removed     string // if not empty, the sender reports that this member was removed, and this is the reason
	foreign     bool   // the sender belongs to a different ensemble
	exited      bool   // the member's process has exited
	reconnected bool   // a new frame connection to the member was established

	snapshotTo uint64 // Raft ID of the recipient of a finished snapshot transfer, or 0
	status     raft.SnapshotStatus
}

func newInbox() *inbox { return &inbox{wake: make(chan struct{}, 1)} }

// put queues an item and wakes the receiver.
func (b *inbox) put(r received) {
	b.add(r)
	signal(b.wake)
}

// add queues an item without waking the receiver.
func (b *inbox) add(r received) {
	n := 64 + len(r.frame)
	for _, e := range r.message.GetEntries() {
		n += raftlog.EntryBytes(e)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	room := b.bytes == 0 || b.bytes+n <= inboxBytes || r.mustKeep() || r.message.GetType() == pb.MsgSnap
	if !room && len(r.frame) >= commands.FrameHeader && r.frame[0] == commands.FrameForward {
		r.frame, r.headerOnly = slices.Clone(r.frame[:commands.FrameHeader]), true
		n = 64 + commands.FrameHeader
		room = b.bytes+n <= inboxBytes+headerBytes
	}
	if room {
		b.items = append(b.items, r)
		b.bytes += n
	}
}

// mustKeep reports whether r is a one-time event that would not be retransmitted.
func (r received) mustKeep() bool {
	return r.snapshotTo != 0 || r.reconnected || r.exited || r.foreign || r.removed != ""
}

// take removes and returns all items. The spent parameter is a slice that the caller has finished
// with; it becomes the next buffer.
func (b *inbox) take(spent []received) []received {
	clear(spent)
	b.mu.Lock()
	defer b.mu.Unlock()
	taken := b.items
	b.items, b.bytes = spent[:0], 0
	return taken
}

// A mailbox carries Raft messages between a node's goroutines, in order and without loss, as Raft
// requires. The put method never blocks. The mailbox needs no size limit, because Raft waits for
// responses and thus bounds the number of messages.
type mailbox struct {
	wake chan struct{} // signaled when a message is added

	mu       sync.Mutex // protects the messages field
	messages []*pb.Message
}

func newMailbox() *mailbox { return &mailbox{wake: make(chan struct{}, 1)} }

// put queues a message and wakes the receiver.
func (m *mailbox) put(message *pb.Message) {
	m.add(message)
	signal(m.wake)
}

// add queues a message without waking the receiver.
func (m *mailbox) add(message *pb.Message) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.messages = append(m.messages, message)
}

// take removes and returns all messages. The spent parameter is a slice that the caller has
// finished with; it becomes the next buffer.
func (m *mailbox) take(spent []*pb.Message) []*pb.Message {
	clear(spent)
	m.mu.Lock()
	defer m.mu.Unlock()
	taken := m.messages
	m.messages = spent[:0]
	return taken
}
