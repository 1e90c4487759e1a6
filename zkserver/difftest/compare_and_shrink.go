package difftest

import (
	"fmt"
	"slices"
	"strings"
)

// A Mismatch is the first difference between two servers' responses.
type Mismatch struct {
	Stream    Stream
	Reference Line   // Apache ZooKeeper's line; its Text is empty if the line is missing
	Ours      Line   // the line from mw's server
	Context   []Line // up to five matching lines before the mismatch
}

// Compare returns the first mismatch between two servers' normalized responses, or nil if they are
// equal.
func Compare(s Stream, reference, ours []Line) *Mismatch {
	for i := range max(len(reference), len(ours)) {
		m := &Mismatch{Stream: s}
		if i < len(reference) {
			m.Reference = reference[i]
		}
		if i < len(ours) {
			m.Ours = ours[i]
		}
		if m.Reference == m.Ours {
			continue
		}
		m.Context = reference[max(0, i-5):min(i, len(reference))]
		return m
	}
	return nil
}

// String formats the stream, the preceding lines and the mismatch.
func (m *Mismatch) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v  preceding matching lines:\n", m.Stream)
	for _, l := range m.Context {
		fmt.Fprintf(&b, "    step %d %s\n", l.Step, short(l.String()))
	}
	fmt.Fprintf(&b, "  reference: step %d %s\n", m.Reference.Step, short(m.Reference.String()))
	fmt.Fprintf(&b, "  ours:      step %d %s\n", m.Ours.Step, short(m.Ours.String()))
	return b.String()
}

// Shrink minimizes a failing stream. It removes steps and requests for as long as the fails
// callback returns true for the shorter stream. The budget parameter limits the number of calls of
// that callback.
func Shrink(s Stream, budget int, fails func(Stream) bool) Stream {
	try := func(steps []Step) bool {
		if budget <= 0 {
			return false
		}
		budget--
		return fails(Stream{Seed: s.Seed, Steps: steps})
	}
	s.Steps = slices.Clone(s.Steps)
	for {
		before := s.Len() + len(s.Steps)
		s.Steps = dropEach(s.Steps, try)
		for i := range s.Steps {
			s.Steps[i].Requests = dropEach(s.Steps[i].Requests, func(q []Request) bool {
				if len(q) == 0 {
					return false
				}
				steps := slices.Clone(s.Steps)
				steps[i].Requests = q
				return try(steps)
			})
		}
		if after := s.Len() + len(s.Steps); after == before || budget <= 0 {
			return s
		}
	}
}

// dropEach tries to remove ranges of elements from v, longest first. It keeps a removal if the ok
// callback returns true for the remaining elements.
func dropEach[T any](v []T, ok func([]T) bool) []T {
	for size := len(v); size > 0; size /= 2 {
		for at := 0; at < len(v); {
			without := slices.Concat(v[:at], v[min(at+size, len(v)):])
			if len(without) < len(v) && ok(without) {
				v = without
			} else {
				at += size
			}
		}
	}
	return v
}
