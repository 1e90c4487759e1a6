// Package taskstore reads the stored form of tasks. A task is spread over its znode, that znode's children, a
// worker's assignment list and the history. A [Snapshot] combines them into one state that the task was in.
//
//	t, err := taskstore.Load(ctx, s, id, taskstore.Parts{Attempts: 1})
//	t, err := taskstore.LoadAssigned(ctx, s, master, id, taskstore.Parts{}) // also finds the worker
//
// # Consistency
//
// The listing of a task's children defines the moment of its snapshot. The listing's Stat shows whether the spec
// has changed since it was read, and a child's Stat shows whether the child has been replaced. If so, or if a
// listed child is missing, the load starts again. The history is read last, because tasks only move there.
//
// An unfinished array changes too often for that. Its element records may be newer than the listing, but they
// were read before the array finished.
package taskstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Place is where a task is stored.
type Place uint8

const (
	Gone     Place = iota // the task was deleted, or has never existed
	Live                  // in /tasks
	Archived              // in the history, which keeps only the last attempt, or in a [KeyRecord]
)

// A Snapshot is the state of a task at one moment.
type Snapshot struct {
	ID     task.ID
	Place  Place
	Denied error // set if an ACL denies access to the task; only ID and Place are valid then

	Spec      task.Spec // if the spec cannot be parsed, Shell holds the raw data
	SpecGone  bool      // the history has no definition, and only a few fields of the spec
	Submitted time.Time
	Held      bool

	Status  task.Status // empty while the task is unfinished
	Ended   time.Time
	EndZxid int64

	UnreadMessages int // of a finished task; see [Parts]

	LastNumber int            // the number of the last finished attempt
	Attempts   []Attempt      // oldest first; see [Parts]
	Earlier    []task.Attempt // see [task.Finished]

	Counts   *array.Counts     // nil unless the task is an array with a finished element
	Manifest []byte            // nil unless the task is a workflow whose steps have all been created
	Names    []string          // the children of the task's znode
	Children map[string][]byte // by name; see [Parts]

	Interruptions records.Interruptions // of an array's elements

	// ElementsKept is true for an array in the history whose values, states and results are available as Children.
	ElementsKept bool

	KeyRecord *KeyRecord // set if the task has left the history, and only this record remains

	// Only [LoadAssigned] and [Assignments.Attach] set Assignment, and only the former sets Current.
	Assignment Assignment
	Current    Current

	stat coordinator.Stat
}

// Parts selects the optional parts of a snapshot.
type Parts struct {
	Attempts int                    // how many of the newest attempts to read
	Attempt  int                    // the number of one more attempt to read
	Children func(name string) bool // selects further children of the task's znode; may be nil

	// Mailbox always counts the unread messages. Otherwise, they are counted together with the attempts, and only for a
	// task that was resumed or has the child [journal.MailName], which lags behind the first message.
	Mailbox bool
}

// AllAttempts is the value of [Parts].Attempts that selects every attempt.
const AllAttempts = math.MaxInt

// Last returns the newest of the attempts that were read, or the zero value.
func (t *Snapshot) Last() Attempt {
	if len(t.Attempts) == 0 {
		return Attempt{}
	}
	return t.Attempts[len(t.Attempts)-1]
}

// IsFinished reports whether the task has a final status.
func (t *Snapshot) IsFinished() bool { return t.Place == Archived || !t.Ended.IsZero() }

// Above returns the workflow of a step, or else the task or array that has submitted the task, or "".
func (t *Snapshot) Above() task.ID {
	name, _, _ := strings.Cut(string(cmp.Or(t.Spec.StepOf, t.Spec.Parent)), ".")
	if _, isTask := task.ID(name).Seq(); !isTask {
		return ""
	}
	return task.ID(name)
}

func (t *Snapshot) isUnfinished() bool { return t.Place == Live && t.Ended.IsZero() }

// ErrNoTask reports that a task does not exist. Package submit exports it.
var ErrNoTask = errors.New("submit: no such task")

// Load returns the snapshot of one task. If the task is [Gone], it also returns [ErrNoTask].
func Load(ctx context.Context, s *coordinator.Session, id task.ID, parts Parts) (Snapshot, error) {
	all, err := LoadEach(ctx, s, []task.ID{id}, parts)
	if err != nil {
		return Snapshot{}, err
	}
	if all[0].Place == Gone {
		return all[0], ErrNoTask
	}
	return all[0], all[0].Denied
}

// maxLoads limits how often a task is read. Only an edit, a hold or a deletion makes a load start again.
const maxLoads = 20

var errChanged = errors.New("the task keeps changing while it is read: try again")

// LoadEach returns one snapshot per ID. It takes three batches of reads for any number of live tasks.
func LoadEach(ctx context.Context, s *coordinator.Session, ids []task.ID, parts Parts) ([]Snapshot, error) {
	all, pending := make([]Snapshot, len(ids)), make([]*Snapshot, len(ids))
	for i, id := range ids {
		all[i].ID, pending[i] = id, &all[i]
	}
	for range maxLoads {
		l := loader{parts: parts, failed: make(map[*Snapshot]error)}
		for _, t := range pending {
			*t = Snapshot{ID: t.ID}
			l.readSpec(t)
		}
		l.run(ctx, s)
		pending = nil
		for t, err := range l.failed {
			switch {
			case errors.Is(err, coordinator.ErrNoAuth):
				*t = Snapshot{ID: t.ID, Place: Live, Denied: err}
			case errors.Is(err, errChanged), errors.Is(err, coordinator.ErrNoNode):
				pending = append(pending, t)
			default:
				return nil, err
			}
		}
		if len(pending) == 0 {
			return all, fillArchived(ctx, s, all, parts)
		}
	}
	return nil, fmt.Errorf("%s: %w", pending[0].ID, errChanged)
}

// A loader sends reads in batches. The handler of a read may add reads to the next batch.
type loader struct {
	parts    Parts
	reads    []coordinator.Read
	handlers []func(coordinator.Got)
	failed   map[*Snapshot]error
}

func (l *loader) queue(r coordinator.Read, handle func(coordinator.Got)) {
	l.reads, l.handlers = append(l.reads, r), append(l.handlers, handle)
}

// add queues a read for a task, and records the handler's error.
func (l *loader) add(t *Snapshot, r coordinator.Read, handle func(coordinator.Got) error) {
	l.queue(r, func(got coordinator.Got) {
		if err := handle(got); err != nil {
			l.failed[t] = err
		}
	})
}

func (l *loader) run(ctx context.Context, s *coordinator.Session) {
	for len(l.reads) > 0 {
		reads, handlers := l.reads, l.handlers
		l.reads, l.handlers = nil, nil
		for i, got := range s.ReadEach(ctx, reads) {
			handlers[i](got)
		}
	}
}

func (l *loader) readSpec(t *Snapshot) {
	l.add(t, coordinator.ReadData(task.Path(t.ID)), func(got coordinator.Got) error {
		if got.Err != nil {
			return ignoreMissing(got.Err)
		}
		spec, err := task.ParseSpec(got.Bytes)
		if err != nil {
			spec = task.Spec{Shell: string(got.Bytes)}
		}
		t.Place, t.Spec, t.Held, t.Submitted, t.stat = Live, spec, spec.Held, got.Stat.Ctime, got.Stat
		if got.Stat.NumChildren > 0 {
			l.listChildren(t)
		}
		return nil
	})
}

func (l *loader) listChildren(t *Snapshot) {
	l.add(t, coordinator.ReadChildren(task.Path(t.ID)), func(got coordinator.Got) error {
		if got.Err != nil {
			return got.Err
		}
		if got.Stat.Mzxid != t.stat.Mzxid {
			return errChanged
		}
		t.Names, t.LastNumber, t.stat = got.Names, task.LastAttempt(got.Names), got.Stat
		isFinished := slices.Contains(t.Names, task.StatusName)
		slices.Sort(t.Names) // an array's counts are read before the states and results that they count
		for _, name := range t.Names {
			l.readChild(t, name, isFinished)
		}
		if t.Spec.Array != nil && !isFinished {
			l.add(t, coordinator.ReadExists(task.StatusPath(t.ID)), expectMissing)
		}
		if t.Spec.Array == nil && isFinished && l.needsMailbox(t) {
			l.countUnread(t)
		}
		return nil
	})
}

func (l *loader) needsMailbox(t *Snapshot) bool {
	mayHaveMail := t.Spec.Journal != "" || slices.Contains(t.Names, journal.MailName)
	return l.parts.Mailbox || l.parts.Attempts > 0 && mayHaveMail
}

// countUnread counts the messages that were in a task's mailbox when it finished. Later messages belong to a task that
// has resumed the journal.
func (l *loader) countUnread(t *Snapshot) {
	mailbox := journal.MailboxPath(journal.Of(t.ID, &t.Spec))
	l.add(t, coordinator.ReadChildren(mailbox), func(dir coordinator.Got) error {
		for _, name := range dir.Names {
			switch {
			case strings.HasPrefix(name, journal.SkipPrefix):
			case dir.Stat.Pzxid < t.EndZxid:
				t.UnreadMessages++
			default:
				l.add(t, coordinator.ReadExists(mailbox+"/"+name), func(message coordinator.Got) error {
					if message.Err == nil && message.Stat.Czxid < t.EndZxid {
						t.UnreadMessages++
					}
					return ignoreMissing(message.Err)
				})
			}
		}
		return ignoreUnreadable(dir.Err)
	})
}

var manifestName = path.Base(workflow.ManifestPath("task"))

// readChild reads a child of the task's znode, if the snapshot needs it.
func (l *loader) readChild(t *Snapshot, name string, isFinished bool) {
	var apply func(coordinator.Got)
	switch n, isAttempt := task.AttemptNumber(name); {
	case name == task.StatusName:
		apply = t.setStatus
	case name == task.HeldName && !isFinished:
		apply = func(got coordinator.Got) { t.Held = task.ParseHeld(got.Bytes) }
	case name == array.CountsName && t.Spec.Array != nil:
		apply = func(got coordinator.Got) {
			t.Counts, t.Interruptions = new(array.ParseCounts(got.Bytes)), records.ParseInterruptions(got.Bytes)
		}
	case name == manifestName && t.Spec.Workflow != nil:
		apply = func(got coordinator.Got) { t.Manifest = got.Bytes }
	case isAttempt && (t.LastNumber-n < l.parts.Attempts || n == l.parts.Attempt):
		apply = func(got coordinator.Got) { t.addAttempt(newAttempt(n, got)) }
	case l.parts.Children != nil && l.parts.Children(name):
		t.Children = make(map[string][]byte)
		apply = func(got coordinator.Got) { t.Children[name] = got.Bytes }
	default:
		return
	}
	l.add(t, coordinator.ReadData(task.Path(t.ID)+"/"+name), func(got coordinator.Got) error {
		if got.Stat.Czxid > t.stat.Pzxid {
			return errChanged
		}
		apply(got)
		return got.Err
	})
}

func (t *Snapshot) setStatus(got coordinator.Got) {
	t.Status, t.Ended, t.EndZxid = task.ParseStatus(got.Bytes), got.Stat.Ctime, got.Stat.Czxid
}

func (t *Snapshot) addAttempt(a Attempt) {
	i, _ := slices.BinarySearchFunc(t.Attempts, a, func(x, y Attempt) int { return x.Number - y.Number })
	t.Attempts = slices.Insert(t.Attempts, i, a)
}

// expectMissing returns errChanged if the read has found its znode.
func expectMissing(got coordinator.Got) error {
	if got.Err == nil {
		return errChanged
	}
	return ignoreMissing(got.Err)
}

func ignoreMissing(err error) error {
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	return err
}

func ignoreUnreadable(err error) error {
	if errors.Is(err, coordinator.ErrNoAuth) {
		return nil
	}
	return ignoreMissing(err)
}
