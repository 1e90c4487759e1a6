package task

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

const (
	// MaxElements is the maximum number of elements in an array.
	MaxElements = 10_000_000

	// MaxElementNumber is the highest number of an element.
	MaxElementNumber = 1_000_000_000_000

	// MaxArrayRetries is the maximum [Spec].Retries of an array. The limit exists because each
	// element's retry count is stored as one letter, A to Z.
	MaxArrayRetries = 26

	// MaxValueBlocks is the maximum number of znodes that hold the values of one array.
	MaxValueBlocks = 256
)

// Array turns a task into a job array, which runs once per element. Users identify an element by
// its number: First, First+Step, and so on. The records in package task/array use its zero-based
// position instead.
type Array struct {
	Count int `json:"count"`           // number of elements, from 1 to [MaxElements]
	First int `json:"first,omitempty"` // number of the first element
	Step  int `json:"step,omitempty"`  // difference between element numbers; 0 means 1

	// Together limits how many elements run concurrently. 0 means no limit.
	Together int `json:"together,omitempty"`

	// MaxFails is the number of failed elements at which the unfinished elements are cancelled. 0 means no limit.
	MaxFails int `json:"max_fails,omitempty"`

	// PerWorker limits how many elements run concurrently on each worker. 0 means no limit. An array at this limit
	// delays a later array only if both set PerWorker, both have the same requirements, and their task numbers
	// differ by a multiple of 255.
	PerWorker int `json:"per_worker,omitempty"`

	// FinishRunning lets the running elements finish when MaxFails is reached. Each unit then has one element.
	FinishRunning bool `json:"finish_running,omitempty"`

	// Interval is the minimum time between the starts of two elements. Each unit then has one element.
	Interval Duration `json:"interval,omitempty"`

	// Values indexes the znodes that store the elements' values: Values[k] is the position of the
	// first element in znode k. If Values is empty, an element's number serves as its value.
	Values []int `json:"values,omitempty"`

	// Chosen is true if only a subset of the elements runs. The client then creates every progress znode, and marks
	// the excluded elements with "-".
	Chosen bool `json:"chosen,omitempty"`

	// Digest is a hash of the values and the chosen elements. It lets a submit with an idempotency
	// key detect that the key was used for a different array.
	Digest string `json:"digest,omitempty"`
}

// ParseArray parses an array expression: "1-1000" for a range, "0-99:10" for every tenth number, or
// "1-1000%8" to run at most 8 elements concurrently.
func ParseArray(text string) (Array, error) {
	wrong := func(why string) (Array, error) {
		return Array{}, fmt.Errorf("task: array %.40q: %s: want 1-1000, 0-99:10 for every tenth number, or 1-1000%%8 to run 8 at a time", text, why)
	}
	rest, together, limited := strings.Cut(text, "%")
	rest, step, stepped := strings.Cut(rest, ":")
	from, to, isRange := strings.Cut(rest, "-")
	if !isRange {
		to = from
	}
	first, ok1 := parseNumber(from)
	last, ok2 := parseNumber(to)
	a := Array{First: first}
	switch {
	case !ok1 || !ok2:
		return wrong("not a range of numbers")
	case last < first:
		return wrong("the range ends before it begins")
	}
	if stepped {
		if a.Step, ok1 = parseNumber(step); !ok1 || a.Step == 0 {
			return wrong("the step must be a positive integer")
		}
	}
	if limited {
		if a.Together, ok1 = parseNumber(together); !ok1 || a.Together == 0 {
			return wrong("the concurrency limit after % must be a positive integer")
		}
	}
	a.Count = (last-first)/a.step() + 1
	return a, a.validate()
}

// parseNumber parses an unsigned decimal number of at most [MaxElementNumber].
func parseNumber(text string) (int, bool) {
	n, err := strconv.ParseUint(text, 10, 63)
	return int(n), err == nil && n <= MaxElementNumber
}

func (a Array) step() int { return max(a.Step, 1) }

// Number returns the number of the element at a position.
func (a Array) Number(position int) int { return a.First + position*a.step() }

// Position returns the position of the element with the given number. ok is false if the array has
// no such element.
func (a Array) Position(number int) (position int, ok bool) {
	position = (number - a.First) / a.step()
	return position, number >= a.First && position < a.Count && a.Number(position) == number
}

// Positions returns the inclusive range of positions whose element numbers lie between first and
// last. ok is false if the range is empty.
func (a Array) Positions(first, last int) (from, to int, ok bool) {
	step := a.step()
	first, last = max(first, a.First), min(last, a.Number(a.Count-1))
	if first > last {
		return 0, 0, false
	}
	from, to = (first-a.First+step-1)/step, (last-a.First)/step
	return from, to, from <= to
}

func (a Array) validate() error {
	switch {
	case a.Count < 1 || a.Count > MaxElements:
		return fmt.Errorf("task: spec: the array has %d elements, must be from 1 to %d", a.Count, MaxElements)
	case a.First < 0 || a.Step < 0 || a.Together < 0 || a.PerWorker < 0 || a.MaxFails < 0 || a.Interval < 0:
		return errors.New(`task: spec: the array fields "first", "step", "together", "per_worker", "max_fails" and "interval" must not be negative`)
	case a.First > MaxElementNumber || a.Step > MaxElementNumber || a.Count-1 > (MaxElementNumber-a.First)/a.step():
		return fmt.Errorf("task: spec: an array's element numbers must not exceed %d", MaxElementNumber)
	case len(a.Values) > MaxValueBlocks:
		return fmt.Errorf("task: spec: the array's values take %d znodes, but at most %d are allowed", len(a.Values), MaxValueBlocks)
	}
	for i, first := range a.Values {
		if i == 0 && first != 0 || i > 0 && first <= a.Values[i-1] || first >= a.Count {
			return errors.New("task: spec: an array's values field must list increasing element positions, starting at 0")
		}
	}
	return nil
}

func (s *Spec) validateArray() error {
	for _, hook := range []*Spec{s.OnSuccess, s.OnFailure} {
		if hook != nil && hook.Array != nil {
			return errors.New("task: spec: a hook cannot be an array: let the hook's command submit the array")
		}
	}
	switch {
	case s.Array == nil:
		return nil
	case s.Control != "":
		return errors.New("task: spec: a control request cannot be an array")
	case s.Retries > MaxArrayRetries:
		return fmt.Errorf("task: spec: %d retries requested, but an array allows at most %d", s.Retries, MaxArrayRetries)
	}
	return s.Array.validate()
}

// SlotPlaceholder stands for a number in the command of an array. The number is at least 1, and is
// unique among the array's elements that are running on one worker.
const SlotPlaceholder = "{%}"

func (s *Spec) needsPacing() bool {
	if s.Array == nil {
		return false
	}
	usesSlot := s.Version < 2 && strings.Contains(s.Shell+" "+strings.Join(s.Argv, " "), SlotPlaceholder)
	return s.Array.Interval > 0 || s.Array.PerWorker > 0 || s.Array.FinishRunning || usesSlot
}
