// Package elementwarnings summarizes the warnings of an array's successful elements. Workers report a sample, and
// the master puts it into the array's own attempt record, which outlives the elements' records.
package elementwarnings

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// These limits bound a [Sample].
const (
	maxTexts = 3
	maxText  = 500 // characters
)

// A Sample holds the first few distinct warnings, keyed by the position of an element that has the warning.
type Sample map[int]string

// With adds an element's warning, unless the sample is full or has the same text. The receiver may be nil.
func (s Sample) With(position int, text string) Sample {
	if len(s) >= maxTexts {
		return s
	}
	text = fmt.Sprintf("%.*s", maxText, text)
	if slices.Contains(slices.Collect(maps.Values(s)), text) {
		return s
	}
	if s == nil {
		s = make(Sample)
	}
	s[position] = text
	return s
}

// Summary returns the warning of an array in which n elements have warnings, or "" if n is 0. The number function
// converts a position to an element's number.
func (s Sample) Summary(n int, number func(position int) int) string {
	if n == 0 {
		return ""
	}
	var parts []string
	if n > len(s) {
		parts = append(parts, fmt.Sprintf("%d elements have warnings", n))
	}
	for _, position := range slices.Sorted(maps.Keys(s)) {
		parts = append(parts, fmt.Sprintf("element %d: %s", number(position), s[position]))
	}
	return strings.Join(parts, "; ")
}
