package minheap

import (
	"container/heap"
	"testing"
)

type item struct{ value, index int }

func (i *item) Before(other *item) bool { return i.value < other.value }
func (i *item) SetIndex(index int)      { i.index = index }

func TestItemsLeaveInOrder(t *testing.T) {
	var plain Of[*item]
	var indexed Indexed[*item]
	for i := range 101 {
		it := &item{value: i * 37 % 101}
		heap.Push(&plain, it)
		heap.Push(&indexed, it)
	}
	for want := range 101 {
		for i, it := range indexed {
			if it.index != i {
				t.Fatalf("the item at %d has the index %d", i, it.index)
			}
		}
		if it := heap.Pop(&indexed).(*item); it.value != want || it.index != -1 || heap.Pop(&plain) != it {
			t.Fatalf("got %+v, want %d", it, want)
		}
	}
}
