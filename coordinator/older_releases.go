package coordinator

import (
	"net/http"

	"github.com/mwqueue/mw/internal/sys/httpguard"
	"github.com/mwqueue/mw/task"
)

// The declarations in this file have moved to other packages, mostly to [task]. They are kept for
// compatibility.

// Deprecated: use [task.ID].
type TaskID = task.ID

// Deprecated: use [task.ParseID].
func ParseTaskID(s string) (TaskID, error) { return task.ParseID(s) }

// Deprecated: use [task.CompareIDs].
func CompareTaskIDs(a, b TaskID) int { return task.CompareIDs(a, b) }

// Deprecated: use [task.Seq].
type Seq = task.Seq

// Deprecated: use [task.ParseSeq].
func ParseTaskSeq(name string) (Seq, bool) { return task.ParseSeq(name) }

// Deprecated: use [task.ParseSequential].
func ParseSeq(prefix, name string) (n Seq, ok bool) { return task.ParseSequential(prefix, name) }

// Deprecated: use the constants of [task].
const (
	MasterPath  = task.MasterPath
	WorkersPath = task.WorkersPath
	TasksPath   = task.TasksPath
	AssignPath  = task.AssignPath
	TaskPrefix  = task.PathPrefix
	StatusName  = task.StatusName
	MaxAttempts = task.MaxAttempts
	SuspectLost = task.SuspectLost
)

// Deprecated: use [task.Path].
func TaskPath(id TaskID) string { return task.Path(id) }

// Deprecated: use [task.AttemptPath].
func AttemptPath(id TaskID, n int) string { return task.AttemptPath(id, n) }

// Deprecated: use [task.StatusPath].
func StatusPath(id TaskID) string { return task.StatusPath(id) }

// Deprecated: use [task.WorkerPath].
func WorkerPath(instance string) string { return task.WorkerPath(instance) }

// Deprecated: use [task.AssignmentsPath].
func AssignmentsPath(instance string) string { return task.AssignmentsPath(instance) }

// Deprecated: use [task.AssignmentPath].
func AssignmentPath(instance string, id TaskID) string { return task.AssignmentPath(instance, id) }

// Deprecated: use [task.AttemptNumber].
func ParseAttempt(name string) (n int, ok bool) { return task.AttemptNumber(name) }

// Deprecated: use [task.LastAttempt].
func LastAttempt(names []string) int { return task.LastAttempt(names) }

// Deprecated: use [task.NewInstance].
func NewInstance(name string) string { return task.NewInstance(name) }

// Deprecated: use [task.InstanceName].
func InstanceName(instance string) string { return task.InstanceName(instance) }

// Deprecated: use [task.Spec].
type Spec = task.Spec

// Deprecated: use [task.ParseSpec].
func ParseSpec(data []byte) (Spec, error) { return task.ParseSpec(data) }

// Deprecated: use [task.Duration].
type Duration = task.Duration

// Deprecated: use [task.Assignment].
type Assignment = task.Assignment

// Deprecated: use [task.ParseAssignment].
func ParseAssignment(data []byte) Assignment { return task.ParseAssignment(data) }

// Deprecated: use [task.Attempt].
type Attempt = task.Attempt

// Deprecated: use [task.ParseAttempt].
func ParseAttemptData(data []byte) Attempt { return task.ParseAttempt(data) }

// Deprecated: use [task.Tail].
type Tail = task.Tail

// Deprecated: use [task.Outcome].
type Outcome = task.Outcome

// Deprecated: use the constants of [task].
const (
	OutcomeDone        = task.OutcomeDone
	OutcomeFailed      = task.OutcomeFailed
	OutcomeTimedOut    = task.OutcomeTimedOut
	OutcomeCancelled   = task.OutcomeCancelled
	OutcomeLost        = task.OutcomeLost
	OutcomeInterrupted = task.OutcomeInterrupted
)

// Deprecated: use [task.Status].
type Status = task.Status

// Deprecated: use [task.ParseStatus].
func ParseStatus(data []byte) Status { return task.ParseStatus(data) }

// Deprecated: use the constants of [task].
const (
	StatusDone      = task.StatusDone
	StatusFailed    = task.StatusFailed
	StatusTimedOut  = task.StatusTimedOut
	StatusCancelled = task.StatusCancelled
	StatusDead      = task.StatusDead
)

// Deprecated: use [task.Registration].
type Registration = task.Registration

// Deprecated: use [task.ParseRegistration].
func ParseRegistration(data []byte) Registration { return task.ParseRegistration(data) }

// Deprecated: use [task.NextSeq].
func Created(stat Stat, near Seq) Seq { return task.NextSeq(stat.Cversion, stat.NumChildren, near) }

// Deprecated: use [task.NextSeqAmong].
func CreatedAmong(stat Stat, prefix string, names []string) Seq {
	return task.NextSeqAmong(stat.Cversion, stat.NumChildren, prefix, names)
}

// Deprecated: use [task.NextSeqAmong].
func TasksCreated(stat Stat, names []string) Seq {
	return CreatedAmong(stat, task.IDPrefix, names)
}

// Deprecated: use [httpguard.CheckHost].
func CheckHost(to http.Handler, addrs ...string) http.Handler {
	return httpguard.CheckHost(to, addrs...)
}

// Deprecated: use [httpguard.IsHost].
func IsHost(host string, addrs ...string) bool { return httpguard.IsHost(host, addrs...) }

// Deprecated: use [httpguard.LimitRequests].
func LimitRequests(n int, to http.Handler) http.Handler { return httpguard.LimitRequests(n, to) }
