package metrics

import (
	"cmp"
	"iter"
	"maps"
	"slices"
)

const (
	// MaxNames limits how many (queue, task name) pairs get their own series.
	MaxNames = 30

	// Other is the label value for pairs beyond MaxNames.
	Other = "other"
)

// Series holds one T per queue and task name, with bounded cardinality. The first [MaxNames] pairs
// each get their own T. After that, a new name in a known queue is counted under the name [Other],
// and a new queue is counted under the queue [Other] with an empty name. There are at most
// 2*MaxNames+1 entries. The zero Series is empty.
type Series[T any] struct{ byPair map[Pair]*T }

// A Pair holds the label values of one entry in a [Series].
type Pair struct {
	Queue string
	Name  string // the task name; may be empty
}

func (p Pair) compare(q Pair) int {
	return cmp.Or(cmp.Compare(p.Queue, q.Queue), cmp.Compare(p.Name, q.Name))
}

// Get returns the T for a queue and a task name. Beyond [MaxNames], the T is shared with other
// pairs.
func (s *Series[T]) Get(queue, name string) *T {
	p := Pair{queue, name}
	if v := s.byPair[p]; v != nil {
		return v
	}
	if len(s.byPair) >= MaxNames {
		p.Name = Other
		if !s.hasQueue(queue) {
			// Share the entry of any real queue named "other". Otherwise, metrics that have only a
			// queue label would contain duplicate series.
			p = Pair{Queue: Other}
		}
	}
	if s.byPair == nil {
		s.byPair = make(map[Pair]*T)
	}
	if s.byPair[p] == nil {
		s.byPair[p] = new(T)
	}
	return s.byPair[p]
}

func (s *Series[T]) hasQueue(queue string) bool {
	for p := range s.byPair {
		if p.Queue == queue {
			return true
		}
	}
	return false
}

// All yields all entries, sorted by queue and name.
func (s *Series[T]) All() iter.Seq2[Pair, *T] {
	return func(yield func(Pair, *T) bool) {
		for _, p := range slices.SortedFunc(maps.Keys(s.byPair), Pair.compare) {
			if !yield(p, s.byPair[p]) {
				return
			}
		}
	}
}
