package api

import (
	"errors"

	"github.com/mwqueue/mw/task"
)

// Debouncing holds the fields that change what a unique key does with an unfinished task.
type Debouncing struct {
	Debounce  *Duration `json:"debounce,omitempty" doc:"With unique, replace the waiting task, and start this long after the last submit. A running task finishes first."`
	MaxDelay  Duration  `json:"max-delay,omitempty" doc:"With debounce, start at most this long after the first of the replaced submits."`
	Successor bool      `json:"successor,omitempty" doc:"With unique, queue one successor if the task with the key is running."`
}

// readDebounce stores the fields in a spec that has its key and start time.
func (d Debouncing) readDebounce(spec *task.Spec) error {
	switch {
	case d.MaxDelay != 0 && d.Debounce == nil:
		return errors.New(`"max-delay" requires "debounce"`)
	case d.Debounce == nil && !d.Successor:
		return nil
	case !spec.Unique:
		return errors.New(`"debounce" and "successor" require "unique"`)
	case d.Debounce != nil && (spec.Delay != 0 || !spec.At.IsZero()):
		return errors.New(`"debounce" sets the start time, so it cannot be combined with "at" or "in"`)
	case d.Debounce != nil:
		spec.Delay = task.Duration(*d.Debounce)
	}
	spec.Debounce = &task.Debounce{Replace: d.Debounce != nil, MaxDelay: task.Duration(d.MaxDelay)}
	return nil
}
