package records

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// A TaskSet is a set of task numbers, stored as ascending ranges that neither overlap nor touch. Its
// text form is a list such as "7,9-12". The zero Set is empty.
type TaskSet []TaskRange

// A TaskRange is an inclusive range of task numbers.
type TaskRange struct{ First, Last uint32 }

// TaskSetOf returns the set of the given numbers. It sorts its argument in place.
func TaskSetOf(numbers []uint32) (s TaskSet) {
	slices.Sort(numbers)
	for _, n := range numbers {
		s.Add(n)
	}
	return s
}

// Add inserts a number. It takes constant time if n is the highest number so far.
func (s *TaskSet) Add(n uint32) {
	i, found := len(*s), false
	if i > 0 && n <= (*s)[i-1].Last {
		if i, found = s.search(n); found {
			return
		}
	}
	extendsLeft, extendsRight := i > 0 && (*s)[i-1].Last == n-1, i < len(*s) && (*s)[i].First == n+1
	switch {
	case extendsLeft && extendsRight:
		(*s)[i-1].Last = (*s)[i].Last
		*s = slices.Delete(*s, i, i+1)
	case extendsLeft:
		(*s)[i-1].Last = n
	case extendsRight:
		(*s)[i].First = n
	default:
		*s = slices.Insert(*s, i, TaskRange{n, n})
	}
}

// search returns the index of the first range that does not end before n, and reports whether that
// range contains n.
func (s TaskSet) search(n uint32) (int, bool) {
	i, _ := slices.BinarySearchFunc(s, n, func(r TaskRange, n uint32) int { return cmp.Compare(r.Last, n) })
	return i, i < len(s) && s[i].First <= n
}

// Has reports whether the set contains n.
func (s TaskSet) Has(n uint32) bool {
	_, found := s.search(n)
	return found
}

// HasBetween reports whether the set contains any number from first to last.
func (s TaskSet) HasBetween(first, last uint32) bool {
	i, _ := s.search(first)
	return i < len(s) && s[i].First <= last
}

// Len returns the number of tasks in the set.
func (s TaskSet) Len() (n int64) {
	for _, r := range s {
		n += int64(r.Last-r.First) + 1
	}
	return n
}

// All yields the numbers in ascending order.
func (s TaskSet) All() iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for c := s.Cursor(); !c.Done(); {
			if !yield(c.Next()) {
				return
			}
		}
	}
}

// A TaskCursor iterates over a [TaskSet] in ascending order.
type TaskCursor struct {
	rest   TaskSet
	offset uint32 // position within rest[0]
}

// Cursor returns a cursor at the set's lowest number.
func (s TaskSet) Cursor() TaskCursor { return TaskCursor{rest: s} }

// Done reports whether all numbers have been returned.
func (c *TaskCursor) Done() bool { return len(c.rest) == 0 }

// Next returns the next number. It panics if the cursor is done.
func (c *TaskCursor) Next() uint32 {
	n := c.rest[0].First + c.offset
	if c.offset++; n == c.rest[0].Last {
		c.rest, c.offset = c.rest[1:], 0
	}
	return n
}

// MarshalText returns the set's text form.
func (s TaskSet) MarshalText() (text []byte, _ error) {
	for i, r := range s {
		if i > 0 {
			text = append(text, ',')
		}
		if text = strconv.AppendUint(text, uint64(r.First), 10); r.Last > r.First {
			text = strconv.AppendUint(append(text, '-'), uint64(r.Last), 10)
		}
	}
	return text, nil
}

// UnmarshalText parses the set's text form. The ranges must be in ascending order.
func (s *TaskSet) UnmarshalText(text []byte) error {
	var set TaskSet
	if len(text) == 0 {
		*s = nil
		return nil
	}
	for part := range strings.SplitSeq(string(text), ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.ParseUint(from, 10, 32)
		last, errLast := strconv.ParseUint(to, 10, 32)
		n := len(set)
		switch {
		case errFirst != nil || errLast != nil || last < first:
			return fmt.Errorf("%.40q is not a task number or a range such as 9-12", part)
		case n > 0 && first <= uint64(set[n-1].Last):
			return fmt.Errorf("%.40q is out of order: task numbers must ascend", part)
		case n > 0 && first == uint64(set[n-1].Last)+1:
			set[n-1].Last = uint32(last)
		default:
			set = append(set, TaskRange{uint32(first), uint32(last)})
		}
	}
	*s = set
	return nil
}
