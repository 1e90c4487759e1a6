package submit

import (
	"errors"
	"fmt"
	"strings"
)

// An OutputGap names consecutive attempts whose output [Handle.Follow] cannot deliver.
type OutputGap struct {
	First   int    `json:"first"`             // The number of the first attempt.
	Last    int    `json:"last"`              // The number of the last attempt, inclusive.
	Partial bool   `json:"partial,omitempty"` // The log may have a part or all of the output.
	Stream  Stream `json:"stream,omitempty"`  // Set if only this stream is affected.
	Reason  string `json:"reason"`            // A message for people.
}

// String describes the gap for people.
func (g OutputGap) String() string {
	what, attempts, state := "output", fmt.Sprintf("attempt %d", g.First), "is missing"
	if g.Stream != "" {
		what = string(g.Stream)
	}
	if g.Last > g.First {
		attempts = fmt.Sprintf("attempts %d to %d", g.First, g.Last)
	}
	if g.Partial {
		state = "may be incomplete"
	}
	return fmt.Sprintf("the %s of %s %s: %s", what, attempts, state, g.Reason)
}

const reasonNotStored = "mw keeps only some of a task's earlier attempts"

// notStored returns the gap of attempts that have no records.
func notStored(first, last int) OutputGap {
	return OutputGap{First: first, Last: last, Reason: reasonNotStored}
}

// OutputGaps returns the gaps before and between the stored attempts, whose numbers must ascend.
func OutputGaps(stored []int) (gaps []OutputGap) {
	next := 1
	for _, number := range stored {
		if number > next {
			gaps = append(gaps, notStored(next, number-1))
		}
		next = number + 1
	}
	return gaps
}

// partialGap returns the gap that the joined errors of an attempt's streams describe, if there is one.
func partialGap(attempt int, err error) (gap OutputGap, found bool) {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return gap, false
	}
	for _, err := range joined.Unwrap() {
		p, ok := errors.AsType[*PartialError](err)
		switch {
		case ok && found:
			gap.Stream = ""
		case ok:
			reason := strings.TrimPrefix(p.Err.Error(), "submit: ")
			gap, found = OutputGap{First: attempt, Last: attempt, Partial: true, Stream: p.Stream, Reason: reason}, true
		}
	}
	return gap, found
}

func (f Follower) reportGap(gap OutputGap) {
	if f.Gap != nil {
		f.Gap(gap)
	}
}
