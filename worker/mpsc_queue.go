package worker

import "sync"

// An inbox is an unbounded multi-producer, single-consumer queue. The consumer takes all items at
// once, so items that arrive together are processed as a batch.
type inbox[T any] struct {
	ready chan struct{} // signaled when the inbox becomes non-empty

	mu    sync.Mutex // guards the items field and every send on the ready channel
	items []T
}

func newInbox[T any]() *inbox[T] { return &inbox[T]{ready: make(chan struct{}, 1)} }

// add appends items. It never blocks.
func (b *inbox[T]) add(items ...T) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.items) == 0 && len(items) > 0 {
		b.ready <- struct{}{}
	}
	b.items = append(b.items, items...)
}

// take removes and returns all items, oldest first.
func (b *inbox[T]) take() []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-b.ready:
	default:
	}
	all := b.items
	b.items = nil
	return all
}
