package tcp

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/mwqueue/mw/internal/sys/async"
)

var errDropped = errors.New("tcp: the queue was full, and frames were dropped")

// maxDirectBytes is the size of the largest item that the caller writes itself. The stream's
// goroutine encodes and writes larger items, in parallel with the Raft loop.
const maxDirectBytes = 32 << 10

// A queue is the send queue of one stream. The put method drops messages while the queue is full.
// After a frame has been dropped, the sender flushes the queue and closes the connection, which
// makes the ensemble retransmit.
type queue struct {
	wake chan struct{} // signaled when an item is added

	// writing is held while records are written to the connection. It protects the next four
	// fields, and is locked before mu.
	writing sync.Mutex
	socket  tryWriter    // nil without a connection, and with TLS, whose writes may block
	unsent  bytes.Buffer // the rest of a direct write
	taken   []outgoing   // reused buffer
	payload []byte       // reused buffer

	mu      sync.Mutex // protects the fields below
	items   []outgoing
	bytes   int
	dropped bool // a frame was dropped
}

// A tryWriter writes as much as possible without blocking, and returns the number of bytes written.
type tryWriter interface{ TryWrite(b []byte) int }

// An outgoing value is a queued Raft message or frame.
type outgoing struct {
	message *pb.Message
	frame   []byte
	size    int // approximate size in bytes
}

func newQueue() *queue { return &queue{wake: make(chan struct{}, 1)} }

// put sends or queues an item. It does not block.
func (q *queue) put(o outgoing) {
	if q.writeDirectly(o) {
		return
	}
	q.mu.Lock()
	room := q.bytes == 0 || q.bytes+o.size <= queueBytes
	if room {
		q.items = append(q.items, o)
		q.bytes += o.size
	} else if o.message == nil {
		q.dropped = true
	}
	q.mu.Unlock()
	if room {
		q.signal()
	}
}

func (q *queue) signal() {
	async.Wake(q.wake)
}

// take removes and returns all items. The spent parameter is a slice from an earlier call, which
// the queue reuses as its buffer. The dropped result is true if a frame was dropped since the last
// call.
func (q *queue) take(spent []outgoing) (taken []outgoing, dropped bool) {
	clear(spent)
	q.mu.Lock()
	defer q.mu.Unlock()
	taken, dropped = q.items, q.dropped
	q.items, q.bytes, q.dropped = spent[:0], 0, false
	return taken, dropped
}

// isEmpty reports whether no item is queued.
func (q *queue) isEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) == 0
}

// attach sets the connection for direct writes, which may be nil. It drops the rest of a record that
// was begun on the previous connection.
func (q *queue) attach(socket tryWriter) {
	q.writing.Lock()
	defer q.writing.Unlock()
	q.socket = socket
	q.unsent.Reset()
}

// writeDirectly writes a small item to an idle connection, which saves the wake-up of the stream's
// goroutine. It never blocks, and returns false if the item must be queued.
func (q *queue) writeDirectly(o outgoing) bool {
	if o.size > maxDirectBytes || !q.writing.TryLock() {
		return false
	}
	defer q.writing.Unlock()
	if q.socket == nil || q.unsent.Len() > 0 || !q.isEmpty() {
		return false
	}
	if q.encode(&q.unsent, o) != nil {
		return false // nothing was written, and flush reports the error
	}
	if q.unsent.Next(q.socket.TryWrite(q.unsent.Bytes())); q.unsent.Len() > 0 {
		q.signal()
	}
	return true
}

// flush writes the rest of a direct write, all queued items and, if requested, a keepalive.
func (q *queue) flush(w *bufio.Writer, withKeepalive bool) error {
	q.writing.Lock()
	defer q.writing.Unlock()
	if _, err := q.unsent.WriteTo(w); err != nil {
		return err
	}
	var dropped bool
	if q.taken, dropped = q.take(q.taken); withKeepalive {
		q.taken = append(q.taken, outgoing{}) // an empty record
	}
	for _, o := range q.taken {
		if err := q.encode(w, o); err != nil {
			return err
		}
	}
	if err := w.Flush(); err != nil || !dropped {
		return err
	}
	return errDropped
}

// encode writes an item as a record. The caller must hold q.writing.
func (q *queue) encode(w io.Writer, o outgoing) (err error) {
	if o.message == nil {
		return writeRecord(w, o.frame)
	}
	if q.payload, err = (proto.MarshalOptions{}).MarshalAppend(q.payload[:0], o.message); err != nil {
		return err
	}
	return writeRecord(w, q.payload)
}
