package journal

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// A Store is an attempt's access to its journal. Its methods retry temporary errors until ctx is done.
type Store interface {
	Open(ctx context.Context) (Listing, error)
	MarkLegacy(ctx context.Context) error // loads the journal without the declaration; see [Run.RefuseUndeclared]
	Apply(ctx context.Context, r Request) (Reply, error)
	Peek(ctx context.Context) (Progress, error)
}

// A Halt is the reason why an attempt must end: a suspension, or a failure of its journal. It decides the attempt's
// outcome, even if the function ignores it.
type Halt struct {
	Reason  string
	Awaits  string // empty for a failure
	Delay   time.Duration
	Refused bool
	Stale   bool

	Stopped   bool // the attempt was stopped from outside before an outcome could be recorded
	Cancelled bool // the function has finished its compensation
}

func (h *Halt) Error() string { return h.Reason }

// Suspend returns the Halt of a task that waits for an entry.
func Suspend(awaits string, delay time.Duration) *Halt {
	return &Halt{Reason: WaitText(awaits), Awaits: awaits, Delay: max(delay, time.Millisecond)}
}

// Record sets the outcome of the attempt.
func (h *Halt) Record(r *task.Attempt) {
	r.Outcome, r.Exit, r.Signal, r.Error, r.Result = task.OutcomeFailed, 1, "", h.Reason, nil
	r.Awaits, r.Again, r.Permanent, r.Declined = h.Awaits, task.Duration(h.Delay), h.Refused, false
	switch {
	case h.Awaits != "":
		r.Exit = task.ExitAgain
	case h.Stale, h.Cancelled: // The report of a reassigned task is discarded.
		r.Outcome = task.OutcomeCancelled
	case h.Stopped:
		r.Outcome = task.OutcomeInterrupted
	}
}

// State is the part of a [Run] that a worker passes to its next program. Fields may only be added.
type State struct {
	Counts map[string]int // the calls so far, by kind and name
	Trail  trail
	Halt   *Halt

	Progressed bool // a declared function has completed a new entry, so its retries count from zero
	Declared   bool // see [Run.Declare]
	Cancelled  bool // a call has delivered the cancellation of the task

	Ahead   map[string]bool // the keys beyond Counts that a script's steps have taken
	Changed map[string]bool // the names of a script's steps that have got the outcome of another command
}

// A Run is the journal's state in one attempt. It is safe for concurrent use. Every task has a Run, but only a
// [Function] makes calls.
type Run struct {
	// Mask, if set, removes the task's secrets from a command before [Run.Digest] hashes it.
	Mask func([]byte) []byte

	// CheckLease, if set, returns an error unless the worker's lease is certain to be valid.
	CheckLease func(context.Context) error

	// Portable, if set, replaces the parts of a command that mw chooses for each attempt, such as its directory.
	Portable func(string) string

	store Store

	stored map[Key]*Entry
	order  []Entry // the loaded entries, oldest first

	mu       sync.Mutex
	state    State
	progress *Progress         // nil until it is known
	started  map[Key]time.Time // when the running steps began their tries
}

// NewRun returns the Run of an attempt. Unless isReplay is true, the journal is known to be empty.
func NewRun(s Store, isReplay bool) *Run {
	r := &Run{store: s, state: State{Counts: map[string]int{}}}
	if !isReplay {
		r.progress = new(Progress)
	}
	return r
}

// Progress reads the progress of the earlier attempts once. Plain tasks call it too, so it never halts the attempt, and
// the result is zero if the attempt cannot use a journal.
func (r *Run) Progress(ctx context.Context) (Progress, error) {
	r.mu.Lock()
	known := r.progress
	r.mu.Unlock()
	if known != nil {
		return *known, nil
	}
	p, err := r.store.Peek(ctx)
	if err != nil && !errors.Is(err, ErrRefused) && !errors.Is(err, ErrStale) {
		return p, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress = &p
	return p, nil
}

// finishGrace is how long the result of a step may take to be stored after its context has ended.
const finishGrace = 5 * time.Second

// beginTry notes that a step is about to run, and fails if the function has paused. It ignores other calls.
func (r *Run) beginTry(key Key) error {
	if key.Kind != Step {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.state.Halt; h != nil && h.Awaits == Pause.String() {
		return h
	}
	if r.started == nil {
		r.started = make(map[Key]time.Time)
	}
	r.started[key] = time.Now()
	return nil
}

// pauseBetweenTries suspends the task for the memory budget, unless a step is running. The suspension could cancel that
// step, as in an errgroup, or let it win a race.
func (r *Run) pauseBetweenTries() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.started) > 0 {
		return nil
	}
	r.state.Halt = cmp.Or(r.state.Halt, Suspend(Pause.String(), Indefinite))
	return r.state.Halt
}

// endTry returns the time since beginTry. It returns 0 if the start is unknown, as after a reload of the worker.
func (r *Run) endTry(key Key) task.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	started, ok := r.started[key]
	if !ok {
		return 0
	}
	delete(r.started, key)
	return task.Duration(max(time.Since(started).Round(time.Microsecond), time.Microsecond))
}

// withFinishGrace returns a context that ends finishGrace after ctx.
func withFinishGrace(ctx context.Context) (_ context.Context, stop func()) {
	patient, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stopWatching := context.AfterFunc(ctx, func() {
		_ = async.Sleep(patient, finishGrace)
		cancel(context.Cause(ctx))
	})
	return patient, func() {
		stopWatching()
		cancel(nil)
	}
}

// count returns the key of the next call.
func (r *Run) count(kind, name string) Key {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Counts[kind+":"+name]++
	return Key{kind, name, r.state.Counts[kind+":"+name]}
}

// isReachedLocked reports whether the attempt has made the call of an entry.
func (r *Run) isReachedLocked(e *Entry) bool {
	return e.N <= r.state.Counts[e.Kind+":"+e.Name] || r.state.Ahead[e.Key.String()]
}

// CheckSize returns an error if a value is too large.
func CheckSize(n int) error {
	if n > MaxValue {
		return Refusef("the value exceeds %d MiB: store the data elsewhere and pass its location", MaxValue>>20)
	}
	return nil
}

func (r *Run) index(entries []Entry) {
	r.stored, r.order = make(map[Key]*Entry, len(entries)), entries
	for i := range entries {
		r.stored[entries[i].Key] = &entries[i]
	}
}

// Abort fails the attempt because of a call. The function must not continue, because the call may have taken effect.
func (r *Run) Abort(key Key, err error) error {
	return r.halt(&Halt{Reason: key.Label() + ": " + err.Error(), Refused: errors.Is(err, ErrRefused), Stale: errors.Is(err, ErrStale)})
}

func (r *Run) halt(h *Halt) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Halt = cmp.Or(r.state.Halt, h)
	return r.state.Halt
}

// failIfRefused halts the attempt if the store has refused a call. It overrides the suspension of a concurrent call,
// after which a refused step would repeat its effect.
func (r *Run) failIfRefused(call Key, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.state.Halt; errors.Is(err, ErrRefused) && (h == nil || h.Awaits != "") {
		r.state.Halt = &Halt{Reason: call.Label() + ": " + err.Error(), Refused: true}
	}
}

// replaceHalt changes the reason why the attempt must end.
func (r *Run) replaceHalt(h *Halt) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Halt = h
	return h
}

// Halt returns the reason why the attempt must end, or nil. A nil Run has none.
func (r *Run) Halt() *Halt {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Halt
}

// State returns a copy of the state. A nil Run has the zero State.
func (r *Run) State() State {
	if r == nil {
		return State{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.state
	s.Counts, s.Ahead, s.Changed = maps.Clone(s.Counts), maps.Clone(s.Ahead), maps.Clone(s.Changed)
	return s
}

// Restore continues a new Run from the result of [Run.State].
func (r *Run) Restore(s State) {
	maps.Copy(r.state.Counts, s.Counts)
	s.Counts, s.Ahead, s.Changed = r.state.Counts, maps.Clone(s.Ahead), maps.Clone(s.Changed)
	r.state = s
}
