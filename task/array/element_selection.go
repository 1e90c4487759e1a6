package array

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/task"
)

// Selection selects elements of an array by number or by state.
type Selection struct {
	Task task.ID

	// First and Last are element numbers, not positions; see [task.Array.Positions].
	First, Last int

	// State, if set, selects by state instead of by number. It is "waiting" for all unfinished
	// elements, "failed" for all failure states, or another [task.Status].
	State string
}

// IsSelection reports whether text looks like a selection of elements rather than a task.
func IsSelection(text string) bool {
	return strings.Contains(text, ".") && !strings.Contains(text, "=")
}

// ParseSelection parses a selection such as "42.7", "42.10-20" or "42.failed".
func ParseSelection(text string) (Selection, error) {
	of, which, _ := strings.Cut(text, ".")
	id, err := task.ParseID(of)
	if err != nil {
		return Selection{}, err
	}
	if which == "waiting" {
		return Selection{Task: id, State: which}, nil
	}
	if _, ok := LetterOf(task.Status(which)); ok {
		return Selection{Task: id, State: which}, nil
	}
	from, to, isRange := strings.Cut(which, "-")
	if !isRange {
		to = from
	}
	first, err1 := strconv.ParseUint(from, 10, 63)
	last, err2 := strconv.ParseUint(to, 10, 63)
	if err1 != nil || err2 != nil || first > last || last > task.MaxElementNumber {
		return Selection{}, fmt.Errorf("array: invalid element selection %.40q: want 42.7, 42.10-20 or 42.failed", text)
	}
	return Selection{Task: id, First: int(first), Last: int(last)}, nil
}

// Of returns the positions of the elements that s selects in the given array. The progress
// parameter may be nil unless the selection has a State.
func (s Selection) Of(a task.Array, progress *Progress) []Range {
	if s.State != "" {
		return slices.Collect(progress.Ranges(0, s.has))
	}
	first, last, ok := a.Positions(s.First, s.Last)
	if !ok {
		return nil
	}
	return []Range{{first, last}}
}

func (s Selection) has(l Letter) bool {
	switch s.State {
	case "waiting":
		return !l.Ended()
	case string(task.StatusFailed):
		return l.Failure()
	}
	return s.State == string(l.Status())
}
