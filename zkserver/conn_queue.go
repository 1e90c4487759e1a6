package zkserver

import "time"

// A stage is the processing state of a pending request.
type stage uint8

const (
	ready    stage = iota // a read that will be answered once it is the oldest request
	held                  // a write that waits until all earlier pending requests are writes in the proposed stage
	proposed              // a write that was submitted to the log and waits to be committed and applied
	syncing               // a sync or linearizable read that waits for a ReadIndex, and then becomes ready
)

// A request is a client request that has not been answered yet.
type request struct {
	xid   int32
	stage stage
	op    *op
	body  []byte        // depends on the stage: the request body (ready, syncing), the encoded command (held), or nil
	seq   uint64        // the command's sequence number, in the held and proposed stages
	size  int           // bytes that count towards maxPendingBytes
	since time.Duration // arrival time on the server's clock
}

// A queue holds one connection's pending requests, oldest first, and its buffered output.
type queue struct {
	requests []request // the pending requests are requests[head:]
	head     int
	bytes    int // sum of the requests' sizes

	// next is the index of the first request that has not been proposed.
	//
	// Invariant: all pending requests before this index are proposed, and no later request is. A
	// write that follows a pending read is not proposed. It could otherwise be applied before the
	// read is answered, and the read would see it.
	next int

	// proposing is set while requests[next-1] is being proposed. No other request may be proposed
	// meanwhile.
	proposing bool

	// out holds encoded replies and events in the order in which the client must see them. Only
	// events, replies to awaits, and the reply to the oldest request are appended.
	out           []byte
	outEvents     int // how many bytes of the out buffer are events
	sending       int // bytes that are being written to the socket
	sendingEvents int // how many of the bytes being written are events
}

func (q *queue) len() int { return len(q.requests) - q.head }

// oldest returns the request to be answered next. The queue must not be empty.
func (q *queue) oldest() *request { return &q.requests[q.head] }

// canPropose reports whether a newly received write may be proposed immediately.
func (q *queue) canPropose() bool { return q.next == len(q.requests) && !q.proposing && !q.blocked() }

// blocked reports whether the last proposed request must be answered before another
// one is proposed.
func (q *queue) blocked() bool { return q.next > q.head && q.requests[q.next-1].op.barrier }

// push appends a request. The request may be in the proposed stage only if canPropose returns true.
func (q *queue) push(r request) {
	if q.head > 64 && q.head > len(q.requests)/2 {
		n := copy(q.requests, q.requests[q.head:])
		clear(q.requests[n:])
		q.requests, q.next, q.head = q.requests[:n], q.next-q.head, 0
	}
	q.requests = append(q.requests, r)
	q.bytes += r.size
	if r.stage == proposed {
		q.next++
	}
}

// pop removes the oldest request.
func (q *queue) pop() {
	q.bytes -= q.oldest().size
	*q.oldest() = request{}
	q.head++
	q.next = max(q.next, q.head)
	if q.head == len(q.requests) {
		q.requests, q.head, q.next = q.requests[:0], 0, 0
	}
}

// unpropose withdraws the last proposed request after the log has rejected it. The request moves to
// the ready stage, and the op o will answer it.
func (q *queue) unpropose(o *op) {
	q.next--
	r := &q.requests[q.next]
	r.stage, r.op = ready, o
}

// synced moves the oldest n requests that wait for a ReadIndex to the ready stage.
func (q *queue) synced(n int) {
	for i := q.next; i < len(q.requests) && n > 0; i++ {
		if q.requests[i].stage == syncing {
			q.requests[i].stage = ready
			n--
		}
	}
}

// A step is the next non-blocking action for a queue.
type step uint8

const (
	nothing step = iota
	serveOldest
	proposeNext
)

// step returns the queue's next action. The limit parameter is the number of buffered output bytes
// at which processing pauses.
func (q *queue) step(limit int) step {
	switch {
	case len(q.out) >= limit:
		return nothing // the output must be sent first
	case q.next == len(q.requests):
		return nothing
	case q.requests[q.next].stage == held:
		if q.blocked() {
			return nothing
		}
		return proposeNext
	case q.next == q.head && q.oldest().stage == ready:
		return serveOldest
	}
	return nothing
}

// full reports whether the server must stop reading requests from this connection. The onServer
// result is true if the server is the bottleneck, and false if the client is not reading its
// replies. isCrowded is true if the pending requests of all connections have reached their limit. The
// limit parameter is this connection's output limit.
func (q *queue) full(isCrowded bool, limit int) (full, onServer bool) {
	switch {
	case q.len() >= maxPending, q.bytes >= maxPendingBytes, isCrowded && q.len() > 0:
		return true, len(q.out) < limit
	case len(q.out) >= limit:
		return true, len(q.out) == 0 && q.sending == 0
	}
	return false, false
}
