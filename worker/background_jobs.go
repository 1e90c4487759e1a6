package worker

import (
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
)

// jobWait returns how long the attempt's background jobs may outlast its command. It is 0 for a job script, whose
// processes end with the script, as in Slurm.
func (w *Worker) jobWait(a *attempt) time.Duration {
	_, isScript := workflow.ScriptCommand(a.spec.Argv)
	if isScript || a.isShare || a.spec.Nodes > 0 && isSlurmJob(&a.spec) {
		return 0
	}
	return w.grace(a)
}

// recordLeftovers records the processes that were killed after the command's own exit. A killed background job fails
// a success, unless wait is 0.
func (e *commandEnd) recordLeftovers(r *task.Attempt, wait time.Duration) {
	// The command's own work is complete if the timeout has only cut short the wait.
	isCutShort := r.Outcome == task.OutcomeTimedOut && e.Code == 0 && wait > 0 && !e.JobsFinished
	if e.Leftovers == 0 || e.Signal != 0 || e.cause != nil && !isCutShort || e.Revoked {
		return
	}
	killed := "killed 1 process that the command left running"
	if e.Leftovers > 1 {
		killed = fmt.Sprintf("killed %d processes that the command left running", e.Leftovers)
	}
	const remedy = `; end the command with "wait" to let background jobs finish`
	switch {
	case isCutShort:
		r.Permanent, r.Error = true, strings.TrimPrefix(r.Error+"; "+killed+remedy, "; ")
	case e.JobsFinished: // Only daemons were left, for which a shell cannot wait.
		warning.Add(r, task.Warning{Code: warning.LeftoverProcesses, Message: killed + " as a daemon"})
	case wait > 0 && r.Outcome == task.OutcomeDone:
		failSuccess(r, killed+remedy+`, or stop them with "kill"`)
	default:
		warning.Add(r, task.Warning{Code: warning.LeftoverProcesses, Message: killed + remedy})
	}
}
