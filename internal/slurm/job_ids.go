package slurm

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A JobID names a job, some elements of a job array, or a step.
type JobID struct {
	Task     task.ID
	Elements []array.Selection // by number; nil for the whole job
	Step     string
}

// elementDigits is the number of digits that follow an array's ID in the numeric ID of an element,
// which the element receives in SLURM_JOB_ID.
const elementDigits = 9

// ParseJobID parses 42, 42_7, 42_[1-3,7] or 42.batch.
//
// A number with more than nine digits can also be the numeric ID of an element. If it could be either,
// ParseJobID returns the task first and the element second.
func ParseJobID(text string) ([]JobID, error) {
	invalid := fmt.Errorf("Invalid job id: %.40s", text)
	job, step, _ := strings.Cut(text, ".")
	number, elements, isElement := strings.Cut(job, "_")
	if number == "" || strings.Trim(number, "0123456789") != "" {
		return nil, invalid
	}
	var readings []JobID
	if id, err := task.ParseID(number); err == nil && (len(number) <= elementDigits || number[0] != '0') {
		readings = append(readings, JobID{Task: id, Step: step})
	}
	if cut := len(number) - elementDigits; cut > 0 && !isElement {
		if s, err := array.ParseSelection(number[:cut] + "." + number[cut:]); err == nil {
			readings = append(readings, JobID{Task: s.Task, Elements: []array.Selection{s}, Step: step})
		}
	}
	if len(readings) == 0 {
		return nil, invalid
	}
	if isElement && elements != "*" {
		elements, _, _ = strings.Cut(strings.Trim(elements, "[]"), "%")
		for part := range strings.SplitSeq(elements, ",") {
			s, err := array.ParseSelection(number + "." + part)
			if err != nil || s.State != "" {
				return nil, invalid
			}
			readings[0].Elements = append(readings[0].Elements, s)
		}
	}
	return readings, nil
}

// ElementRanges returns the selected element numbers, as in "7" and "10-20".
func (id JobID) ElementRanges() (ranges []string) {
	for _, s := range id.Elements {
		ranges = append(ranges, rangeText(s.First, s.Last, 1))
	}
	return ranges
}

func rangeText(first, last, step int) string {
	switch {
	case first == last:
		return strconv.Itoa(first)
	case step > 1:
		return fmt.Sprintf("%d-%d:%d", first, last, step)
	}
	return fmt.Sprintf("%d-%d", first, last)
}
