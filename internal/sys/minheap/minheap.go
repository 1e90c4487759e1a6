// Package minheap implements [container/heap.Interface] for slices.
package minheap

// Of is a min-heap, ordered by its items' method Before.
type Of[T interface{ Before(T) bool }] []T

func (h Of[T]) Len() int           { return len(h) }
func (h Of[T]) Less(i, j int) bool { return h[i].Before(h[j]) }
func (h Of[T]) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

// Push is for container/heap.
func (h *Of[T]) Push(item any) { *h = append(*h, item.(T)) }

// Pop is for container/heap. It releases the memory of a large heap that becomes empty.
func (h *Of[T]) Pop() any {
	last := len(*h) - 1
	item := (*h)[last]
	clear((*h)[last:])
	if *h = (*h)[:last]; last == 0 && cap(*h) > 64 {
		*h = nil
	}
	return item
}

// Indexed is like [Of], and reports each item's index to it, for heap.Fix and heap.Remove.
type Indexed[T interface {
	Before(T) bool
	SetIndex(int) // -1 after the item's removal
}] []T

func (h Indexed[T]) Len() int           { return len(h) }
func (h Indexed[T]) Less(i, j int) bool { return h[i].Before(h[j]) }

func (h Indexed[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].SetIndex(i)
	h[j].SetIndex(j)
}

// Push is for container/heap.
func (h *Indexed[T]) Push(item any) {
	item.(T).SetIndex(len(*h))
	*h = append(*h, item.(T))
}

// Pop is for container/heap.
func (h *Indexed[T]) Pop() any {
	(*h)[len(*h)-1].SetIndex(-1)
	return (*Of[T])(h).Pop()
}
