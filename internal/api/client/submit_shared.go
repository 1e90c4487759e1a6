package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// This file lets the concurrent submits of one client share HTTP requests, because a request costs more than a small
// task. Sharing must not change a caller's result, or delay it much:
//
//   - Only quick tasks share a request, and only as many as fit into one transaction. A shared request therefore
//     takes about as long as a lone request, and normally ends before maxShareDelay.
//   - A queue normally has one request in flight, during which the next batch collects. After maxShareDelay, the next
//     request starts anyway.
//   - Callers that submit in a loop would form two groups that take turns, and each submit would last two requests.
//     Within callerMemory of a response, the next request therefore waits up to maxLinger for all of them. A client
//     with one caller never waits.
//   - Only a submit's first attempt is shared. After a failure, each caller continues alone with its idempotency key.

const (
	// A request of this size normally takes one of the master's transactions, which hold 100 tasks and 256 KiB. The
	// margin is for the last task, which can exceed maxSharedBytes, and for the fields that the master adds.
	maxSharedTasks = 100
	maxSharedBytes = 128 << 10

	// maxSharedPayload leaves out the tasks whose transfer or upload could take long.
	maxSharedPayload = 16 << 10

	// maxShareDelay is how long submits wait for the previous request. It limits the effect of a slow request.
	maxShareDelay = 10 * time.Millisecond

	// maxLinger is how long a request waits for the other callers of a shared request, which tend to arrive together.
	// It also applies to their waits; see [waitSet.expect].
	maxLinger = time.Millisecond

	// callerMemory is how long after a shared request its callers are expected again.
	callerMemory = 100 * time.Millisecond
)

// errSendAlone means that a submit must use a request of its own.
var errSendAlone = errors.New("the submit needs its own request")

// isQuick reports whether the master can create a task without reading other tasks or using the blob store.
func isQuick(s *task.Spec) bool {
	readsTasks := keyExpires(*s) || s.Debounce != nil || s.Singleton || len(s.After) > 0 || task.IsPlainUUID(s.Key)
	hasParts := s.Array != nil || s.Workflow != nil || s.Inputs != nil || s.OnSuccess != nil || s.OnFailure != nil
	return s.Handler != "" && !readsTasks && !hasParts && len(s.Payload)+len(s.Stdin) <= maxSharedPayload
}

// A submitQueue lets concurrent submits share requests. A submit is sent immediately if no other caller is active.
// Otherwise it joins the next request. The zero value is ready to use.
type submitQueue struct {
	mu      sync.Mutex
	busy    bool // a goroutine is sending the queued submits
	waiting []*sharedSubmit

	callers  int           // the submits that were sent or queued when the last request ended
	lastEnd  time.Time     // when that request ended
	complete chan struct{} // is closed when that many submits are waiting; nil unless a request lingers
}

// A sharedSubmit is the first attempt to submit one task, which has an idempotency key.
type sharedSubmit struct {
	spec      []byte
	abandoned chan struct{} // closed when the caller has stopped waiting

	done chan struct{} // closed when the fields below are valid
	refs []ops.Ref
	err  error
}

// outcome waits for the response.
func (s *sharedSubmit) outcome(ctx context.Context) ([]ops.Ref, error) {
	select {
	case <-s.done:
		return s.refs, s.err
	case <-ctx.Done():
		close(s.abandoned)
		return nil, &outage{context.Cause(ctx), true}
	}
}

// share starts to submit a task. Tasks with keys of the caller have a queue of their own, because a repeated key
// makes the master reject the whole request.
func (c *Client) share(spec *task.Spec, hasOwnKey bool) *sharedSubmit {
	q, s := &c.submits[0], &sharedSubmit{spec: spec.Encode(), abandoned: make(chan struct{}), done: make(chan struct{})}
	if hasOwnKey {
		q = &c.submits[1]
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, s)
	if q.complete != nil && len(q.waiting) >= q.callers {
		close(q.complete)
		q.complete = nil
	}
	if !q.busy {
		q.busy = true
		go c.sendQueued(q)
	}
	return s
}

// sendQueued sends requests until the queue is empty. If a request is slow, a new goroutine continues with the queue.
func (c *Client) sendQueued(q *submitQueue) {
	for {
		q.linger()
		batch := q.take()
		if len(batch) == 0 {
			return
		}
		ctx, cancel := context.WithCancel(c.life)
		successor := time.AfterFunc(maxShareDelay, func() {
			go c.sendQueued(q)
			awaitAbandonment(ctx, batch)
			cancel()
		})
		c.sendShared(ctx, batch)
		cancel()
		q.mu.Lock()
		q.callers, q.lastEnd = min(len(batch)+len(q.waiting), maxSharedTasks), time.Now()
		q.mu.Unlock()
		if len(batch) > 1 {
			c.waits.expect(len(batch))
		}
		for _, s := range batch {
			close(s.done)
		}
		if !successor.Stop() {
			return
		}
	}
}

// awaitAbandonment returns when all callers have stopped waiting, or when ctx is done.
func awaitAbandonment(ctx context.Context, batch []*sharedSubmit) {
	for _, s := range batch {
		select {
		case <-s.abandoned:
		case <-ctx.Done():
		}
	}
}

// linger waits briefly for the callers of the last request, unless that request had only one caller.
func (q *submitQueue) linger() {
	q.mu.Lock()
	if len(q.waiting) == 0 || len(q.waiting) >= q.callers || time.Since(q.lastEnd) > callerMemory {
		q.mu.Unlock()
		return
	}
	complete := make(chan struct{})
	q.complete = complete
	q.mu.Unlock()
	select {
	case <-complete:
	case <-time.After(maxLinger):
	}
}

// take removes the submits of the next request. If there are none, the caller must stop sending.
func (q *submitQueue) take() []*sharedSubmit {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := 0
	for size := 0; n < min(len(q.waiting), maxSharedTasks) && size < maxSharedBytes; n++ {
		size += len(q.waiting[n].spec)
	}
	batch := slices.Clone(q.waiting[:n])
	q.waiting, q.busy, q.complete = slices.Delete(q.waiting, 0, n), n > 0, nil
	return batch
}

// encodedSpecs holds the results of [task.Spec.Encode].
type encodedSpecs [][]byte

// encode returns the JSON form of [api.Specs].
func (s encodedSpecs) encode() []byte {
	size := len(`{"specs":[]}`) + len(s)
	for _, spec := range s {
		size += len(spec)
	}
	body := append(make([]byte, 0, size), `{"specs":[`...)
	for i, spec := range s {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, spec...)
	}
	return append(body, "]}\n"...)
}

var submitEncodedSpecs = api.Call[api.Body[encodedSpecs], api.Submitted](api.SubmitSpecs)

// sendShared makes one request, and sets the outcome of each submit. The failure of a request with several submits
// is the result of none of them.
func (c *Client) sendShared(ctx context.Context, batch []*sharedSubmit) {
	var in api.Body[encodedSpecs]
	for _, s := range batch {
		in.Body = append(in.Body, s.spec)
	}
	at := c.current.Load()
	out, err := callOnce(sharedIf(ctx, len(batch) > 1), c, c.bases[at%int64(len(c.bases))], submitEncodedSpecs, in)
	if err == nil {
		c.outageLogged.Store(false)
		err = checkTaskCount(out, len(batch))
	}
	o, isOutage := err.(*outage)
	if isOutage && !errors.Is(err, errForeign) && ctx.Err() == nil {
		c.leave(at, o)
	}
	if problem, isRejected := err.(*api.Problem); isRejected {
		out.Tasks = problem.Created
	}
	_, isMismatch := err.(mismatch)
	for i, s := range batch {
		switch {
		case isOutage: // The submit repeats its request alone, and knows whether its task may exist.
			s.err = err
		case len(batch) == 1 && !isMismatch: // After a mismatch, the submit must try all URLs.
			s.refs, s.err = out.Tasks, err
		case len(out.Tasks) == len(batch) && out.Tasks[i].ID != "":
			s.refs = out.Tasks[i : i+1]
		default:
			s.err = errSendAlone
		}
	}
}
