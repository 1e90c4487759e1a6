package records

import "fmt"

// This file holds what the master stores and reports about order keys. Reports name tasks instead of keys.

const (
	// OrderKeyCapability is required by every task that has an order key.
	OrderKeyCapability = "order"

	// OrderReleasedName is the child znode of a failed task that has stopped blocking its order key.
	OrderReleasedName = "order-released"
)

// An OrderWait describes why a task does not have its order key.
type OrderWait struct {
	Task   string `json:"task,omitempty"`   // the full ID of the task that has the key; empty while the master loads tasks
	Status string `json:"status,omitempty"` // the final state of that task, if it has failed

	InWorkflow bool `json:"in_workflow,omitempty"` // that task is a step of an unfinished workflow

	Deadlock string `json:"deadlock,omitempty"` // describes the [Deadlock] of the task that has the key, if any
}

// MaxOrderListed is the maximum length of [OrderReport].Oldest.
const MaxOrderListed = 5

// An OrderReport describes the order keys that failed tasks or deadlocks block.
type OrderReport struct {
	Blocked int            `json:"blocked"`
	Oldest  []OrderBlocker `json:"oldest,omitempty"`

	Deadlocks []Deadlock `json:"deadlocks,omitempty"`
}

// An OrderBlocker is a failed task that blocks its order key.
type OrderBlocker struct {
	Task    string `json:"task"`    // the short ID
	Waiting int    `json:"waiting"` // the number of later tasks with the key

	InWorkflow bool `json:"in_workflow,omitempty"` // the task is a step of an unfinished workflow
}

// OrderInWorkflowSuffix ends the pending reason of a task whose blocker is a step of an unfinished workflow.
const OrderInWorkflowSuffix = " in an unfinished workflow"

// OrderRemedy returns the commands that unblock a key. A step of an unfinished workflow cannot be removed.
func OrderRemedy(blocker string, inWorkflow bool) string {
	if inWorkflow {
		return "mw retry " + blocker
	}
	return fmt.Sprintf("mw resume %s, or mw rm %[1]s", blocker)
}

// An OrderProblem is a warning for "mw status" and "mw doctor".
type OrderProblem struct{ Task, Text, Remedy string }

// Problems returns one warning for each listed blocker, and for the first deadlocks.
func (r OrderReport) Problems() (problems []OrderProblem) {
	for i, b := range r.Oldest {
		text := fmt.Sprintf("task %s failed and blocks its order key (%d waiting)", b.Task, b.Waiting)
		if i == len(r.Oldest)-1 && r.Blocked > len(r.Oldest) {
			text += fmt.Sprintf(", one of %d blocked keys", r.Blocked)
		}
		problems = append(problems, OrderProblem{b.Task, text, OrderRemedy(b.Task, b.InWorkflow)})
	}
	for _, d := range r.Deadlocks[:min(len(r.Deadlocks), MaxOrderListed)] {
		problems = append(problems, OrderProblem{d.Victim(), d.String(), "mw cancel " + d.Victim()})
	}
	return problems
}
