package stream

import (
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"sync"
)

// Emitted describes the items of a durable function's current run that its stream has received.
type Emitted struct {
	Count  int      `json:"count,omitempty"`  // The number of items outside steps.
	Digest string   `json:"digest,omitempty"` // The digest of those items.
	Steps  []string `json:"steps,omitempty"`  // The last 16 steps that have emitted items.
}

const maxEmittedSteps = 16

// A Digest identifies the items that a function has emitted outside its steps. The zero value has no items.
type Digest struct {
	count int
	hash  hash.Hash
}

// Add appends an item. A gap has no value.
func (d *Digest) Add(value []byte) {
	if d.hash == nil {
		d.hash = sha256.New()
	}
	d.hash.Write(value)
	d.hash.Write([]byte{'\n'})
	d.count++
}

// Emitted returns the number of the items and their digest.
func (d *Digest) Emitted() Emitted {
	if d.count == 0 {
		return Emitted{}
	}
	return Emitted{Count: d.count, Digest: hex.EncodeToString(d.hash.Sum(nil)[:8])}
}

// A Replay compares the items of a durable function's attempt with the items of its earlier attempts, and sends only
// those that the stream lacks. docs/reference/remote-workers.md specifies the rules. It is safe for concurrent use.
type Replay struct {
	origin string
	send   func(Emission)

	mu        sync.Mutex // protects the fields below, and orders the calls of send
	earlier   Emitted    // its Count is 0 when the comparison is over
	digest    Digest
	held      []Emission // the newest items that await the comparison
	heldBytes int
	tries     map[string]int // the last try of each step that has items; 0 for the try of an earlier attempt
}

// NewReplay returns the Replay of an attempt, given its journal's origin. The send function must not block.
func NewReplay(origin string, earlier Emitted, send func(Emission)) *Replay {
	r := &Replay{origin: origin, send: send, earlier: earlier, tries: make(map[string]int)}
	for _, step := range earlier.Steps {
		r.tries[step] = 0
	}
	return r
}

// Emit sends an item, or holds it back until the attempt has emitted as many items as the stream has.
func (r *Replay) Emit(e Emission) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.Step != "" {
		if r.tries[e.Step] != e.Try {
			r.tries[e.Step], e.Place = e.Try, r.place("")
		}
		r.send(e)
		return
	}
	r.digest.Add(e.Value)
	current := r.digest.Emitted()
	e.Place, e.N = r.place(current.Digest), current.Count
	if r.earlier.Count == 0 {
		r.send(e)
		return
	}
	r.holdLocked(e)
	switch {
	case current.Count < r.earlier.Count:
	case current.Digest == r.earlier.Digest:
		r.earlier, r.held = Emitted{}, nil
	default:
		r.restartLocked()
	}
}

// EndStep must follow the successful try of a step. If that try was silent, a gap follows an earlier try's items.
func (r *Replay) EndStep(step string, try int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, hasItems := r.tries[step]; hasItems && last != try {
		r.send(Emission{Gap: true})
	}
	delete(r.tries, step)
}

// End restarts the stream if the attempt has emitted fewer items than the stream has.
func (r *Replay) End() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.earlier.Count > 0 {
		r.restartLocked()
	}
}

func (r *Replay) place(digest string) string { return r.origin + ":" + digest }

func (r *Replay) holdLocked(e Emission) {
	r.held, r.heldBytes = append(r.held, e), r.heldBytes+e.Size()
	for r.heldBytes > MaxTask/2 { // A restart must fit into the queue of unsent items.
		r.heldBytes -= r.held[0].Size()
		r.held[0] = Emission{}
		r.held = r.held[1:]
	}
}

func (r *Replay) restartLocked() {
	r.send(Emission{Gap: true, Place: r.place("")})
	if len(r.held) > 0 && r.held[0].N > 1 {
		r.send(Emission{Gap: true})
	}
	for _, e := range r.held {
		r.send(e)
	}
	r.earlier, r.held = Emitted{}, nil
}
