package ensemble

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/mwqueue/mw/zkserver/ensemble/commands"
	"github.com/mwqueue/mw/zkserver/ensemble/membership"
)

// A backlog holds the commands of this member that are not applied yet: first those that
// were sent, in a batch of this leader or in a frame to another one, then those that wait.
// Any goroutine adds to it, the raft loop sends from it, and the apply thread removes what is
// applied.
//
// Invariant: all that was sent was sent in the same term. When the first entry of a later
// term is applied here, what is left of it will never be applied (package doc,
// "Guarantees"), and is sent again, before the others. So no command is applied twice, and
// those of one member keep their order.
type backlog struct {
	limit int           // bytes of what waits
	wake  chan struct{} // has a token when there is something to send; but see wakeAt

	mu       sync.Mutex // protects the fields below
	origin   uint64
	commands []Command // from head to next they are sent, from next on they wait
	head     int
	next     int
	enough   int           // see wakeAt
	sentIn   uint64        // the term of those that are sent
	bytes    int           // of what waits
	room     chan struct{} // closed, and replaced, when there is room again; nil if nobody waits for it
}

func newBacklog(limit int) *backlog {
	return &backlog{limit: limit, wake: make(chan struct{}, 1), enough: 1, origin: membership.NewID()}
}

// number gives the origin: see Node.Origin.
func (q *backlog) number() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.origin
}

// add queues a command. While the backlog is full it blocks, until ctx ends or stopped is
// closed.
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

// tryAdd queues a command, or gives a channel that is closed when there is room again.
func (q *backlog) tryAdd(p Proposal) (room <-chan struct{}, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.Origin != 0 && p.Origin != q.origin {
		return nil, ErrForgotten
	}
	c := Command{Origin: q.origin, Seq: p.Seq, Data: p.Data}
	if q.bytes > 0 && q.bytes+c.Size() > q.limit {
		if q.room == nil {
			q.room = make(chan struct{})
		}
		return q.room, nil
	}
	q.commands = append(q.commands, c)
	q.bytes += c.Size()
	if len(q.commands)-q.next == q.enough {
		signal(q.wake) // does not block
	}
	return nil, nil
}

// wakeAt makes add signal wake when n commands are waiting. The default is 1.
func (q *backlog) wakeAt(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.enough = n
}

// waiting gives how many commands are not sent.
func (q *backlog) waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.commands) - q.next
}

// peek gives the next commands to send in a term, up to limit bytes but at least one if
// there is one. They stay where they are.
func (q *backlog) peek(term uint64, limit int) []Command {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next > q.head && q.sentIn != term {
		return nil // the fate of those of the earlier term is not known yet
	}
	waiting := q.commands[q.next:]
	n := commands.Cut(waiting, limit)
	return waiting[:n:n]
}

// sent says that the first n commands of those that wait were sent. What peek gave must not
// be used any more.
func (q *backlog) sent(n int, origin, term uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if n == 0 || q.origin != origin {
		return // nothing was sent, or forget was called meanwhile
	}
	for _, c := range q.commands[q.next : q.next+n] {
		q.bytes -= c.Size()
	}
	q.next += n
	q.sentIn = term
	if q.head > len(q.commands)/2 {
		q.commands = slices.Delete(q.commands, 0, q.head)
		q.head, q.next = 0, q.next-q.head
	}
	q.makeRoomLocked()
}

func (q *backlog) makeRoomLocked() {
	if q.room != nil {
		close(q.room)
		q.room = nil
	}
}

// underWay gives how many commands are sent and not applied.
func (q *backlog) underWay() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.next - q.head
}

// applied removes the commands of this member from the backlog. They come in its order.
func (q *backlog) applied(commands []Command) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range commands {
		c := &commands[i]
		if c.Origin != q.origin {
			continue
		}
		if q.head == q.next || q.commands[q.head].Seq != c.Seq {
			panic(fmt.Sprintf("ensemble: command %d of this member was applied out of turn", c.Seq))
		}
		q.commands[q.head] = Command{} // so that its data can be collected
		q.head++
	}
}

// begin says that the first entry of a term is applied. What was sent in an earlier term is
// sent again.
func (q *backlog) begin(term uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.head == q.next || q.sentIn >= term {
		return
	}
	for _, c := range q.commands[q.head:q.next] {
		q.bytes += c.Size()
	}
	q.next = q.head
	signal(q.wake)
}

// forget drops all commands and draws a new origin. It is called before the machine is
// restored from another member's snapshot: nobody knows which of them that contains.
func (q *backlog) forget() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.commands, q.head, q.next, q.bytes = nil, 0, 0, 0
	q.origin = membership.NewID()
	q.makeRoomLocked()
}

// signal puts a token into a channel with room for one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
