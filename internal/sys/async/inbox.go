package async

import "sync"

// An Inbox is an unbounded multi-producer, single-consumer queue. The consumer takes all items at
// once, so items that arrive together are processed as a batch.
type Inbox[T any] struct {
	Ready chan struct{} // signaled when the inbox becomes non-empty

	mu    sync.Mutex // guards the items field and every send on the Ready channel
	items []T
}

// NewInbox returns an empty inbox.
func NewInbox[T any]() *Inbox[T] { return &Inbox[T]{Ready: make(chan struct{}, 1)} }

// Add appends items. It never blocks.
func (b *Inbox[T]) Add(items ...T) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.items) == 0 && len(items) > 0 {
		b.Ready <- struct{}{}
	}
	b.items = append(b.items, items...)
}

// Take removes and returns all items, oldest first.
func (b *Inbox[T]) Take() []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-b.Ready:
	default:
	}
	all := b.items
	b.items = nil
	return all
}
