package warning

import (
	"maps"
	"slices"

	"github.com/mwqueue/mw/task"
)

// These limits bound a [Sample].
const (
	maxSampled        = 3   // elements
	maxSampledMessage = 500 // characters
)

// A Sample summarizes the warnings of an array's successful elements. Workers report samples, and the master puts
// their sum into the array's own attempt record, which outlives the elements' records.
type Sample struct {
	Warned int `json:"warned,omitempty"` // The number of elements that succeeded with a warning.

	// Lists holds the first warnings of each kind, by the position of their element.
	Lists map[int][]task.Warning `json:"warning_lists,omitempty"`

	// Texts holds the same warnings for releases up to 1.3.0, which write only this field.
	Texts map[int]string `json:"warnings,omitempty"`
}

// Add counts an element if it has warnings.
func (s *Sample) Add(position int, warnings []task.Warning) {
	if len(warnings) > 0 {
		s.Warned++
		s.keep(position, warnings)
	}
}

// Merge adds another sample.
func (s *Sample) Merge(other Sample) {
	s.Warned += other.Warned
	for _, position := range slices.Sorted(maps.Keys(other.Texts)) {
		s.keep(position, other.at(position))
	}
}

func (s Sample) at(position int) []task.Warning {
	return ListOrText(s.Lists[position], s.Texts[position])
}

// keep stores the warnings whose kinds are new, unless the sample is full.
func (s *Sample) keep(position int, warnings []task.Warning) {
	if len(s.Texts) >= maxSampled {
		return
	}
	kinds := make(Kinds)
	for earlier := range s.Texts {
		kinds.AddNew(s.at(earlier))
	}
	var short []task.Warning
	for _, w := range warnings {
		short = append(short, New(w.Code, "%.*s", maxSampledMessage, w.Message))
	}
	if short = kinds.AddNew(short); len(short) == 0 {
		return
	}
	if s.Lists == nil {
		s.Lists = make(map[int][]task.Warning)
	}
	if s.Texts == nil {
		s.Texts = make(map[int]string)
	}
	s.Lists[position], s.Texts[position] = short, Text(short)
}

// Summary returns the warnings for the array's record. The number function converts a position to an element's number.
func (s Sample) Summary(number func(position int) int) (summary []task.Warning) {
	if s.Warned > len(s.Texts) {
		summary = append(summary, New(ElementWarnings, "%d elements have warnings", s.Warned))
	}
	for _, position := range slices.Sorted(maps.Keys(s.Texts)) {
		for _, w := range s.at(position) {
			summary = append(summary, New(w.Code, "element %d: %s", number(position), w.Message))
		}
	}
	return summary
}
