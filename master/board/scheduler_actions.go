package board

import (
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Move is one planned action: a few writes to ZooKeeper that are applied atomically.
type Move struct {
	Kind    Kind
	Unit    Unit
	From    string      // the worker whose assignment is deleted
	To      string      // the worker to which the unit is assigned
	Attempt int         // for Assign, the number of the upcoming attempt; otherwise the number of the attempt that ended
	Lost    int         // the number of earlier lost attempts; set only if the target worker marks tasks as started
	Waited  int64       // seconds since the task became ready; set only when the first attempt is assigned or cancelled
	Spec    task.Inline // optional; the task's spec, which saves the worker and the metrics a read

	Generation int // see [task.Attempt].Generation

	// Outcome is the outcome of the attempt whose worker died. It is empty if the attempt never started;
	// the next attempt then reuses its number.
	Outcome task.Outcome
	Started int64 // when the attempt whose worker died started or else was assigned, in Unix ms; 0 if unknown
	Charged int   // attempts that count against the task's retries, excluding this attempt
	Deaths  int   // workers that died with the task, including this one
	Version int32 // the expected version of the assignment znode that is deleted

	Allocation *task.Allocation // what the attempt whose worker died has occupied

	Safeguards task.Safeguards // set if the move assigns the unit
	Timeout    task.Duration   // see [task.Assignment].Timeout
	LostAfter  task.Duration   // see [task.Assignment].LostAfter
	MarkStart  bool            // see [task.Assignment].MarkStart

	// Reinstates is true if an Assign move repeats an attempt that was recorded as lost. The move deletes that record.
	Reinstates bool

	// Disconnected is true if the move deletes a share whose processes may be alive. If the share has a tolerance,
	// and its version is not Version, the caller must instead set LostAfter and Version, and report Kept.
	Disconnected bool

	Starts   []byte        // the rate-limit state to persist with the assignment; see [task.Started]
	KeyStart *limits.Start // the start under a rate limit per key, to persist with the assignment

	Letters   array.Letters // for Assign of a range, the state codes of its elements; see [array.Owed]
	Failed    int           // for Assign of a range; see [array.Owed]
	Uncharged [][3]int      // for Assign of a range; see [array.Owed]
	Elements  string        // for Requeue of a range, its unreported elements as users write them
	Saving    *Saving       // for SaveElements, the data to write
	Workers   []string      // for EndElements, the workers that must end the elements in Unit; for Assign, the further nodes
	Counts    []byte        // for EndArray; see [task.Attempt].Elements
	Record    *task.Attempt // for EndManaged, the attempt to write
	Edit      *task.Edit    // for Edit, the new values; the caller derives Spec and Version from them

	// Bulk is true if the move does not complete the request that caused it, as with a bulk request. If
	// it is a Retire move, the task is deleted without entering the history.
	Bulk   bool
	Early  bool            // for Cancel and Retire, the task moves to the history as soon as it is cancelled
	Tasks  records.TaskSet // for Erase, the tasks to remove
	Report []byte          // for Confirm of a bulk request, the encoded [records.BulkReport]

	// KeepResultsSince protects a task from a Retire move if the history would drop its result, and if it
	// ended after this time, in Unix milliseconds on ZooKeeper's clock. 0 protects no task. The move's
	// result is then Kept, and KeptBytes holds the task's size.
	KeepResultsSince int64
	KeptBytes        int

	// Reserved is set in a Retire move with the result Kept if no limit applies to the task. The task stays until
	// ReservedUntil, in Unix seconds on ZooKeeper's clock. If that is 0, it stays until the ancestor in Because ends.
	ReservedUntil int64
	ReservedFor   string // the task's owner
	Reserved      bool

	// Needed is set in the first move from [Board.Outgoing]. It lists the finished arrays that must keep
	// their znodes, because their dependents have not finished.
	Needed map[Unit]bool

	// NewFailures is set in the first move too. It lists tasks that have failed and are still in /tasks, because their
	// dependencies and retries can reach the history before they do.
	NewFailures []Unit

	// Directive is the control request that caused a Cancel, CancelRunning, Compensate, Hold or Release move.
	// All of these moves except CancelRunning and Compensate complete the request.
	Directive     Unit
	UnlessRunning bool        // the request in Directive spares a running task
	HoldSaid      bool        // for Hold and Release, whether the unit's hold znode exists
	Paused        bool        // for Hold, whether the hold belongs to the pause of a workflow
	IsShare       bool        // for Unassign, the znode to delete is a worker's share in a multi-node task
	Renamed       bool        // the assignment to delete was renamed by a CancelRunning move
	Status        task.Status // the task's final status; set for EndArray and EndManaged, and for Retire if it is known
	Ended         time.Time   // when the task reached its final status, on ZooKeeper's clock
	Because       Unit        // for Skip, the dependency whose condition was not met
	Zxid          int64       // the zxid of the write, once the move has completed; 0 if unknown
	Why           string      // for Refuse, Skip and Replace, a message for users; for RemoveList, the cause of death; in a failed move, ZooKeeper's error

	Warnings []task.Warning // for EndArray, the array's own warnings and a summary of its elements' warnings
	Warning  string         // the messages of Warnings
}

// Kind is the type of a move.
type Kind uint8

// The types of moves. The documentation of package master lists the writes of each.
const (
	Assign        Kind = iota // assign a waiting unit to a worker
	Reassign                  // move a unit from a dead worker to another worker
	Requeue                   // return a dead worker's unit to its ready queue
	EndDead                   // end a unit because too many workers have died while running it
	EndLost                   // end a unit that runs at most once and whose worker died
	EndExpired                // end an unassigned unit whose deadline has passed
	Unassign                  // delete an obsolete assignment
	RemoveList                // delete a dead worker's empty assignment list
	Deregister                // delete a dead worker's registration before its session expires
	Cancel                    // cancel a unit that is unassigned, or whose worker does not support CancelRunning
	CancelRunning             // order a worker to stop a unit and report the cancellation
	CancelLost                // complete a cancellation whose worker died
	Confirm                   // complete a control request that needs no further action
	Refuse                    // fail a control request that cannot be executed, or a task that cannot be run
	Hold                      // keep a unit from being assigned until it is released
	Release                   // release a held unit
	Skip                      // skip a unit because a dependency's condition was not met
	SaveElements              // persist an array's element states and delete the merged worker reports
	EndElements               // order workers to end the given array elements
	EndArray                  // end an array whose elements have all finished
	Retire                    // move a finished task to the history
	TrimHistory               // delete expired history entries
	Erase                     // delete removed tasks from the history, and notify the workers
	EndManaged                // end a workflow or a fan-out with the result of its job
	Edit                      // rewrite the spec of a waiting task
	Replace                   // cancel a waiting task in favor of a newer debounced task
	ReleaseOrder              // mark a failed task, so that it stops blocking its order key
	Compensate                // make a function run again, so that it can handle its cancellation
)

// kindNames appear in GET /api/board, so they must not change.
var kindNames = [...]string{
	Assign: "assign", Reassign: "reassign", Requeue: "queue again", EndDead: "dead", EndLost: "lost", EndExpired: "expired", Unassign: "drop",
	RemoveList: "dismiss", Deregister: "deregister", Cancel: "cancel", CancelRunning: "cancel running", CancelLost: "cancel", Confirm: "confirm", Refuse: "refuse",
	Hold: "hold", Release: "release", Skip: "skip", SaveElements: "save elements", EndElements: "end elements", EndArray: "end array", Retire: "forget", TrimHistory: "trim history",
	Erase: "erase", EndManaged: "end workflow", Edit: "edit", Replace: "replace", ReleaseOrder: "release order key",
	Compensate: "compensate",
}

// Ending returns the final status that EndDead, EndLost or EndExpired writes. It is empty for other kinds.
func (k Kind) Ending() task.Status {
	switch k {
	case EndDead:
		return task.StatusDead
	case EndLost:
		return task.StatusLost
	case EndExpired:
		return task.StatusExpired
	}
	return ""
}

// String returns the kind's display name.
func (k Kind) String() string { return kindNames[k] }

// HasUnit reports whether moves of this kind refer to a unit.
func (k Kind) HasUnit() bool { return k != RemoveList && k != Deregister && k != TrimHistory }

// FollowsDeath reports whether moves of this kind are part of worker-loss recovery.
func (k Kind) FollowsDeath() bool {
	return k == Reassign || k == Requeue || k == EndDead || k == EndLost || k == CancelLost || k == Deregister
}

// Cost estimates the number of ZooKeeper operations in the move.
func (m Move) Cost() int {
	switch m.Kind {
	case Assign:
		return 2 + len(m.Workers)
	case SaveElements:
		return 3 + len(m.Saving.Parts) + len(m.Saving.Blocks)
	case EndElements:
		return len(m.Workers)
	case Reassign, EndDead, EndLost, CancelLost, Hold, Release:
		return 4
	case Cancel:
		if m.Bulk && m.From == "" {
			return 1
		}
		return 5
	}
	return 2
}

// Result is the result of executing a move.
type Result uint8

// The results of a move.
const (
	Done          Result = iota
	WorkerMissing        // the target worker is not registered, or has no assignment list
	WorkerUnfit          // ZooKeeper rejects new children of the target worker's assignment list
	Outdated             // the move was planned from stale state
	Refused              // ZooKeeper rejected the move for another reason
	Kept                 // for Retire: the task keeps its znodes, because it is an array, has a long result or is reserved
	Denied               // for Edit: the task's ACL does not let the master write the spec
)

// An Outcome pairs a move with its result, for [Board.MoveEnded].
type Outcome struct {
	Move   Move
	Result Result
}

// Outcomes pairs each move with the same result. If an error is given, its text is stored in each
// move's Why field.
func Outcomes(moves []Move, r Result, why error) []Outcome {
	out := make([]Outcome, len(moves))
	for i, m := range moves {
		if why != nil {
			m.Why = why.Error()
		}
		out[i] = Outcome{m, r}
	}
	return out
}

// BlamesWorker reports whether the target worker caused the failure. Such a failure does not count
// against the unit.
func (r Result) BlamesWorker() bool { return r == WorkerMissing || r == WorkerUnfit }

// maxMoveFailures is the number of consecutive failed moves after which a unit is parked, that is,
// set aside for parkTime.
const maxMoveFailures = 5

// MoveEnded reports the result of a move.
func (b *Board) MoveEnded(m Move, result Result) {
	r := b.units.get(m.Unit)
	b.workers.unitChanged(m.Unit)
	if m.Starts != nil {
		b.limits.moveEnded(m.Unit, b.units.classOf(m.Unit), b.units.amounts(m.Unit), result)
	}
	if m.KeyStart != nil {
		b.keys.moveEnded(m.KeyStart, result)
	}
	if m.IsShare || m.Kind == Assign && len(m.Workers) > 0 {
		b.sharesMoved(&m, result)
	}
	if m.Kind == Retire {
		b.retention.retiring--
		if m.Bulk {
			b.removalEnded(m.Directive, m, result)
		}
	}
	switch {
	case m.Kind == Erase:
		b.retention.inFlight--
		b.removalEnded(m.Unit, m, result)
	case m.Kind == Edit:
		b.editEnded(m, r, result)
	case m.Kind == ReleaseOrder:
		b.orderReleased(m.Unit, result)
	case m.Kind == RemoveList:
		if w := b.workers.byName[m.From]; w != nil && result == Done {
			w.setHasList(false)
			b.workers.removeIfGone(w)
		}
	case m.IsShare:
	case m.Kind == Deregister: // the next listing of /workers reflects the result
	case m.Kind == TrimHistory:
		b.retention.inFlight--
	case m.Kind == Unassign:
		b.unassigned(m, r, result)
	case m.Kind == SaveElements:
		b.arrays.saveEnded(m.Unit, result)
	case m.Kind == EndElements:
		b.arrays.ordersSent(m, result, &b.workers)
	case m.Unit.IsRange():
		b.rangeMoved(m, r, result)
	case r == nil: // cannot happen: a unit's record is never removed while a move for it is in flight
	case result == Done:
		r.failures = 0
		b.moveDone(m, r)
	default:
		b.moveFailed(m, r, result)
	}
}

func (b *Board) moveDone(m Move, r *record) {
	end := func(s task.Status) { b.end(m.Unit, r, s, b.clock.serviceNow()) }
	switch m.Kind {
	case Assign:
		if m.Reinstates {
			r.attempts = uint32(m.Attempt - 1)
		}
		b.assignmentCreated(&m, r)
	case Reassign:
		b.unitRecovered(m, r)
		b.assignmentCreated(&m, r)
	case Requeue:
		b.unitRecovered(m, r)
		if m.Renamed { // The read finds the deadline of the compensation.
			b.reread(m.Unit, r, "")
		} else {
			b.requeue(m.Unit, r)
		}
	case EndDead, EndLost, EndExpired:
		if m.From != "" {
			b.unitRecovered(m, r)
		}
		end(m.Kind.Ending())
	case Cancel:
		if m.From != "" {
			r.attempts++
			b.removeAssignment(b.workers.get(m.From), m.Unit)
			b.workers.unitCancelled(m.From)
		}
		end(task.StatusCancelled)
		if m.Early {
			b.retention.early.due = append(b.retention.early.due, endedUnit{b.clock.serviceNow().UnixMilli(), m.Unit})
		}
		b.directiveDone(m)
	case CancelRunning:
		b.cancelSent(m, r)
	case Compensate:
		b.reread(m.Unit, r, "")
		b.directives.retry(m)
	case CancelLost:
		r.attempts++
		b.removeAssignment(b.workers.get(m.From), m.Unit)
		end(task.StatusCancelled)
	case Confirm:
		end(task.StatusDone)
	case Refuse:
		r.attempts = uint32(m.Attempt)
		end(task.StatusFailed)
	case Replace:
		r.attempts = uint32(m.Attempt)
		end(task.StatusCancelled)
	case Skip:
		r.attempts = uint32(m.Attempt)
		end(task.StatusSkipped)
	case Hold, Release:
		b.directives.setHold(m.Unit, hold{held: m.Kind == Hold, hasZnode: true, paused: m.Paused, gate: b.directives.holds[m.Unit].gate})
		b.reread(m.Unit, r, "") // the read determines the unit's next state
		b.directiveDone(m)
	case EndArray, EndManaged:
		r.attempts = uint32(m.Attempt)
		end(m.Status)
	case Retire:
		b.retention.inFlight--
		b.units.setState(r, deleted)
		b.leaveOrder(m.Unit)
		if r.listing != b.units.listing && r.holders == 0 {
			b.remove(m.Unit, r)
		}
	}
}

// moveFailed rolls back a move. The unit is read again, unless the failure was unrelated to its state.
func (b *Board) moveFailed(m Move, r *record, result Result) {
	if m.To != "" {
		w := b.workers.get(m.To)
		b.removeAssignment(w, m.Unit)
		if result.BlamesWorker() {
			b.workers.pause(w, result)
		}
	}
	if m.Kind.verb() != "" {
		b.directives.retry(m)
	}
	switch {
	case m.Kind == Retire:
		b.retireFailed(m, r, result)
	case result.BlamesWorker() && m.Kind == Assign:
		b.requeue(m.Unit, r)
	case result.BlamesWorker():
		b.reread(m.Unit, r, m.To)
	case result == Refused || r.failures >= maxMoveFailures:
		b.park(m.Unit, r, m.Why)
	default:
		r.failures++
		b.reread(m.Unit, r, m.To)
	}
}
