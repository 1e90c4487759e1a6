package ensemble

import (
	"bytes"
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
	inFlight []chan struct{} // callers that share the in-flight request
	request  uint64          // sequence number of the in-flight request
	age      int             // ticks since the request was sent
	waiting  []readers       // callers that are waiting for their read index to be applied, oldest first
	applied  uint64          // index of the last applied entry
}

// A readers value is a group of ReadIndex callers that may read once the entry at its index is
// applied.
type readers struct {
	index uint64
	done  []chan struct{}
}

// readIndexTicks is the timeout after which a ReadIndex request is considered lost. The request is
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

// sendRequest sends the next ReadIndex request, if callers are waiting and no request is in flight.
func (r *readIndexQueue) sendRequest(rn *raft.RawNode) {
	if len(r.inFlight) > 0 {
		return
	}
	if r.inFlight = r.take(); len(r.inFlight) > 0 {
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

// encode returns the context bytes that identify the in-flight request. Raft echoes them in its
// response.
func (r *readIndexQueue) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, r.id)
	return binary.BigEndian.AppendUint64(b, r.request)
}

// tick retries a request that has timed out. Raft drops requests while there is no leader, and the
// network may lose them. tick is called once for every 10 ms that have elapsed.
func (r *readIndexQueue) tick() {
	if r.age++; len(r.inFlight) > 0 && r.age >= readIndexTicks {
		r.retry()
	}
}

// retry moves the callers of the in-flight request to the next request.
func (r *readIndexQueue) retry() {
	if len(r.inFlight) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.arrived = append(r.inFlight, r.arrived...)
	r.inFlight = nil
}

// handleReadState handles Raft's response to a ReadIndex request.
func (r *readIndexQueue) handleReadState(s raft.ReadState) {
	if !bytes.Equal(s.RequestCtx, r.encode()) || len(r.inFlight) == 0 {
		return
	}
	r.waiting = append(r.waiting, readers{index: s.Index, done: r.inFlight})
	r.inFlight = nil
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
