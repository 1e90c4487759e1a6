package watch

import (
	"iter"
	"maps"
	"math/bits"
)

// A numbered list gives each item a small number, and reuses the numbers of removed items.
type numbered[T any] struct {
	items []*T // by number
	free  []uint32
}

func (l *numbered[T]) add(item *T) (number uint32) {
	last := len(l.free) - 1
	if last < 0 {
		l.items = append(l.items, item)
		return uint32(len(l.items) - 1)
	}
	number, l.free = l.free[last], l.free[:last]
	l.items[number] = item
	return number
}

func (l *numbered[T]) remove(number uint32) {
	l.items[number] = nil
	l.free = append(l.free, number)
	if len(l.free) == len(l.items) && len(l.items) >= minShrink {
		*l = numbered[T]{}
	}
}

// A numberSet is a sparse bitmap. Consecutive numbers take about half a byte each, and scattered
// numbers up to 20 bytes. The zero value is empty.
type numberSet struct {
	words map[uint32]uint32 // bit n%32 of words[n/32] is set if n is in the set; no word is 0
	peak  int               // largest size of words since it was allocated
}

func (s *numberSet) add(n uint32) {
	if s.words == nil {
		s.words = make(map[uint32]uint32)
	}
	s.words[n/32] |= 1 << (n % 32)
	s.peak = max(s.peak, len(s.words))
}

func (s *numberSet) remove(n uint32) {
	if rest := s.words[n/32] &^ (1 << (n % 32)); rest != 0 {
		s.words[n/32] = rest
		return
	}
	delete(s.words, n/32)
	s.words, s.peak = shrink(s.words, s.peak)
}

// all yields the numbers in no order.
func (s *numberSet) all() iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for i, word := range s.words {
			for ; word != 0; word &= word - 1 {
				if !yield(i*32 + uint32(bits.TrailingZeros32(word))) {
					return
				}
			}
		}
	}
}

// minShrink is the number of elements below which a container is not worth shrinking.
const minShrink = 1024

// shrink returns a copy of m if m has become much smaller than its peak size, because a Go map
// never shrinks. It also returns the peak size of the returned map.
func shrink[K comparable, V any](m map[K]V, peak int) (map[K]V, int) {
	if peak < minShrink || len(m) > peak/4 {
		return m, peak
	}
	smaller := make(map[K]V, len(m))
	maps.Copy(smaller, m)
	return smaller, len(smaller)
}
