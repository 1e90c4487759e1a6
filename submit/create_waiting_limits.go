package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// ErrFull reports that tasks were not submitted, because too many tasks are waiting or the servers' memory
// budget is full. The error that wraps it is a [FullError]. See also [Config].WaitIfFull.
var ErrFull = errors.New("submit: too many waiting tasks")

// A FullError reports that a submit would exceed a limit on waiting tasks. It wraps [ErrFull].
type FullError struct {
	Scope   string `json:"scope"`           // one of cluster, queue, owner, memory, children, turns, keys and key_records
	Name    string `json:"name,omitempty"`  // the name of the queue or owner
	Bytes   bool   `json:"bytes,omitempty"` // the amounts are bytes instead of tasks
	Limit   int64  `json:"limit"`           // the limit that was reached
	Waiting int64  `json:"waiting"`         // the amount that is already waiting
	Wanted  int64  `json:"wanted"`          // the size of the rejected submit
}

func newFullError(r *limits.Refusal) *FullError {
	if r.Limit.Tasks > 0 && r.Used.Tasks+r.Wanted.Tasks > r.Limit.Tasks {
		return &FullError{Scope: r.Kind, Name: r.Name, Limit: r.Limit.Tasks, Waiting: r.Used.Tasks, Wanted: r.Wanted.Tasks}
	}
	return &FullError{Scope: r.Kind, Name: r.Name, Bytes: true, Limit: r.Limit.Bytes, Waiting: r.Used.Bytes, Wanted: r.Wanted.Bytes}
}

func (e *FullError) Error() string {
	scope, unit := limits.Scope{Kind: e.Scope, Name: e.Name}, "waiting tasks"
	if e.Bytes {
		unit = "bytes of waiting tasks"
	}
	switch {
	case scope.IsMemory() && e.Wanted > e.Limit:
		return fmt.Sprintf("submit: %s is %s, but this submit alone needs %s; submit less at a time, or give the servers more memory",
			scope, limits.MemoryText(e.Limit), limits.MemoryText(e.Wanted))
	case scope.IsMemory(), scope.IsReservation():
		return fmt.Sprintf("submit: %s is full: %s of %s are in use, and this request needs %d bytes; %s",
			scope, limits.MemoryText(e.Waiting), limits.MemoryText(e.Limit), e.Wanted, scope.Remedy())
	case e.Wanted > e.Limit:
		return fmt.Sprintf("submit: %s allows %d %s, but this submit alone has %d", scope, e.Limit, unit, e.Wanted)
	case e.Waiting < e.Limit:
		return fmt.Sprintf("submit: %s is too full: it has %d of at most %d %s, and this submit adds %d", scope, e.Waiting, e.Limit, unit, e.Wanted)
	}
	return fmt.Sprintf("submit: %s is full: it has %d of at most %d %s", scope, e.Waiting, e.Limit, unit)
}

func (e *FullError) Unwrap() error { return ErrFull }

const (
	// backlogCatchUp is how long a client waits for the master to update /backlog, and backlogPoll
	// is the interval between its reads.
	backlogCatchUp = 2 * time.Second
	backlogPoll    = 25 * time.Millisecond
)

// backlogTask returns what a spec counts for against the limits.
func backlogTask(spec *task.Spec, specBytes int) limits.BacklogTask {
	blocks := 0
	if spec.Array != nil {
		blocks = len(spec.Array.Values)
	}
	return limits.BacklogTask{
		Queue: spec.QueueName(), Owner: spec.Owner, Bytes: limits.BacklogSize(specBytes, blocks),
		Parent: string(spec.Parent), IsChild: spec.Parent != "", ReservesKey: spec.KeyFor > 0, RecordsKey: taskstore.NeedsKeyRecord(spec),
	}
}

// admit checks the batch against the limits on waiting tasks. It needs no request unless a limit is
// about to be exceeded. If sub.partial is set, admit may shorten the batch to the tasks that fit.
// The caller must close the reservation.
func (sub *submission) admit(ctx context.Context, s *coordinator.Session) (limits.Reservation, error) {
	c, tasks := sub.c, sub.b.admission
	if len(tasks) == 0 || c.backlog.IsEmpty() {
		return limits.Reservation{}, nil
	}
	partial := sub.partial && !sub.b.keyed && len(tasks) == len(sub.b.ops)
	for began, isFresh := time.Now(), false; ; isFresh = true {
		r, refusal := c.backlog.Reserve(tasks, partial)
		switch {
		case refusal == nil:
			if partial {
				sub.b.truncate(r.Tasks)
			}
			return r, nil
		case !isFresh:
		case !refusal.Tentative || time.Since(began) > backlogCatchUp:
			return r, newFullError(refusal)
		default:
			if err := async.Sleep(ctx, backlogPoll); err != nil {
				return r, fmt.Errorf("submit: %w", context.Cause(ctx))
			}
		}
		record, err := c.readBacklog(ctx, s)
		if err != nil {
			return r, err
		}
		c.backlog.Update(record)
	}
}

// truncate keeps the first n tasks of a batch without idempotency keys.
func (b *batch) truncate(n int) {
	b.keys, b.isCallerKey, b.specs, b.ops, b.admission = b.keys[:n], b.isCallerKey[:n], b.specs[:n], b.ops[:n], b.admission[:n]
	b.retryRoots = b.retryRoots[:min(n, len(b.retryRoots))]
	b.skips = b.skips[:min(n, len(b.skips))]
	b.singletons = slices.DeleteFunc(b.singletons, func(one batchSingleton) bool { return one.index >= n })
}

// readBacklog returns the current limits. It returns none if the record is missing or unreadable.
func (c *creator) readBacklog(ctx context.Context, s *coordinator.Session) (limits.Backlog, error) {
	if err := s.Sync(ctx, task.TasksPath); err != nil {
		return limits.Backlog{}, err
	}
	data, _, err := s.Get(ctx, limits.BacklogPath)
	if ignoreUnreadable(err) != nil {
		return limits.Backlog{}, fmt.Errorf("submit: read the limits on waiting tasks: %w", err)
	}
	if err != nil {
		return limits.Backlog{}, nil
	}
	return limits.ParseBacklog(data), nil
}

// waitsForRoom reports whether a submit that failed with err should be repeated until it fits. It
// logs the first wait.
func (c *creator) waitsForRoom(err error) bool {
	full, ok := errors.AsType[*FullError](err)
	if !ok || !c.client.cfg.WaitIfFull || full.Wanted > full.Limit {
		return false
	}
	if c.fullLogged.CompareAndSwap(false, true) {
		c.client.cfg.Log.Warn().Err(err).Msg("waiting until tasks can be submitted")
	}
	return true
}

// checkMemory returns a [FullError] if the memory budget has no room for a znode to grow by the given bytes.
func (c *creator) checkMemory(ctx context.Context, s *coordinator.Session, bytes int) error {
	record, err := c.readBacklog(ctx, s)
	entry, wanted := record.Memory().Entry(), limits.BacklogUsage{Bytes: int64(bytes)}
	if err != nil || bytes <= 0 || !entry.Used.Plus(wanted).Exceeds(entry.Limit) {
		return err
	}
	return newFullError(&limits.Refusal{BacklogEntry: entry, Wanted: wanted})
}

// checkRoomIn returns a [FullError] if moving the tasks to a queue would exceed its limits on waiting tasks.
func (c *creator) checkRoomIn(ctx context.Context, s *coordinator.Session, queue string, ids []task.ID) error {
	record, err := c.readBacklog(ctx, s)
	entry, isLimited := record.Find(limits.Scope{Kind: limits.KindQueue, Name: queue})
	if err != nil || !isLimited {
		return err
	}
	var moved limits.BacklogUsage
	for some := range slices.Chunk(ids, maxScan) {
		tasks, err := readSpecs(ctx, s, some, nil)
		if err != nil {
			return err
		}
		for _, t := range tasks {
			if t.Ended.IsZero() && t.Spec.QueueName() != queue {
				moved = moved.Plus(limits.BacklogUsage{Tasks: 1, Bytes: backlogTask(&t.Spec, len(t.Spec.Encode())).Bytes})
			}
		}
		if moved.Tasks > 0 && entry.Used.Plus(moved).Exceeds(entry.Limit) {
			return newFullError(&limits.Refusal{BacklogEntry: entry, Wanted: moved})
		}
	}
	return nil
}
