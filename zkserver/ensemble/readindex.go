package ensemble

import (
	"bytes"
	"context"
	"encoding/binary"
	"sync"

	"go.etcd.io/raft/v3"

	"github.com/mwqueue/mw/zkserver/ensemble/membership"
)

// reads lets the callers of ReadIndex share requests to raft: all that arrive before a request
// is made get its answer (raft thesis §6.4).
type reads struct {
	id   uint64        // random: the answer shows whose request it was
	wake chan struct{} // has a token when a caller has arrived

	mu      sync.Mutex // protects arrived
	arrived []chan struct{}

	// Owned by the raft loop.
	asked   []chan struct{} // share the present request
	request uint64          // its number
	age     int             // ticks since it was made
	waiting []readers       // have an answer, oldest first
	applied uint64          // last entry applied
}

// readers may read once entry index is applied.
type readers struct {
	index uint64
	done  []chan struct{}
}

// readIndexTicks is how long an answer may take before the request counts as lost.
const readIndexTicks = 10

func newReads() *reads { return &reads{id: membership.NewID(), wake: make(chan struct{}, 1)} }

// wait blocks until what was committed before the call is applied.
func (r *reads) wait(ctx context.Context, stopped <-chan struct{}) error {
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

// add adds a caller. done is closed when what was committed before the call is applied.
func (r *reads) add(done chan struct{}) {
	r.mu.Lock()
	r.arrived = append(r.arrived, done)
	r.mu.Unlock()
	signal(r.wake)
}

// ask makes the next request, if there are callers and none is under way.
func (r *reads) ask(rn *raft.RawNode) {
	if len(r.asked) > 0 {
		return
	}
	if r.asked = r.take(); len(r.asked) > 0 {
		r.request++
		r.age = 0
		rn.ReadIndex(r.encode())
	}
}

// take removes the callers that have arrived.
func (r *reads) take() (arrived []chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	arrived, r.arrived = r.arrived, nil
	return arrived
}

// encode gives the context of the request, which comes back with the answer.
func (r *reads) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, r.id)
	return binary.BigEndian.AppendUint64(b, r.request)
}

// tick is called every 10 ms. Raft drops requests without a leader, and the network may lose
// them.
func (r *reads) tick() {
	if r.age++; len(r.asked) > 0 && r.age >= readIndexTicks {
		r.again()
	}
}

// again lets the callers of the present request share the next one.
func (r *reads) again() {
	if len(r.asked) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.arrived = append(r.asked, r.arrived...)
	r.asked = nil
}

// answer takes an answer from raft.
func (r *reads) answer(s raft.ReadState) {
	if !bytes.Equal(s.RequestCtx, r.encode()) || len(r.asked) == 0 {
		return
	}
	r.waiting = append(r.waiting, readers{index: s.Index, done: r.asked})
	r.asked = nil
	r.advance(r.applied)
}

// advance says that an entry is applied, and lets the callers go that waited for it.
func (r *reads) advance(applied uint64) {
	r.applied = max(r.applied, applied)
	for len(r.waiting) > 0 && r.waiting[0].index <= r.applied {
		release(r.waiting[0].done)
		r.waiting = r.waiting[1:]
	}
}

// release ends the wait of callers of ReadIndex.
func release(callers []chan struct{}) {
	for _, done := range callers {
		close(done)
	}
}
