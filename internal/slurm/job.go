package slurm

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Job is one row of Slurm's listings: a task, one array element, or the elements of an array that
// have not started.
type Job struct {
	Task *ops.Task

	// Positions holds the array elements that the row stands for. It is nil for a whole task.
	Positions []array.Range

	State      State
	Node       string   // the node that runs the script
	OtherNodes []string // of a multi-node job
	NodeSlots  int      // the slots of all nodes of a running exclusive job; 0 if unknown
	Start, End time.Time
	Last       task.Attempt // the last finished attempt

	// Blockers lists the unfinished dependencies of a pending job.
	Blockers []task.ID

	Partition     task.Queue // the current settings of the job's queue, if they were read
	ExpectedStart time.Time  // of a pending job; zero if unknown
	Causes        []string   // of a pending job; see ops.Explanation

	grouped bool // the row stands for elements that have not started
}

// NewJob returns the row of a whole task. The caller sets the start of a running job.
func NewJob(t *ops.Task) Job {
	j := Job{Task: t, State: stateOf(t.Phase, t.Last)}
	switch {
	case j.State.Ended():
		j.setAttempt(t.Last)
	case j.State != Pending:
		j.Node = task.InstanceName(t.Worker)
	}
	return j
}

// NewElementJob returns the row of the array element at the given position.
func NewElementJob(t *ops.Task, position int, e ops.Element) Job {
	j := Job{Task: t, Positions: []array.Range{{First: position, Last: position}}, Node: task.InstanceName(e.Worker)}
	if e.Record != nil {
		j.Last = *e.Record
	}
	if j.State = stateOf(e.State, j.Last); j.State.Ended() {
		j.setAttempt(j.Last)
	} else if e.Progress != nil {
		j.Start = e.Progress.Started
	}
	return j
}

// NewGroupJob returns the row of array elements that have not started.
func NewGroupJob(t *ops.Task, positions []array.Range) Job {
	j := Job{Task: t, Positions: positions, State: Pending, grouped: true}
	if !t.Ended.IsZero() {
		j.State, j.End = Cancelled, t.Ended
	}
	return j
}

func (j *Job) setAttempt(a task.Attempt) {
	j.Last, j.Node, j.Start, j.End = a, task.InstanceName(a.Worker), a.Started, cmp.Or(a.Ended, j.Task.Ended)
	if a.Allocation != nil {
		for instance := range strings.FieldsSeq(a.Allocation.OtherNodes) {
			j.OtherNodes = append(j.OtherNodes, task.InstanceName(instance))
		}
	}
}

// Split returns one row for each element of a row from [NewGroupJob], and any other row unchanged.
func (j Job) Split() (rows []Job) {
	if !j.grouped {
		return []Job{j}
	}
	for _, r := range j.Positions {
		for position := r.First; position <= r.Last; position++ {
			one := j
			one.Positions, one.grouped = []array.Range{{First: position, Last: position}}, false
			rows = append(rows, one)
		}
	}
	return rows
}

// ID returns the job's ID: 42, 42_7 or 42_[8-20%4].
func (j Job) ID() string {
	switch {
	case j.Positions == nil:
		return j.Task.ID.Short()
	case j.grouped:
		return j.Task.ID.Short() + "_[" + j.indexes() + "]"
	}
	return j.Task.ID.Short() + "_" + j.indexes()
}

// number returns the numeric ID that the job receives in SLURM_JOB_ID.
func (j Job) number() string {
	if j.Positions == nil || j.grouped {
		return j.Task.ID.Short()
	}
	return fmt.Sprintf("%s%0*d", j.Task.ID.Short(), elementDigits, j.Task.Spec.Array.Number(j.Positions[0].First))
}

// indexes returns the element numbers of the row, or "" for a whole task.
func (j Job) indexes() string {
	shape := j.Task.Spec.Array
	var ranges []string
	for _, r := range j.Positions {
		ranges = append(ranges, rangeText(shape.Number(r.First), shape.Number(r.Last), shape.Step))
	}
	text := strings.Join(ranges, ",")
	if j.grouped && shape.Together > 0 {
		text += "%" + strconv.Itoa(shape.Together)
	}
	return text
}

// compareIDs orders rows by task, and then by element.
func compareIDs(a, b Job) int {
	first := func(j Job) int {
		if j.Positions == nil {
			return -1
		}
		return j.Positions[0].First
	}
	return cmp.Or(task.CompareIDs(a.Task.ID, b.Task.ID), cmp.Compare(first(a), first(b)))
}

func (j Job) name() string { return cmp.Or(j.Task.Spec.Name, j.Task.Command) }

func (j Job) user() string { return cmp.Or(j.Task.Owner, "nobody") }

// variable returns one of the variables that sbatch stores in the spec, or "".
func (j Job) variable(name string) string { return j.Task.Spec.Env[name] }

// Account returns the job's account, or "".
func (j Job) Account() string { return j.variable(records.AccountVariable) }

func (j Job) count(variable string) int {
	n, _ := strconv.Atoi(j.variable(variable))
	return max(n, 1)
}

func (j Job) nodes() int { return max(j.Task.Spec.Nodes, 1) }

// nodeList returns the job's nodes in range syntax.
func (j Job) nodeList() string {
	return notation.CompressHosts(append([]string{j.Node}, j.OtherNodes...))
}

func (j Job) cpus() int { return j.allocated().CPUs }

// TimeLimit returns the job's own time limit, or else the limit that its partition imposes. 0 means none.
func (j Job) TimeLimit() time.Duration {
	return time.Duration(cmp.Or(j.allocated().Timeout, placement.ImposedTimeout(&j.Partition, 0)))
}

func (j Job) elapsed(now time.Time) time.Duration {
	if j.Start.IsZero() {
		return 0
	}
	return max(0, cmp.Or(j.End, now).Sub(j.Start))
}

func (j Job) resources() string { return tresText(j.allocated()) }

// sizeText formats bytes in the largest unit that needs no fraction.
func sizeText(bytes int64) string {
	n, unit := bytes>>10, 0
	for ; n > 0 && n%1024 == 0 && unit < 3; unit++ {
		n /= 1024
	}
	return strconv.FormatInt(n, 10) + "KMGT"[unit:unit+1]
}

// ExitCode returns the exit code of the job's script, and the signal that killed it.
func (j Job) ExitCode() (code, signal int) {
	switch a := j.Last; {
	case !j.State.Ended():
		return 0, 0
	case a.Signal != "":
		return 0, cmp.Or(max(a.Exit-128, 0), int(unix.SignalNum(a.Signal))) // The API omits the code of a stopped attempt.
	case a.Exit == 0 && j.State == Failed: // The job's record is not available.
		return 1, 0
	}
	return j.Last.Exit, 0
}

func (j Job) exitText() string {
	code, signal := j.ExitCode()
	return fmt.Sprintf("%d:%d", code, signal)
}

// reason returns the code that explains the job's state. "mw explain" has the details.
func (j Job) reason(now time.Time) string {
	t := j.Task
	switch {
	case t.State == string(task.StatusSkipped):
		return "DependencyNeverSatisfied"
	case j.State != Pending:
		return cmp.Or(map[State]string{Failed: "NonZeroExitCode", Timeout: "TimeLimit", OutOfMemory: "OutOfMemory", NodeFail: "NodeDown", Deadline: "DeadLine"}[j.State], "None")
	case t.State == submit.StateHeld:
		return "JobHeldUser"
	case placement.ExceedsMaxTimeout(&j.Partition, t.Spec.Timeout):
		return "PartitionTimeLimit"
	case len(j.Blockers) > 0:
		return "Dependency"
	case t.Next.After(now):
		return "BeginTime"
	case t.Spec.Array != nil && t.Spec.Array.Together > 0 && t.ElementsRunning >= t.Spec.Array.Together:
		return "JobArrayTaskLimit"
	}
	for _, cause := range j.Causes {
		if code, ok := reasonCodes[placement.Cause(cause)]; ok {
			return code
		}
	}
	return "Resources"
}

// reasonCodes maps the scheduler's causes to Slurm's reason codes. The other causes are a lack of resources.
var reasonCodes = map[placement.Cause]string{
	placement.OrderKey:     "Dependency",
	placement.QueuePaused:  "PartitionDown",
	placement.QueueTimeout: "PartitionTimeLimit",
	placement.QueueLimit:   "QOSJobLimit",
	placement.OwnerLimit:   "AssociationJobLimit",
	placement.OwnerQuota:   "AssociationResourceLimit",
	placement.ClusterLimit: "Licenses",
	placement.NoWorker:     "ReqNodeNotAvail",
	placement.Parked:       "SystemFailure",
	placement.Unsupported:  "SystemFailure",
}

// NeedsCauses reports whether only the scheduler knows why the job is pending.
func (j Job) NeedsCauses(now time.Time) bool { return j.reason(now) == "Resources" }

// dependency formats the unfinished dependencies, as in "afterok:41(unfulfilled)".
func (j Job) dependency() string {
	var parts []string
	for _, a := range ops.Dependencies(j.Task.Spec) {
		kind := cmp.Or(map[task.Ending]string{task.IfAny: "afterany", task.IfFailed: "afternotok"}[a.If], "afterok")
		if a.Each == task.EachElement {
			kind = "aftercorr"
		}
		if slices.Contains(j.Blockers, a.Task) {
			parts = append(parts, kind+":"+a.Task.Short()+"(unfulfilled)")
		}
	}
	return strings.Join(parts, ",")
}

// command returns the path of the job's script, or the command of a task that sbatch did not submit.
func (j Job) command() string {
	if _, ok := j.Task.Spec.Env[outputVariable]; ok {
		return j.variable(commandVariable)
	}
	spec := j.Task.Spec
	spec.Name = ""
	if text := jobscript.Text(spec); text != "" || j.Task.SpecGone {
		return text
	}
	return ops.PrivateCommand
}

// file returns the path that the file name pattern in a variable stands for, or "".
func (j Job) file(variable string) string {
	pattern := j.variable(variable)
	if pattern == "" {
		return ""
	}
	index := "4294967294" // Slurm's value for a job without an index
	if j.Positions != nil && !j.grouped {
		index = j.indexes()
	}
	name := strings.NewReplacer("%%", "%", "%j", j.number(), "%J", j.number(), "%A", j.Task.ID.Short(), "%a", index, "%x", j.name(), "%u", j.variable("SLURM_JOB_USER")).Replace(pattern)
	if path.IsAbs(name) {
		return name
	}
	return path.Join(j.Task.Spec.Dir, name)
}
