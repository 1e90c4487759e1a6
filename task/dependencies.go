package task

import "fmt"

// After is a dependency: a task that must finish before the dependent task starts.
type After struct {
	Task ID     `json:"task"`           // the task that must finish first
	If   Ending `json:"if,omitempty"`   // the required outcome: [IfDone], the default, [IfFailed] or [IfAny]
	Each Each   `json:"each,omitempty"` // [EachItem] for a fan-out, or [EachElement] for an element-wise dependency

	// OrderOnly hides the dependency's result, files and state from a step of version 2. A resume adds such a
	// dependency on a setup that runs again, if the steps between the two are reused.
	OrderOnly bool `json:"order_only,omitempty"`
}

// scanAfter decodes a list of dependencies for scanFields. It rejects a repeated field, which encoding/json merges.
func scanAfter(value []byte, to *[]After) bool {
	if *to != nil {
		return false
	}
	*to = []After{}
	s := scanner{rest: value}
	return s.list(func(value []byte) bool {
		*to = append(*to, After{})
		return scanFields(value, (*to)[len(*to)-1].scan)
	})
}

func (a *After) scan(name, value []byte) bool {
	switch string(name) {
	case "task":
		return scanString(value, &a.Task)
	case "if":
		return scanString(value, &a.If)
	}
	return false
}

// Ending is a dependency condition: the outcome that a dependency must have for its dependent task
// to start.
type Ending string

// The dependency conditions. Cancelled and skipped tasks do not count as failed; see
// [Status.IsFailure].
const (
	IfDone   Ending = "done"
	IfAny    Ending = "any" // any final state
	IfFailed Ending = "failed"
)

const (
	// MaxAfter is the maximum number of dependencies of a task.
	MaxAfter = 10_000

	// MaxResult is the maximum size of [Attempt].Result, in bytes.
	MaxResult = 64 << 10
)

// MetBy reports whether a dependency with final state s satisfies the condition. An empty s means
// that the dependency does not exist, which satisfies only [IfAny].
func (e Ending) MetBy(s Status) bool {
	switch e {
	case IfAny:
		return true
	case IfFailed:
		return s.IsFailure()
	}
	return s == StatusDone
}

// Unmet returns a message that explains why a task is skipped after this dependency finished with
// state s. An empty s means that the dependency does not exist.
func (a After) Unmet(s Status) string {
	wanted, what := "succeed", "there is no such task"
	if a.If == IfFailed {
		wanted = "fail"
	}
	if s != "" {
		what = "it ended as " + string(s)
	}
	return fmt.Sprintf("its dependency %s had to %s, but %s", a.Task, wanted, what)
}

func (s *Spec) validateAfter() error {
	switch {
	case len(s.After) > 0 && s.Control != "":
		return fmt.Errorf("task: spec: the control request %.40q cannot have dependencies", s.Control)
	case len(s.After) > MaxAfter:
		return fmt.Errorf(`task: spec: the task has %d dependencies ("after"), but at most %d are allowed`, len(s.After), MaxAfter)
	}
	for _, a := range s.After {
		if _, ok := ParseSeq(string(a.Task)); !ok {
			return fmt.Errorf("task: spec: after: %.40q is not a task ID: want task-0000000042", string(a.Task))
		}
		switch a.If {
		case "", IfDone, IfAny, IfFailed:
		default:
			return fmt.Errorf(`task: spec: after: the field "if" is %.40q, want %q, %q or %q`, string(a.If), IfDone, IfAny, IfFailed)
		}
	}
	return nil
}

// ControlStart is the control request by which release 1.0.0 starts a workflow. Clients create no such requests, but
// masters execute those that are stored.
//
// The request has [Spec].Held set, and the workflow's tasks have its ID in [Spec].HeldWith. When it is released, it ends
// as [StatusDone], and the tasks can start. If the request is cancelled or expires, all the tasks end as
// [StatusSkipped].
const ControlStart = "start"

func (s *Spec) validateHeldWith() error {
	if _, ok := ParseSeq(string(s.HeldWith)); s.HeldWith != "" && !ok {
		return fmt.Errorf("task: spec: held_with: %.40q is not a task ID: want task-0000000042", string(s.HeldWith))
	}
	return nil
}

// Before returns all of the task's dependencies: the entries of s.After and s.Behind, the tasks that a debounced
// task follows, and s.HeldWith if it is set.
func (s Spec) Before() []After {
	earlier := s.Behind.IDs()
	if s.Debounce != nil {
		earlier = append(earlier, s.Debounce.Follows...)
	}
	s.After = s.After[:len(s.After):len(s.After)]
	for _, id := range earlier {
		s.After = append(s.After, After{Task: id, If: IfAny})
	}
	if s.HeldWith == "" {
		return s.After
	}
	return append(s.After[:len(s.After):len(s.After)], After{Task: s.HeldWith, If: IfDone})
}
