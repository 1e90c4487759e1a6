package task

import (
	"math"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/records/secret"
)

// The queue's top-level znodes.
const (
	MasterPath  = "/master"
	WorkersPath = "/workers"
	TasksPath   = "/tasks"
	AssignPath  = "/assign"
	KeysPath    = "/keys"
	HistoryPath = "/history"
	RetriesPath = "/retries"
	QueuesPath  = "/queues"
	LimitsPath  = "/limits"

	SchedulesPath = "/schedules"

	AccessPath = "/access" // maps roles to identities; see [Identities]

	// Parent znodes for the locks and groups that clients create. They are needed because clients
	// may not create top-level znodes.
	LocksPath  = "/locks"
	GroupsPath = "/groups"
)

// Roots returns the top-level znodes that every queue has, in creation order.
func Roots() []string {
	return []string{WorkersPath, TasksPath, KeysPath, QueuesPath, LimitsPath, SchedulesPath, AssignPath, LocksPath, GroupsPath, secret.SharedPath, limits.OwnersPath}
}

// Znode names and parts of names.
const (
	IDPrefix   = "task-"  // starts every task ID; ZooKeeper appends the number
	StatusName = "status" // the child of a task that holds its final state
	HeldName   = "held"   // the child of a task that holds its hold flag; see [ParseHeld]

	attemptPrefix = "attempt-"
	CancelSuffix  = ".cancel" // marks an assignment that the worker must cancel
)

// MaxAttempts is the highest attempt number. A znode with a higher number is assumed to be
// hand-made and is ignored.
const MaxAttempts = 1_000_000

// PathPrefix is the path to pass to ZooKeeper's sequential create in order to submit a task.
const PathPrefix = TasksPath + "/" + IDPrefix

// Path returns the path of a task.
func Path(id ID) string { return TasksPath + "/" + string(id) }

// AttemptPath returns the path of a task's n-th attempt.
func AttemptPath(id ID, n int) string { return Path(id) + "/" + AttemptName(n) }

// AttemptName returns the znode name of a task's n-th attempt. It is the inverse of
// [AttemptNumber].
func AttemptName(n int) string { return attemptPrefix + strconv.Itoa(n) }

// StatusPath returns the path of a task's final state.
func StatusPath(id ID) string { return Path(id) + "/" + StatusName }

// HeldPath returns the path of a task's hold flag.
func HeldPath(id ID) string { return Path(id) + "/" + HeldName }

// WorkerPath returns the path of a worker's registration.
func WorkerPath(instance string) string { return WorkersPath + "/" + instance }

// AssignmentsPath returns the parent of a worker's assignments.
func AssignmentsPath(instance string) string { return AssignPath + "/" + instance }

// AssignmentPath returns the path of one assignment.
func AssignmentPath(instance string, id ID) string {
	return AssignmentsPath(instance) + "/" + string(id)
}

// CancelPath returns the path to which the master moves an assignment when its task is cancelled.
// The worker then stops the attempt and reports it.
func CancelPath(instance string, id ID) string { return AssignmentPath(instance, id) + CancelSuffix }

// QueuePath returns the path of a queue's settings.
func QueuePath(name string) string { return QueuesPath + "/" + name }

// LimitPath returns the path of a limit.
func LimitPath(name string) string { return LimitsPath + "/" + name }

// SchedulePath returns the path of a schedule.
func SchedulePath(name string) string { return SchedulesPath + "/" + name }

// HistoryBlockPath returns the path of history block n; see [HistoryOf].
func HistoryBlockPath(n Seq) string { return HistoryPath + "/" + strconv.FormatUint(uint64(n), 10) }

// ParseHistoryBlock parses the znode name of a history block and returns the block number.
func ParseHistoryBlock(name string) (n Seq, ok bool) {
	number, err := strconv.ParseUint(name, 10, 32)
	return Seq(number), err == nil && strconv.FormatUint(number, 10) == name && number <= math.MaxUint32/HistoryBlock
}

// CutCancel removes [CancelSuffix] from an assignment's name, and reports whether the suffix was
// present.
func CutCancel(name string) (unit string, cancelled bool) {
	return strings.CutSuffix(name, CancelSuffix)
}

// KeyPath returns the path of an idempotency key's znode. The znode is named by a hash, because a
// key can be any string.
func KeyPath(key string) string { return KeysPath + "/" + digest([]byte(key)) }

// AttemptNumber parses the name of an attempt znode, such as "attempt-3". ok is false for other
// names and for numbers above [MaxAttempts].
func AttemptNumber(name string) (n int, ok bool) {
	digits, ok := strings.CutPrefix(name, attemptPrefix)
	if !ok {
		return 0, false
	}
	n, err := strconv.Atoi(digits)
	if err != nil || n < 1 || n > MaxAttempts || digits != strconv.Itoa(n) {
		return 0, false
	}
	return n, true
}

// LastAttempt returns the highest attempt number among the names of a task's children, or 0 if
// there are no attempts.
func LastAttempt(names []string) int {
	last := 0
	for _, name := range names {
		if n, ok := AttemptNumber(name); ok {
			last = max(last, n)
		}
	}
	return last
}
