package stream

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// These limits apply to one request of a worker.
const (
	MaxRequestJobs  = 200
	maxRequestBytes = 256 << 10
)

const (
	// sendInterval is the time between a worker's requests. Each request costs a write per emitting job, so the
	// interval bounds the load on the servers. It adds half of its length to the average delay of an item.
	sendInterval = 40 * time.Millisecond

	// flushTimeout keeps a stream that cannot be written from stopping its task.
	flushTimeout = 30 * time.Second
)

// A Batch holds the emissions of one job in a request.
type Batch[Job any] struct {
	Job   Job
	Items []Emission
}

// A Sender sends the emissions of a worker's jobs together, one request at a time. It has a goroutine only while there
// are unsent items. It is safe for concurrent use.
type Sender[Job any] struct {
	send  func(sequence int64, batches []Batch[Job]) error
	hurry chan struct{} // capacity 1; ends the interval, because a job waits for its items or a request was full

	// The sending goroutine owns these fields.
	sequence int64
	lastSent time.Time

	mu       sync.Mutex // protects the fields below, and the state of the queues
	waiting  []*Queue[Job]
	isActive bool // a goroutine is sending
}

// NewSender returns a Sender. The send function must repeat its request after temporary errors. If it fails, a gap
// replaces the request's items.
func NewSender[Job any](send func(sequence int64, batches []Batch[Job]) error) *Sender[Job] {
	return &Sender[Job]{send: send, hurry: make(chan struct{}, 1)}
}

// An Emitter is the [Queue] of one job.
type Emitter interface {
	// Emit adds an item without blocking.
	Emit(Emission)

	// Flush waits until the earlier items are stored or replaced by a gap, for at most 30 seconds. It reports whether they are.
	Flush(context.Context) bool

	// OwesGap reports whether items are lost, and their gap is not stored yet.
	OwesGap() bool
}

// A Queue holds the unsent items of one job, up to [MaxTask] bytes. It drops the oldest items first.
type Queue[Job any] struct {
	sender  *Sender[Job]
	job     Job
	refused func(error)

	items     []Emission
	bytes     int
	hasGap    bool // items were dropped before the first of items
	isWaiting bool // the queue is in Sender.waiting

	// These fields count the job's items.
	emitted, taken, settled int
	progressed              chan struct{} // closed when settled grows; nil unless a flush is waiting
}

// NewQueue returns the queue of a job. The refused function receives the error of each request that has failed.
func (s *Sender[Job]) NewQueue(job Job, refused func(error)) *Queue[Job] {
	return &Queue[Job]{sender: s, job: job, refused: refused}
}

// Emit implements [Emitter].
func (q *Queue[Job]) Emit(e Emission) {
	q.sender.mu.Lock()
	defer q.sender.mu.Unlock()
	q.items, q.bytes, q.emitted = append(q.items, e), q.bytes+e.Size(), q.emitted+1
	for q.bytes > MaxTask {
		q.popLocked()
		q.hasGap = true
	}
	q.enqueueLocked()
}

// Flush implements [Emitter].
func (q *Queue[Job]) Flush(ctx context.Context) bool {
	s := q.sender
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	target := q.emitted
	for q.settled < target && ctx.Err() == nil {
		if q.progressed == nil {
			q.progressed = make(chan struct{})
		}
		if q.isWaiting {
			async.Wake(s.hurry)
		}
		progressed := q.progressed
		s.mu.Unlock()
		select {
		case <-progressed:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	return q.settled >= target
}

// OwesGap implements [Emitter].
func (q *Queue[Job]) OwesGap() bool {
	q.sender.mu.Lock()
	defer q.sender.mu.Unlock()
	return q.hasGap
}

func (q *Queue[Job]) popLocked() Emission {
	e := q.items[0]
	q.items[0] = Emission{}
	q.items, q.bytes = q.items[1:], q.bytes-e.Size()
	return e
}

func (q *Queue[Job]) enqueueLocked() {
	s := q.sender
	if !q.isWaiting {
		q.isWaiting, s.waiting = true, append(s.waiting, q)
	}
	if !s.isActive {
		s.isActive = true
		go s.run()
	}
}

// run sends requests until no item is waiting. It does not outlast the last flush, which a test in virtual time requires.
func (s *Sender[Job]) run() {
	for hasMore := true; hasMore; hasMore = s.staysActive() {
		select {
		case <-time.After(time.Until(s.lastSent.Add(sendInterval))):
		case <-s.hurry:
		}
		queues, batches := s.take()
		s.sequence, s.lastSent = s.sequence+1, time.Now()
		err := s.send(s.sequence, batches)
		for i, q := range queues {
			if err != nil {
				q.refused(err)
			}
			q.settle(batches[i], err == nil || errors.Is(err, ErrFull))
		}
	}
}

// staysActive reports whether items are waiting. If there are none, the caller must stop sending.
func (s *Sender[Job]) staysActive() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isActive = len(s.waiting) > 0
	return s.isActive
}

// take removes the items of the next request. At least one queue must be waiting.
func (s *Sender[Job]) take() (queues []*Queue[Job], batches []Batch[Job]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	room := maxRequestBytes
	for _, q := range s.waiting {
		if room <= 0 || len(queues) == MaxRequestJobs {
			break
		}
		batch := Batch[Job]{Job: q.job}
		if q.hasGap {
			batch.Items = append(batch.Items, Emission{Gap: true})
		}
		for len(q.items) > 0 && room > 0 {
			e := q.popLocked()
			batch.Items, room = append(batch.Items, e), room-e.Size()
		}
		q.hasGap, q.isWaiting, q.taken = false, false, q.emitted-len(q.items)
		queues, batches = append(queues, q), append(batches, batch)
	}
	s.waiting = slices.Delete(s.waiting, 0, len(queues))
	if last := queues[len(queues)-1]; len(last.items) > 0 { // The other jobs get their turns first.
		last.enqueueLocked()
	}
	if len(s.waiting) > 0 {
		async.Wake(s.hurry)
	}
	return queues, batches
}

// settle records the end of a request.
func (q *Queue[Job]) settle(sent Batch[Job], isStored bool) {
	q.sender.mu.Lock()
	defer q.sender.mu.Unlock()
	if !isStored {
		q.hasGap = true
		if len(sent.Items) > 1 || !sent.Items[0].Gap { // The items are settled when their gap is stored or refused too.
			q.enqueueLocked()
			return
		}
	}
	q.settled = q.taken
	if q.progressed != nil {
		close(q.progressed)
		q.progressed = nil
	}
}
