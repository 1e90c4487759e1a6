package task

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// ID names a task: "task-0000000042", the name of its znode.
type ID string

// ParseID reads a task's ID, or only its number: "task-0000000042" or "42".
func ParseID(s string) (ID, error) {
	if _, ok := ID(s).Seq(); ok {
		return ID(s), nil
	}
	if n, err := strconv.ParseInt(s, 10, 32); err == nil {
		return ID(fmt.Sprintf("%s%010d", IDPrefix, n)), nil
	}
	return "", fmt.Errorf("task: %q is no task ID: want task-0000000042 or 42", s)
}

// Seq returns the number at the end of the ID, with or without leading zeros.
func (id ID) Seq() (Seq, bool) {
	digits, ok := strings.CutPrefix(string(id), IDPrefix)
	if !ok {
		return 0, false
	}
	if n, ok := parseDigits(digits); ok { // as the service writes it
		return n, true
	}
	n, err := strconv.ParseInt(digits, 10, 32)
	return Seq(uint32(int32(n))), err == nil
}

// CompareIDs orders tasks by age, the oldest first, that is by the service's numbers in
// the order in which it gave them. IDs without a number come last, by name.
func CompareIDs(a, b ID) int {
	na, oka := a.Seq()
	nb, okb := b.Seq()
	switch {
	case oka && okb:
		return cmp.Or(cmp.Compare(na, nb), cmp.Compare(a, b))
	case oka:
		return -1
	case okb:
		return 1
	}
	return cmp.Compare(a, b)
}

// Short returns the ID as people type it, and [ParseID] reads it: 42 for task-0000000042.
func (id ID) Short() string {
	n, err := strconv.ParseUint(strings.TrimPrefix(string(id), IDPrefix), 10, 31)
	if err != nil {
		return string(id)
	}
	return strconv.FormatUint(n, 10)
}
