package task

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// ID identifies a task. It is the name of the task's znode, such as "task-0000000042".
type ID string

// ParseID parses a task ID in its full form, "task-0000000042", or its short form, "42".
func ParseID(s string) (ID, error) {
	if _, ok := ID(s).Seq(); ok {
		return ID(s), nil
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && math.MinInt32 <= n && n <= math.MaxUint32 {
		return Seq(n).TaskID(), nil
	}
	return "", fmt.Errorf("task: %q is not a task ID: want task-0000000042 or 42", s)
}

// Seq returns the ID's sequence number, and reports whether the ID has one. Leading zeros are
// optional.
func (id ID) Seq() (Seq, bool) {
	digits, ok := strings.CutPrefix(string(id), IDPrefix)
	if !ok {
		return 0, false
	}
	if n, ok := parseDigits(digits); ok { // fast path for ZooKeeper's ten-digit format
		return n, true
	}
	n, err := strconv.ParseInt(digits, 10, 32)
	return Seq(uint32(int32(n))), err == nil
}

// CompareIDs orders task IDs by creation, oldest first; see [Seq.Compare]. IDs without a sequence
// number sort last, by name.
func CompareIDs(a, b ID) int {
	na, oka := a.Seq()
	nb, okb := b.Seq()
	switch {
	case oka && okb:
		return cmp.Or(na.Compare(nb), cmp.Compare(a, b))
	case oka:
		return -1
	case okb:
		return 1
	}
	return cmp.Compare(a, b)
}

// Short returns the ID's short form, such as "42" for task-0000000042. [ParseID] accepts this form.
// The short form is never negative: it is "2147483648" for task--2147483648. An element
// selector stays attached, as in "42.7".
func (id ID) Short() string {
	if n, ok := ParseSeq(string(id)); ok {
		return strconv.FormatUint(uint64(n), 10)
	}
	if of, elements, ok := strings.Cut(string(id), "."); ok {
		return ID(of).Short() + "." + elements
	}
	n, err := strconv.ParseUint(strings.TrimPrefix(string(id), IDPrefix), 10, 31)
	if err != nil {
		return string(id)
	}
	return strconv.FormatUint(n, 10)
}

// Seq is the sequence number of a sequential znode, and serves as a compact form of a task ID.
// ZooKeeper keeps an int32 counter per parent, which wraps from 2147483647 to -2147483648. Seq is
// unsigned, so it continues across that wrap, and returns to 0 after 2³² numbers. Order numbers
// with [Seq.Compare], never with <, min, max or slices.Sort.
type Seq uint32

// Compare orders numbers by creation, oldest first. It uses serial number arithmetic (RFC 1982), so
// 0 comes after 4294967295. The result is correct for numbers that were issued fewer than 2³¹
// numbers apart.
func (n Seq) Compare(m Seq) int {
	if n-m == 1<<31 {
		return cmp.Compare(n, m)
	}
	return cmp.Compare(int32(n-m), 0)
}

// seqDigits is the width to which ZooKeeper pads sequence numbers.
const seqDigits = 10

// String formats the number as ZooKeeper does in the name of a sequential znode.
func (n Seq) String() string { return n.Name("") }

// Name returns the name of the sequential znode with the given prefix and number n.
func (n Seq) Name(prefix string) string {
	if int32(n) < 0 {
		return fmt.Sprintf("%s%0*d", prefix, seqDigits, int32(n))
	}
	var b [40]byte
	name := append(append(b[:0], prefix...), "0000000000"...)
	for i := len(name) - 1; n > 0; i-- {
		name[i] = '0' + byte(n%10)
		n /= 10
	}
	return string(name)
}

// TaskID returns the ID of the task with number n.
func (n Seq) TaskID() ID { return ID(n.Name(IDPrefix)) }

// Near corrects the highest bit of n. It returns either n or n with that bit flipped, whichever is
// closer to the argument.
func (n Seq) Near(near Seq) Seq {
	if other := n ^ 1<<31; distance(other, near) < distance(n, near) {
		return other
	}
	return n
}

func distance(a, b Seq) uint32 { return min(uint32(a-b), uint32(b-a)) }

// ParseSeq parses the name of a task's znode; see [ParseSequential].
func ParseSeq(name string) (Seq, bool) { return ParseSequential(IDPrefix, name) }

// ParseSequential returns the number in the name of a sequential znode: with the prefix "task-", it
// returns 42 for "task-0000000042". ok is true only if the number has exactly ZooKeeper's format. A
// name in any other format belongs to a hand-made znode.
func ParseSequential(prefix, name string) (n Seq, ok bool) {
	digits, ok := strings.CutPrefix(name, prefix)
	if !ok || len(digits) < seqDigits {
		return 0, false
	}
	if digits[0] == '-' {
		n, err := strconv.ParseInt(digits, 10, 32)
		return Seq(uint32(int32(n))), err == nil && Seq(uint32(int32(n))).String() == digits
	}
	return parseDigits(digits)
}

// parseDigits parses a ten-digit, non-negative sequence number. It avoids strconv because it runs
// for every name in every child list.
func parseDigits(digits string) (Seq, bool) {
	var n uint64
	for i := range len(digits) {
		c := digits[i] - '0'
		if c > 9 {
			return 0, false
		}
		n = n*10 + uint64(c)
		if n > 1<<31-1 {
			return 0, false
		}
	}
	return Seq(n), len(digits) == seqDigits
}

// NextSeq returns the sequence number that ZooKeeper will give the next child of a znode, based on
// the Cversion and NumChildren in the znode's Stat. The "near" parameter must be a recently issued
// sequence number.
//
// The next number equals the count of children ever created. Cversion is creations plus deletions,
// and NumChildren is creations minus deletions, so their sum is twice that count. The 32-bit sum
// yields only the low 31 bits of the count; the "near" parameter determines the highest bit.
func NextSeq(cversion int32, children int, near Seq) Seq {
	return nextLow(cversion, children).Near(near)
}

// NextTaskSeq returns the number of the next task, based on the data and the Stat of /tasks. It
// takes the highest bit from [Keyed].Below, which the master keeps shortly behind the counter.
func NextTaskSeq(data []byte, cversion int32, children int) Seq {
	const slack = 1 << 20 // tolerates a record that is slightly ahead of the counter
	below := ParseKeyed(data).Below
	if below < slack { // with an old record, the numbers just below 2³¹ must not look like numbers just below 0
		return nextLow(cversion, children)
	}
	return NextSeq(cversion, children, below+1<<30-slack)
}

// NextSeqAmong is like [NextSeq], but infers the highest bit from the names of the children that
// have the prefix. Numbers issued by ZooKeeper are slightly below the next number. Hand-made names
// can have any number, so NextSeqAmong picks the bit that fits the majority of the names.
func NextSeqAmong(cversion int32, children int, prefix string, names []string) Seq {
	next := nextLow(cversion, children)
	balance := 0 // +1 for each number that is at most 2³¹ below the next number, -1 for any other
	for _, name := range names {
		seq, ok := ParseSequential(prefix, name)
		switch {
		case !ok:
		case next-1-seq < 1<<31:
			balance++
		default:
			balance--
		}
	}
	if balance < 0 {
		return next | 1<<31
	}
	return next
}

// nextLow returns the low 31 bits of the next sequence number; see [NextSeq].
func nextLow(cversion int32, children int) Seq {
	return Seq(uint32(cversion)+uint32(children)) >> 1
}
