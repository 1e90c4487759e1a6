package ensemble

import (
	"context"
	"encoding/binary"
	"sync"

	"go.etcd.io/raft/v3"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// readIndexQueue batches ReadIndex calls. All callers that arrive before a request is sent to Raft
// share its result (Raft thesis §6.4).
type readIndexQueue struct {
	id   uint64        // random ID that identifies this node's requests in responses
	wake chan struct{} // signaled when a caller arrives

	mu      sync.Mutex // protects the arrived field
	arrived []chan struct{}

	// The Raft loop owns the fields below.
	inFlight []readRequest // the unanswered callers, oldest first; only retries add a second group
	request  uint64        // sequence number of the latest request
	age      int           // ticks since the latest request was sent
	waiting  []readers     // callers that are waiting for their read index to be applied, oldest first
	applied  uint64        // index of the last applied entry
}

// A readRequest is a group of callers that arrived before the request with its sequence number was
// sent. The response to that request, or to any later request, is valid for them.
type readRequest struct {
	number uint64
	done   []chan struct{}
}

// A readers value is a group of ReadIndex callers that may read once the entry at its index is
// applied.
type readers struct {
	index uint64
	done  []chan struct{}
}

// readIndexTicks is the timeout after which a ReadIndex request may have been lost. The request is
// retried in the loop's next turn. At rest, that turn may be a heartbeat interval away, so the retry comes
// 100 to 350 ms after the request.
//
// The loop does not set its timer for this timeout. That would cost a wake-up for every answered request,
// because the Go runtime still wakes at the earlier time after a timer is reset to a later time.
const readIndexTicks = 10

func newReadIndexQueue() *readIndexQueue {
	return &readIndexQueue{id: membership.NewID(), wake: make(chan struct{}, 1)}
}

// wait blocks until all entries that were committed before the call are applied.
func (r *readIndexQueue) wait(ctx context.Context, stopped <-chan struct{}) error {
	done := make(chan struct{})
	r.add(done)
	select {
	case <-done:
		return nil
	case <-stopped:
		return ErrStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// add registers a caller. The done channel is closed once all entries that were committed before
// the call are applied.
func (r *readIndexQueue) add(done chan struct{}) {
	r.mu.Lock()
	r.arrived = append(r.arrived, done)
	r.mu.Unlock()
	signal(r.wake)
}

// sendRequest sends a ReadIndex request if callers are waiting, unless the latest request is in
// flight and has not timed out.
func (r *readIndexQueue) sendRequest(rn *raft.RawNode) {
	if len(r.inFlight) > 0 && r.age < readIndexTicks {
		return
	}
	if arrived := r.take(); len(arrived) > 0 {
		r.inFlight = append(r.inFlight, readRequest{number: r.request + 1, done: arrived})
	}
	if len(r.inFlight) > 0 {
		r.request++
		r.age = 0
		rn.ReadIndex(r.encode())
	}
}

// take removes and returns the newly arrived callers.
func (r *readIndexQueue) take() (arrived []chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	arrived, r.arrived = r.arrived, nil
	return arrived
}

// encode returns the context bytes that identify the latest request. Raft echoes them in its
// response.
func (r *readIndexQueue) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, r.id)
	return binary.BigEndian.AppendUint64(b, r.request)
}

// tick is called once for every 10 ms that have elapsed. Requests need a timeout, because Raft drops
// them while there is no leader, and the network may lose them.
func (r *readIndexQueue) tick() { r.age++ }

// retry makes the latest request time out.
func (r *readIndexQueue) retry() { r.age = readIndexTicks }

// handleReadState handles Raft's response to a ReadIndex request. It accepts the response to a request
// that has timed out, because between distant members every response is that late.
func (r *readIndexQueue) handleReadState(s raft.ReadState) {
	if len(s.RequestCtx) != 16 || binary.BigEndian.Uint64(s.RequestCtx) != r.id {
		return
	}
	answered := binary.BigEndian.Uint64(s.RequestCtx[8:])
	for len(r.inFlight) > 0 && r.inFlight[0].number <= answered {
		r.waiting = append(r.waiting, readers{index: s.Index, done: r.inFlight[0].done})
		r.inFlight = r.inFlight[1:]
	}
	r.advance(r.applied)
}

// advance records the applied index and releases the callers that were waiting for it.
func (r *readIndexQueue) advance(applied uint64) {
	r.applied = max(r.applied, applied)
	for len(r.waiting) > 0 && r.waiting[0].index <= r.applied {
		release(r.waiting[0].done)
		r.waiting = r.waiting[1:]
	}
}

// release unblocks ReadIndex callers.
func release(callers []chan struct{}) {
	for _, done := range callers {
		close(done)
	}
}
