package slurm

import (
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A State is the long name of a job's state.
type State string

// The states that a task can have.
const (
	Pending     State = "PENDING"
	Running     State = "RUNNING"
	Completing  State = "COMPLETING"
	Completed   State = "COMPLETED"
	Failed      State = "FAILED"
	Timeout     State = "TIMEOUT"
	Cancelled   State = "CANCELLED"
	Preempted   State = "PREEMPTED"
	NodeFail    State = "NODE_FAIL"
	OutOfMemory State = "OUT_OF_MEMORY"
	Deadline    State = "DEADLINE"
)

// stateCodes maps all states of Slurm to their short names. Filters accept those that no task can have.
var stateCodes = map[State]string{
	Pending: "PD", Running: "R", Completing: "CG", Completed: "CD", Failed: "F", Timeout: "TO", Cancelled: "CA",
	NodeFail: "NF", OutOfMemory: "OOM", Deadline: "DL", Preempted: "PR",
	"SUSPENDED": "S", "BOOT_FAIL": "BF", "CONFIGURING": "CF", "RESIZING": "RS", "RESV_DEL_HOLD": "RD", "REQUEUED": "RQ",
	"REQUEUE_FED": "RF", "REQUEUE_HOLD": "RH", "REVOKED": "RV", "SIGNALING": "SI", "SPECIAL_EXIT": "SE", "STAGE_OUT": "SO", "STOPPED": "ST",
}

// Ended reports whether the state is final.
func (s State) Ended() bool { return s != Pending && s != Running && s != Completing }

// parseStates parses long or short state names, in any case. The name "all" selects every state.
func parseStates(names []string) (states []State, err error) {
	for _, name := range names {
		before := len(states)
		for state, code := range stateCodes {
			if strings.EqualFold(name, "all") || strings.EqualFold(name, code) || strings.EqualFold(name, string(state)) {
				states = append(states, state)
			}
		}
		if len(states) == before {
			return nil, fmt.Errorf("Invalid job state specified: %.40s", name)
		}
	}
	return states, nil
}

// stateOf converts the phase of a task or element. An unknown final state is a failure, because some
// tools treat every state that they do not know as a success.
func stateOf(phase string, last task.Attempt) State {
	switch phase {
	case submit.StateWaiting, submit.StateHeld, submit.StateAssigned:
		return Pending
	case submit.StateRunning:
		return Running
	case submit.StateCancelling:
		return Completing
	}
	switch task.Status(phase) {
	case task.StatusDone:
		return Completed
	case task.StatusTimedOut:
		return Timeout
	case task.StatusCancelled, task.StatusSkipped:
		if warning.Has(last, warning.PreemptedCancelled) {
			return Preempted
		}
		return Cancelled
	case task.StatusLost, task.StatusDead:
		return NodeFail
	case task.StatusExpired:
		return Deadline
	}
	if attempts.IsOutOfMemory(last.Error) {
		return OutOfMemory
	}
	return Failed
}
