package ensemble

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// A backlog queues this member's unapplied commands. The front of the queue holds the sent
// commands, which have been proposed or forwarded to the leader. The waiting commands, which have
// not been sent yet, follow. Any goroutine may add commands, the Raft loop sends them, and the
// apply thread removes them.
//
// Invariant: all sent commands were sent in the same term. Once the first entry of a later term is
// applied locally, the remaining sent commands can never be applied (see "Guarantees" in the
// package doc). They are then sent again, ahead of the waiting commands. So no command is applied
// twice, and each member's commands stay in order.
type backlog struct {
	limit int           // maximum bytes of waiting commands
	wake  chan struct{} // signaled when there are commands to send; see wakeAt

	mu            sync.Mutex // protects the fields below
	origin        uint64
	commands      []Command // commands[head:next] are sent; commands[next:] are waiting
	head          int
	next          int
	wakeThreshold int           // see wakeAt
	sentTerm      uint64        // the term in which commands[head:next] were sent
	bytes         int           // size of the waiting commands
	spaceFreed    chan struct{} // closed when space is freed; nil if no caller is blocked
}

func newBacklog(limit int) *backlog {
	return &backlog{limit: limit, wake: make(chan struct{}, 1), wakeThreshold: 1, origin: membership.NewID()}
}

// currentOrigin returns the ID that marks this member's commands: see Node.Origin.
func (q *backlog) currentOrigin() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.origin
}

// add queues a command. It blocks while the backlog is full, until ctx is done or the stopped
// channel is closed.
func (q *backlog) add(ctx context.Context, stopped <-chan struct{}, p Proposal) error {
	for {
		room, err := q.tryAdd(p)
		if room == nil {
			return err
		}
		select {
		case <-room:
		case <-stopped:
			return ErrStopped
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// tryAdd queues a command. If the backlog is full, it instead returns a channel that is closed when
// space is freed.
func (q *backlog) tryAdd(p Proposal) (spaceFreed <-chan struct{}, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.Origin != 0 && p.Origin != q.origin {
		return nil, ErrForgotten
	}
	c := Command{Origin: q.origin, Seq: p.Seq, Data: p.Data}
	if q.bytes > 0 && q.bytes+c.Size() > q.limit {
		if q.spaceFreed == nil {
			q.spaceFreed = make(chan struct{})
		}
		return q.spaceFreed, nil
	}
	q.commands = append(q.commands, c)
	q.bytes += c.Size()
	if len(q.commands)-q.next == q.wakeThreshold {
		signal(q.wake) // does not block
	}
	return nil, nil
}

// wakeAt makes [backlog.add] signal the wake channel only once n commands are waiting. The default
// is 1.
func (q *backlog) wakeAt(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.wakeThreshold = n
}

// waiting returns the number of unsent commands.
func (q *backlog) waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.commands) - q.next
}

// peek returns the next commands to send in the given term, without removing them. Their total size
// is at most limit bytes, except that a single command may exceed the limit.
func (q *backlog) peek(term uint64, limit int) []Command {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next > q.head && q.sentTerm != term {
		return nil // the outcome of the commands sent in the earlier term is still unknown
	}
	waiting := q.commands[q.next:]
	n := commands.Cut(waiting, limit)
	return waiting[:n:n]
}

// markSent records that the first n waiting commands were sent. It invalidates the slice that
// [backlog.peek] returned.
func (q *backlog) markSent(n int, origin, term uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if n == 0 || q.origin != origin {
		return // nothing was sent, or the backlog was reset after the call of peek
	}
	for _, c := range q.commands[q.next : q.next+n] {
		q.bytes -= c.Size()
	}
	q.next += n
	q.sentTerm = term
	if q.head > len(q.commands)/2 {
		q.commands = slices.Delete(q.commands, 0, q.head)
		q.head, q.next = 0, q.next-q.head
	}
	q.notifySpaceLocked()
}

func (q *backlog) notifySpaceLocked() {
	if q.spaceFreed != nil {
		close(q.spaceFreed)
		q.spaceFreed = nil
	}
}

// inFlight returns the number of commands that are sent but not applied.
func (q *backlog) inFlight() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.next - q.head
}

// markApplied removes this member's applied commands from the backlog. They must be applied in the
// order in which they were queued.
func (q *backlog) markApplied(commands []Command) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range commands {
		c := &commands[i]
		if c.Origin != q.origin {
			continue
		}
		if q.head == q.next || q.commands[q.head].Seq != c.Seq {
			panic(fmt.Sprintf("ensemble: command %d of this member was applied out of order", c.Seq))
		}
		q.commands[q.head] = Command{} // lets the garbage collector free the data
		q.head++
	}
}

// beginTerm is called when the first entry of a term is applied. It requeues the commands that were
// sent in an earlier term.
func (q *backlog) beginTerm(term uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.head == q.next || q.sentTerm >= term {
		return
	}
	for _, c := range q.commands[q.head:q.next] {
		q.bytes += c.Size()
	}
	q.next = q.head
	signal(q.wake)
}

// reset drops all commands and picks a new origin ID (see [Node.Origin]). It is called before the
// machine is restored from another member's snapshot, because that snapshot may already contain any
// of the commands.
func (q *backlog) reset() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.commands, q.head, q.next, q.bytes = nil, 0, 0, 0
	q.origin = membership.NewID()
	q.notifySpaceLocked()
}

// signal does a non-blocking send on a channel with capacity 1.
func signal(c chan<- struct{}) {
	async.Wake(c)
}
