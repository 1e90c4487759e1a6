package records

// This file names the variables in a spec with which "mw each" asks workers to behave like GNU parallel.

// GNU parallel sets these variables for each job. If an array's spec has one of them with an empty value, the
// worker fills it in for each element.
const (
	GNUSequenceVariable = "PARALLEL_SEQ"
	GNUSlotVariable     = "PARALLEL_JOBSLOT"
)

// GNUUnsupportedVariables lists GNU parallel's other variables for a job. They describe its own process and its ssh logins.
const GNUUnsupportedVariables = "PARALLEL_PID PARALLEL_TMP PARALLEL_SSHHOST PARALLEL_SSHLOGIN PARALLEL_HOSTGROUPS PARALLEL_ARGHOSTGROUPS"

// ImpliedShellVariable is set in a spec whose shell is the submitter's own, and was not chosen for the task.
// A worker that lacks this shell uses its default shell, with a warning.
const ImpliedShellVariable = "MW_IMPLIED_SHELL"
