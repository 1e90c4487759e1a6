package submit

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"weak"

	"github.com/cespare/xxhash/v2"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// ErrNoTask reports that the task does not exist, or has expired from the history.
var ErrNoTask = taskstore.ErrNoTask

// errForgotten reports that a task created by this client has been deleted.
var errForgotten = fmt.Errorf("%w: it was accepted, but deleted before its result was read", ErrNoTask)

// ErrFinal reports that the task finished before it could be cancelled.
var ErrFinal = errors.New("submit: task has ended already")

// A Handle refers to one task. It is safe for concurrent use. Its methods are:
//
//	to identify the task   ID, Joined, Stamp
//	to get its result      Wait, Result, LoadResult
//	to watch it run        Current, Running, Progress, Peek, Follow
//	to read what it left   Output, AttemptOutput, Files, ReadFiles, SaveFiles
//	to change it           Cancel, RequestCancel, AwaitCancel, Edit
type Handle struct {
	c       *Client
	id      task.ID
	created time.Time // when this client created the task; zero if it did not
	joined  bool

	gen atomic.Pointer[generation] // the generation of /tasks in which the task was created; nil until known

	identity atomic.Pointer[identity] // nil until the task has been created or read
}

// Handle returns a handle for a task ID. It does not check that the task exists.
func (c *Client) Handle(id task.ID) *Handle { return &Handle{c: c, id: id} }

// joinedHandle is like [Client.Handle], for an existing task that a submit returns in place of a new task.
func (c *Client) joinedHandle(id task.ID) *Handle { return &Handle{c: c, id: id, joined: true} }

// ID returns the task's ID.
func (h *Handle) ID() task.ID { return h.id }

// Joined reports whether [Client.Submit] returned an existing task with the same idempotency key
// instead of creating a task.
func (h *Handle) Joined() bool { return h.joined }

// justCreated is the age below which a task is unlikely to have finished. For such a task, Wait
// sets a watch without reading the result first.
const justCreated = 10 * time.Millisecond

// Wait blocks until the task has a final status or ctx is done, and returns the task's result. It
// survives lost sessions and failovers. The error wraps [ErrNoTask] if the task does not exist or
// was deleted before its result could be read. It also wraps [ErrGone] if the service has lost its
// data, or was restored from a backup that lacks the task.
//
// If ctx belongs to a running handler, the handler lends its slot while it waits.
func (h *Handle) Wait(ctx context.Context) (Result, error) {
	if time.Since(h.created) > justCreated {
		if r, err := h.Result(ctx); !errors.Is(err, ErrNotEnded) {
			return r, err
		}
	}
	defer parent.Lend(ctx)()
	for recheck := firstRecheck; ; recheck = max(time.Minute, h.c.cfg.Coordinator.SessionTimeout/24) {
		var e *taskstore.Completion
		if h.c.watchSlots.take(ctx) {
			var err error
			e, err = h.awaitCompletion(ctx, recheck)
			h.c.watchSlots.release()
			if err != nil && ctx.Err() == nil {
				return Result{}, fmt.Errorf("submit: wait for %s: %w", h.id, err)
			}
		}
		if ctx.Err() != nil && e == nil {
			return Result{}, fmt.Errorf("submit: wait for %s: %w", h.id, context.Cause(ctx))
		}
		if r, err := h.result(ctx, e); !errors.Is(err, ErrNotEnded) {
			return r, err
		}
	}
}

// errRecheck is the cause with which a watch is cancelled when it is time to check that the task
// still exists.
var errRecheck = errors.New("submit: the watch is due for renewal")

// firstRecheck is the time until a wait first checks that its task still exists. With a short retention, a quick task
// can finish and move to the history before the watch is set.
const firstRecheck = 5 * time.Second

// recheckSpacing limits how often waiting handles check that their tasks still exist. It is the
// minimum average interval between such checks, across all handles of a client.
const recheckSpacing = 2 * time.Millisecond

// awaitCompletion waits until the task has a status, and returns the znodes that hold its result.
// It returns nil after a session change or a timeout. [Handle.Wait] must then check that the task
// still exists, because no watch fires for a status that was written and deleted between two
// sessions.
//
// The timeout gets some jitter, and grows if very many handles are waiting.
func (h *Handle) awaitCompletion(ctx context.Context, timeout time.Duration) (*taskstore.Completion, error) {
	timeout = max(timeout, time.Duration(h.c.activeWaits.Add(1))*recheckSpacing)
	defer h.c.activeWaits.Add(-1)
	timeout += rand.N(timeout/3) - timeout/6
	watching, cancel := context.WithTimeoutCause(ctx, timeout, errRecheck)
	defer cancel()
	again := false
	var e *taskstore.Completion
	err := h.withSession(watching, func(s *coordinator.Session) error {
		if again {
			return nil
		}
		again = true
		got, err := s.AwaitThenRead(watching, taskstore.CompletionReads(h.id)...)
		if err == nil {
			e = (*taskstore.Completion)(got)
		}
		return err
	})
	if watching.Err() != nil {
		return e, nil // not an error here: Wait checks whether ctx is done
	}
	return e, err
}

// watchSlots is a FIFO semaphore that limits how many handles watch concurrently.
type watchSlots struct {
	taken   chan struct{} // one element per watch in use; nil if there is no limit
	waiting atomic.Int64  // number of handles waiting for a slot
}

// newWatchSlots returns a semaphore for n watches. 0 means no limit.
func newWatchSlots(n int) *watchSlots {
	if n == 0 {
		return &watchSlots{}
	}
	return &watchSlots{taken: make(chan struct{}, n)}
}

// take waits for a free watch slot and reports whether it got one. It gives up when ctx is done or
// the poll interval has elapsed; in the second case, the caller polls the task instead.
func (w *watchSlots) take(ctx context.Context) bool {
	if w.taken == nil {
		return ctx.Err() == nil
	}
	select {
	case w.taken <- struct{}{}:
		return true
	default:
	}
	waiting := w.waiting.Add(1)
	defer w.waiting.Add(-1)
	poll := time.NewTimer(pollInterval(waiting))
	defer poll.Stop()
	select {
	case w.taken <- struct{}{}:
		return true
	case <-poll.C:
	case <-ctx.Done():
	}
	return false
}

func (w *watchSlots) release() {
	if w.taken != nil {
		<-w.taken
	}
}

// pollInterval returns the polling interval for each of n handles that have no watch. It limits the
// total to about 1,000 polls per second, and each handle to one poll per second.
func pollInterval(n int64) time.Duration {
	return max(time.Second, time.Duration(n)*time.Millisecond)
}

// Result returns the task's result without waiting. The error wraps [ErrNotEnded] if the task is
// unfinished, and [ErrNoTask] if it does not exist.
func (h *Handle) Result(ctx context.Context) (Result, error) { return h.result(ctx, nil) }

// result implements [Handle.Result]. If the completion e is not nil, result uses it instead of
// reading the task's znodes again.
func (h *Handle) result(ctx context.Context, e *taskstore.Completion) (Result, error) {
	var r Result
	err := h.withSession(ctx, func(s *coordinator.Session) (err error) {
		r, err = h.c.readResult(ctx, s, h.id, e)
		return err
	})
	if !h.created.IsZero() && errors.Is(err, ErrNoTask) && !errors.Is(err, ErrGone) {
		err = errForgotten
	}
	if err != nil {
		return Result{}, fmt.Errorf("submit: %s: %w", h.id, err)
	}
	return r, nil
}

// readResult reads a task's final status and last attempt from /tasks or the history. If the caller
// has already read the task's znodes, it passes them in e; otherwise e is nil.
func (c *Client) readResult(ctx context.Context, s *coordinator.Session, id task.ID, e *taskstore.Completion) (Result, error) {
	if e == nil {
		read, err := c.completions.Do(ctx, s, id)
		if err != nil {
			return Result{}, err
		}
		e = &read
	}
	t, err := e.Load(ctx, s, id)
	if err == nil && !t.IsFinished() {
		err = ErrNotEnded
	}
	return resultOf(t), err
}

func resultOf(t taskstore.Snapshot) Result {
	return Result{ID: t.ID, Status: t.Status, Ended: t.Ended, Attempts: t.LastNumber, Last: t.Last().Attempt}
}

// load returns a snapshot of the task, without its assignment.
func (h *Handle) load(ctx context.Context, parts taskstore.Parts) (t taskstore.Snapshot, err error) {
	err = h.withSession(ctx, func(s *coordinator.Session) error {
		t, err = taskstore.Load(ctx, s, h.id, parts)
		return err
	})
	return t, err
}

// withSession is like [Client.withSession], but returns [ErrGone] if /tasks has been recreated
// since the handle was created or first used, or if the ID has lost its task.
func (h *Handle) withSession(ctx context.Context, read func(*coordinator.Session) error) error {
	return h.c.withSession(ctx, func(s *coordinator.Session) error {
		now, err := h.c.creator.currentGeneration(ctx, s)
		if err != nil {
			return err
		}
		if !h.belongsTo(now) {
			return ErrGone
		}
		if err := h.verifyIdentity(ctx, s); err != nil {
			return err
		}
		return read(s)
	})
}

// belongsTo reports whether the task is in the given generation of /tasks. A handle adopts its first generation.
func (h *Handle) belongsTo(gen *generation) bool {
	return h.gen.CompareAndSwap(nil, gen) || gen != nil && *gen == *h.gen.Load()
}

// An identity distinguishes a task from another task with the same ID. IDs can repeat after the
// service goes back to older data, which also ends all sessions.
type identity struct {
	// The session field is the last session in which the ID referred to the task. The pointer is weak, because
	// a handle can outlive many sessions, and each session holds 1.5 MiB of buffers.
	session weak.Pointer[coordinator.Session]

	key       uint64 // a hash of the key in the spec; 0 if unknown
	submitted int64  // Unix milliseconds, by the service's clock; 0 if unknown
}

// isVerifiedIn reports whether the ID is known to refer to the task in a session. The identity may be nil.
func (a *identity) isVerifiedIn(s *coordinator.Session) bool {
	return a != nil && a.session.Value() == s
}

// contradicts reports whether two identities belong to different tasks.
func (a identity) contradicts(b identity) bool {
	return a.key != 0 && b.key != 0 && a.key != b.key || a.submitted != 0 && b.submitted != 0 && a.submitted != b.submitted
}

func hashKey(key string) uint64 {
	if key == "" {
		return 0
	}
	return xxhash.Sum64String(key)
}

// Stamp returns a short text that distinguishes the task from any other task with the same ID; see
// [Client.Reattach]. It is empty until the handle has created or read its task.
func (h *Handle) Stamp() string {
	switch known := h.identity.Load(); {
	case known == nil:
		return ""
	case known.submitted != 0:
		return "t" + strconv.FormatInt(known.submitted, 36)
	case known.key != 0:
		return "k" + strconv.FormatUint(known.key, 36)
	}
	return ""
}

// Reattach is like [Client.Handle], for a task whose [Handle.Stamp] comes from another client. The
// handle returns [ErrGone] if the ID belongs to a different task. An invalid stamp is ignored.
func (c *Client) Reattach(id task.ID, stamp string) *Handle {
	h := c.Handle(id)
	switch n, err := strconv.ParseUint(stamp[min(1, len(stamp)):], 36, 64); {
	case err != nil:
	case strings.HasPrefix(stamp, "t"):
		h.identity.Store(&identity{submitted: int64(n)})
	case strings.HasPrefix(stamp, "k"):
		h.identity.Store(&identity{key: n})
	}
	return h
}

// A goneError is [ErrGone] with a more precise message.
type goneError string

func (e goneError) Error() string { return string(e) }
func (goneError) Unwrap() error   { return ErrGone }

const (
	errVanished goneError = "the task no longer exists: it was deleted or has left the history, or the service was restored from an older backup"
	errReplaced goneError = "this ID belongs to a different task: the service was restored from an older backup"
)

// verifyIdentity returns an error that wraps [ErrGone] unless the handle's ID still refers to the
// same task. It reads the task once per session. The first successful read defines the task.
func (h *Handle) verifyIdentity(ctx context.Context, s *coordinator.Session) error {
	known := h.identity.Load()
	if known.isVerifiedIn(s) {
		return nil
	}
	now, err := readIdentity(ctx, s, h.id, known != nil && known.submitted == 0)
	if known != nil && errors.Is(err, ErrNoTask) { // a lagging server may not have the task yet
		if err = s.Sync(ctx, task.TasksPath); err == nil {
			now, err = readIdentity(ctx, s, h.id, known.submitted == 0)
		}
	}
	switch {
	case errors.Is(err, ErrNoTask) && known != nil:
		return errVanished
	case errors.Is(err, ErrNoTask), errors.Is(err, coordinator.ErrNoAuth):
		return nil // the caller's own read reports the problem
	case err != nil:
		return err
	case known != nil && known.contradicts(now):
		return errReplaced
	}
	h.identity.Store(&now)
	return nil
}

// readIdentity reads a task's identity from /tasks or the history. The key requires reading the
// spec, which can be large, so it is optional.
func readIdentity(ctx context.Context, s *coordinator.Session, id task.ID, withKey bool) (identity, error) {
	read := taskstore.Stats
	if withKey {
		read = taskstore.Specs
	}
	got := read(ctx, s, id)[0]
	if !errors.Is(got.Err, coordinator.ErrNoNode) {
		spec, _ := task.ParseSpec(got.Bytes)
		return identity{weak.Make(s), hashKey(spec.Key), got.Stat.Ctime.UnixMilli()}, got.Err
	}
	f, err := taskstore.Load(ctx, s, id, taskstore.Parts{})
	return identityOf(weak.Make(s), &f), err
}

func identityOf(session weak.Pointer[coordinator.Session], t *taskstore.Snapshot) identity {
	found := identity{session: session, key: hashKey(t.Spec.Key)}
	if !t.Submitted.IsZero() {
		found.submitted = t.Submitted.UnixMilli()
	}
	return found
}
