// Package taskindex narrows a search for tasks to a few candidates. It is pure.
//
// The active master keeps a [Block] for every 256 consecutive task numbers, both in /tasks and in the history. A block
// maps the hashes of the tasks' names, handlers, owners, queues, labels, parents and dependencies to their positions.
// A client sends a [Query], and reads only the tasks that the [Result] does not rule out.
//
//	var b taskindex.Block
//	b.Add(n, taskindex.AppendTerms(nil, &spec))
//	candidates := b.Select(taskindex.Query{Labels: []string{"customer=17"}}.Filter(), taskindex.Bits{})
//
// # Guarantees
//
// The index is never stored, and has no false negatives. It can have false positives, so the client checks every
// candidate. A task that has not been added is always a candidate.
//
// # Cost
//
// A value that at least eight tasks of a block share takes 36 bytes. Any other value takes 4 bytes per task. A [Text]
// takes 256 bytes per block.
package taskindex

import (
	"iter"
	"math/bits"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// Bits is a set of the tasks in one block.
type Bits [task.HistoryBlock / 64]uint64

func (s *Bits) Add(n task.Seq)      { s[n%task.HistoryBlock/64] |= 1 << (n % 64) }
func (s *Bits) Remove(n task.Seq)   { s[n%task.HistoryBlock/64] &^= 1 << (n % 64) }
func (s *Bits) Has(n task.Seq) bool { return s[n%task.HistoryBlock/64]&(1<<(n%64)) != 0 }

// And returns the intersection of two sets.
func (s Bits) And(t Bits) Bits { return Bits{s[0] & t[0], s[1] & t[1], s[2] & t[2], s[3] & t[3]} }

// Or returns the union of two sets.
func (s Bits) Or(t Bits) Bits { return Bits{s[0] | t[0], s[1] | t[1], s[2] | t[2], s[3] | t[3]} }

// Not returns the complement of a set.
func (s Bits) Not() Bits { return Bits{^s[0], ^s[1], ^s[2], ^s[3]} }

// Numbers yields the task numbers in ascending order, given the number of the block.
func (s Bits) Numbers(block task.Seq) iter.Seq[task.Seq] {
	return func(yield func(task.Seq) bool) {
		for i, word := range s {
			for ; word != 0; word &= word - 1 {
				if !yield(block*task.HistoryBlock + task.Seq(i*64+bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

// A Block is the inverted index of the tasks that share a history block. The zero Block is empty.
type Block struct {
	Known Bits // the tasks that have been added

	rare   []posting // sorted
	common []commonTerm
}

// A posting holds a term in its upper 24 bits, and the position of a task in its lower 8 bits.
type posting uint32

func (p posting) term() Term { return Term(p >> 8) }

// A commonTerm replaces the postings of a term once they take as much memory as a bitmap.
type commonTerm struct {
	term  Term
	tasks Bits
}

const commonPostings = 8

// Add records the terms of task n. The terms of earlier calls remain, as false positives.
func (b *Block) Add(n task.Seq, terms []Term) {
	b.Known.Add(n)
	for _, t := range terms {
		if i := slices.IndexFunc(b.common, func(c commonTerm) bool { return c.term == t }); i >= 0 {
			b.common[i].tasks.Add(n)
		} else {
			b.addRare(n, t)
		}
	}
}

func (b *Block) addRare(n task.Seq, t Term) {
	first := posting(t) << 8
	added := first | posting(n%task.HistoryBlock)
	at, found := slices.BinarySearch(b.rare, added)
	if found {
		return
	}
	if size := len(b.rare); size == cap(b.rare) { // append would waste up to half of the memory
		b.rare = append(make([]posting, 0, size+size/8+32), b.rare...)
	}
	b.rare = slices.Insert(b.rare, at, added)
	from, _ := slices.BinarySearch(b.rare, first)
	to := from + commonPostings
	if to > len(b.rare) || b.rare[to-1].term() != t {
		return
	}
	c := commonTerm{term: t}
	for _, p := range b.rare[from:to] {
		c.tasks.Add(task.Seq(p))
	}
	b.rare, b.common = slices.Delete(b.rare, from, to), append(b.common, c)
}

// Select returns the positions that the filter's spec fields do not rule out. They include the positions that are not
// known. The queue of a task in mayBeEdited is ignored.
func (b *Block) Select(f *Filter, mayBeEdited Bits) Bits {
	selected := b.Known
	for _, alternatives := range f.required {
		selected = selected.And(b.having(alternatives))
	}
	if f.queue != nil {
		selected = selected.And(b.having(f.queue).Or(mayBeEdited))
	}
	return selected.Or(b.Known.Not())
}

// having returns the tasks that have one of the terms, which must be sorted.
func (b *Block) having(terms []Term) (tasks Bits) {
	for i := range b.common {
		if _, found := slices.BinarySearch(terms, b.common[i].term); found {
			tasks = tasks.Or(b.common[i].tasks)
		}
	}
	if len(terms) < len(b.rare) {
		for _, t := range terms {
			i, _ := slices.BinarySearch(b.rare, posting(t)<<8)
			for ; i < len(b.rare) && b.rare[i].term() == t; i++ {
				tasks.Add(task.Seq(b.rare[i]))
			}
		}
		return tasks
	}
	for _, p := range b.rare {
		if _, found := slices.BinarySearch(terms, p.term()); found {
			tasks.Add(task.Seq(p))
		}
	}
	return tasks
}

// A Span is the shortest interval that contains some times. The zero Span is empty.
type Span struct{ from, to int64 } // half-open, in Unix milliseconds

// Add extends the span to a time.
func (s *Span) Add(t time.Time) {
	ms := t.UnixMilli()
	if *s == (Span{}) {
		*s = Span{ms, ms + 1}
	}
	s.from, s.to = min(s.from, ms), max(s.to, ms+1)
}

// An ArchivedBlock is the index of one block of the history.
type ArchivedBlock struct {
	Block
	ended Span
}

// Add records a finished task, given the terms of its spec.
func (b *ArchivedBlock) Add(n task.Seq, terms []Term, status task.Status, ended time.Time) {
	b.Block.Add(n, terms)
	b.Block.Add(n, []Term{termOf(statusField, string(status))})
	b.ended.Add(ended)
}

// Select returns the tasks that may match a filter.
func (b *ArchivedBlock) Select(f *Filter) Bits {
	if !f.Overlaps(b.ended) {
		return Bits{}
	}
	selected := b.Block.Select(f, Bits{}).And(b.Known)
	if len(f.States) > 0 {
		selected = selected.And(b.having(f.statuses))
	}
	return selected
}
