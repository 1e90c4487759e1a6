package retries

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// This file decides which work a repair runs again. It is pure.
//
// The rule is that the outcome after a repair equals the outcome of a fresh run in which the failure did
// not happen. Unsuccessful work therefore runs again, and so does everything downstream of it. All other
// work is reused, except for a setup that a finally step has undone.

// A PlanRequest holds the options of a repair. The zero value resumes the work unchanged.
type PlanRequest struct {
	Changes   Changes
	From      []string   // steps that run again even if they have succeeded
	FromStart bool       // all of the work runs again, and nothing is reused
	File      *task.Spec // a corrected workflow, with a plan
	Current   bool       // the present definition of a run's schedule corrects the run
	Original  bool       // the run's own definition and uploads run again, although the user has replaced them
	Reuse     bool       // successful work is reused, although a cleanup may have removed it
	DryRun    bool       // nothing is submitted

	// Retry makes successful work start over, unless From is set. It is the only difference between a retry and a resume.
	Retry bool

	// Matched is true if the IDs come from a filter or a listing. It is false if a user has typed them.
	Matched bool

	// ContinuesAfter is set if the request repeats an interrupted request. It is the task that was the newest before that
	// request, so the later retries count as the request's own.
	ContinuesAfter task.ID

	Local LocalInputs

	// Renewed maps tasks outside the workflow to the retries that the same repair has submitted.
	Renewed map[task.ID]task.ID
}

// StartsOver reports whether all of the work runs again.
func (r PlanRequest) StartsOver(hasSucceeded bool) bool {
	return r.FromStart || r.Retry && hasSucceeded && len(r.From) == 0
}

// HasSubmitted reports whether a retry may be the work of the interrupted request that r completes.
func (r PlanRequest) HasSubmitted(retry task.ID) bool {
	return r.ContinuesAfter != "" && retry != "" && task.CompareIDs(retry, r.ContinuesAfter) > 0
}

// Requested is the [Decision].Reason of work that the request itself runs again.
const Requested = "requested"

// ErrNoStep reports that [PlanRequest].From names an unknown step.
var ErrNoStep = errors.New("has no step")

// A NodeState classifies finished work.
type NodeState int

const (
	NodeUnsuccessful NodeState = iota
	NodeSucceeded
	NodeAccepted // the work was not needed, or was allowed to fail
)

// A Node is a step or a task, together with its retries.
type Node struct {
	Name  string
	Task  task.ID
	State NodeState
	After []Edge

	Status           task.Status
	Elements, Undone int    // the number of an array's elements, and how many of them have not succeeded
	Forced           string // the reason why the node must run whatever its state, if any
	Conditional      bool   // the node has a condition, or runs only after a failure

	Finally  bool
	UndoneBy string // the finally step that names this node as its setup and has run, if any
	Teardown string // a finally step that names this node as its setup, even if it has not run

	// OutlivesSetup is set if the node's success stays valid although a setup before it was undone. That is the rule
	// of version 2, in which a finally step lists everything that it undoes.
	OutlivesSetup bool

	Restores bool // see [task.Spec].Restores
}

// An Edge is a dependency on an earlier node.
type Edge struct {
	Node        int
	ElementWise bool // see [task.EachElement]
	Outdated    bool // the dependent has seen a failure or data that a retry has replaced since
	AcceptsSkip bool // the dependent runs even if the dependency is skipped
	TornDown    bool // the dependency is the dependent's setup, and the dependent has succeeded in undoing it
}

// An Action is what a repair does with a node.
type Action string

const (
	ActionReuse    Action = "reuse"
	ActionComplete Action = "complete" // only the unsuccessful elements run
	ActionRun      Action = "run"
	ActionDrop     Action = "drop" // the corrected workflow lacks the step
)

// A Decision is one line of a repair's plan.
type Decision struct {
	Name   string  `json:"name"`           // The name of the step or task.
	Task   task.ID `json:"task,omitempty"` // The existing task. It is empty for a new step.
	Action Action  `json:"action"`         // One of "reuse", "run", "complete" (only the unsuccessful elements run) and "drop".
	Reason string  `json:"reason"`         // Why the action was chosen, for display.

	Repeats bool      `json:"repeats,omitempty"` // Work that has succeeded runs again.
	Held    bool      `json:"held,omitempty"`    // The new task waits until it is released.
	At      time.Time `json:"at,omitzero"`       // The earliest start time of the new task.

	Conditional bool `json:"conditional,omitempty"` // A condition may skip the new task.

	// Elements counts the elements that run again, if the action is "complete".
	Elements int `json:"elements,omitempty"`

	// ReusedElements counts the elements that do not run again, if the action is "complete".
	ReusedElements int `json:"reused_elements,omitempty"`

	// StaleInput is true if the node is downstream of successful work that runs again.
	StaleInput bool `json:"-"`

	// NeedsSetup is true if the node is downstream of a setup that runs again after its teardown.
	NeedsSetup bool `json:"-"`

	// Restores is true if the node runs only because it was undone, in this run or in an earlier run.
	Restores bool `json:"-"`

	// Unrequested is true if a step is new or changed, or repeats successful work, although neither it nor a step upstream
	// of it is in [PlanRequest].From.
	Unrequested bool `json:"-"`

	repeat setupRepeat
}

// Runs reports whether the decision creates a task.
func (d Decision) Runs() bool { return d.Action == ActionRun || d.Action == ActionComplete }

// Journal returns the [task.Spec].Journal of the task that replaces the given run. Stored steps are not reused if they
// belong to a success, or may depend on an input that is computed again.
func (d Decision) Journal(run task.ID, spec *task.Spec) task.ID {
	if d.Repeats || d.StaleInput || spec.Array != nil || spec.AwaitsItems() {
		return ""
	}
	return cmp.Or(spec.Journal, run)
}

// Plan returns one decision per node. Every node must come after its dependencies.
func Plan(nodes []Node) []Decision {
	plan, repeats := make([]Decision, len(nodes)), make([]setupRepeat, len(nodes))
	for changed := true; changed; changed = findUndoneSetups(nodes, plan, repeats) {
		for i, n := range nodes {
			plan[i] = decideAction(n, repeats[i], plan)
		}
	}
	return plan
}

// A setupRepeat is the reason why a setup runs again after its teardown.
type setupRepeat int

const (
	notRepeated setupRepeat = iota
	forTeardown             // only the teardown needs the setup, so the other dependents are reused
	forWork                 // what the setup had created is gone, so all its dependents run again
)

// findUndoneSetups marks the undone setups that the plan needs. It reports whether it has changed a mark.
func findUndoneSetups(nodes []Node, plan []Decision, repeats []setupRepeat) (changed bool) {
	needs := make([]setupRepeat, len(nodes))
	for i, n := range slices.Backward(nodes) {
		for _, e := range n.After {
			switch {
			case !n.Finally && (plan[i].Runs() || needs[i] == forWork):
				needs[e.Node] = forWork
			case e.TornDown && plan[i].Runs():
				needs[e.Node] = max(needs[e.Node], forTeardown)
			}
		}
		if plan[i].Action == ActionComplete { // The teardown has also undone the successful elements.
			needs[i] = forWork
		}
		if n.UndoneBy != "" && needs[i] > repeats[i] {
			repeats[i], changed = needs[i], true
		}
	}
	return changed
}

func decideAction(n Node, repeat setupRepeat, earlier []Decision) Decision {
	d := Decision{Name: n.Name, Task: n.Task, Action: ActionRun, Reason: string(n.Status)}
	incomplete, invalid := n.State == NodeUnsuccessful, ""
	for _, e := range n.After {
		input := earlier[e.Node]
		if !n.Finally && (input.repeat == forTeardown || input.Restores && n.OutlivesSetup) {
			input.Action, input.Repeats, input.Conditional = ActionReuse, false, false
		}
		d.NeedsSetup = d.NeedsSetup || input.NeedsSetup || input.repeat != notRepeated || input.Restores
		n.Conditional = n.Conditional || input.Conditional && !e.AcceptsSkip
		d.StaleInput = d.StaleInput || input.Repeats || input.StaleInput
		switch {
		case input.Action == ActionComplete && e.ElementWise: // the inputs of successful elements stay the same
			incomplete = n.State != NodeSucceeded
		case input.Runs():
			invalid = cmp.Or(invalid, "depends on "+input.Name)
		case e.Outdated:
			invalid = cmp.Or(invalid, input.Name+" was retried")
		}
	}
	hasSuccess := n.hasSuccess()
	switch {
	case n.Forced != "" || invalid != "":
		d.Reason, d.Repeats = cmp.Or(n.Forced, invalid), hasSuccess
	case repeat != notRepeated && (hasSuccess || !incomplete):
		d.Reason, d.Repeats, d.repeat = n.UndoneBy+" has undone it", hasSuccess, repeat
	case !incomplete:
		d.Action = ActionReuse
	case hasSuccess && n.Undone > 0:
		d.Action, d.Reason = ActionComplete, fmt.Sprintf("%d of %d elements did not succeed", n.Undone, n.Elements)
		d.Elements, d.ReusedElements = n.Undone, n.Elements-n.Undone
	}
	isUnchanged := n.Forced == "" && invalid == ""
	d.Restores = isUnchanged && (incomplete && n.Restores || !incomplete && d.repeat != notRepeated)
	d.Conditional = n.Conditional && d.Runs()
	return d
}

// hasSuccess reports whether the node, or one of its elements, has succeeded.
func (n *Node) hasSuccess() bool { return n.State == NodeSucceeded || n.Undone < n.Elements }

// SetOutcome fills in the node's state.
func (n *Node) SetOutcome(o Outcome) {
	if n.Status = o.Status; o.Succeeded() {
		n.State = NodeSucceeded
	}
	for _, s := range o.Elements {
		if n.Elements += s.Len(); s.Status != task.StatusDone {
			n.Undone += s.Len()
		}
	}
}

// KeepGates gives a retry the hold of its original, and the original's start time if that has not come.
func KeepGates(retry, original task.Spec, submitted, now time.Time) task.Spec {
	retry.Held = retry.Held || original.Held
	isTimed := original.Debounce == nil && original.DelayAfter == 0 && (original.Delay > 0 || !original.At.IsZero())
	if at := original.Starts(submitted); isTimed && at.After(now) {
		retry.At, retry.Delay = at.UTC(), 0
	}
	return retry
}

// Earlier returns the run that may hold the elements that an array lacks, or "" if there is none.
func Earlier(id task.ID, spec task.Spec) task.ID {
	earlier := cmp.Or(spec.RetryOf, spec.RetryRoot)
	isRedefined := spec.RetryFresh || spec.StepOf != "" && spec.RetryOf == "" && !spec.RetryPartial && !spec.RetryRemaining
	if spec.Array == nil || !spec.Array.Chosen || earlier == "" || isRedefined || task.CompareIDs(earlier, id) >= 0 {
		return ""
	}
	return earlier
}
