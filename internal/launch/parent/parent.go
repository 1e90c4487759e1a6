// Package parent lets a running task submit other tasks and wait for them.
//
// While the parent waits, it lends its slot, so that its children can run even on a single slot. Each child
// gets an idempotency key that is derived from the parent, so that the parent finds its children after a crash or a
// snooze. After a failure, the parent has a new generation, and submits new children.
//
// A worker keeps an [Attempt] for each running task. A Go handler reaches it through its context. The mw
// command reaches it through a [Conn].
package parent

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/task"
)

// A Parent is the running attempt on whose behalf a client submits and waits.
type Parent interface {
	// Lend lends the attempt's slot until the caller calls reclaim. Calls may overlap.
	Lend() (reclaim func())

	// Adopt returns an idempotency key for each digest of a new child or message.
	Adopt(ctx context.Context, digests []string) (Adoption, error)
}

// An Adoption describes the parent to its new children.
type Adoption struct {
	Parent task.ID  `json:"parent"`
	Depth  int      `json:"depth"` // the children's [task.Spec].Depth
	First  bool     `json:"first"` // no earlier attempt or try can have submitted children
	Keys   []string `json:"keys"`  // empty if the attempt has too many children

	Generation int `json:"generation,omitempty"` // see [task.Attempt].Generation

	Sealed bool `json:"sealed,omitempty"` // the parent was submitted with a token

	Woken    bool   `json:"woken,omitempty"` // the attempt replays a durable function after a suspension
	OrderKey string `json:"order_key,omitempty"`
	Owner    string `json:"owner,omitempty"`
}

type contextKey struct{}

// With returns a context that carries the parent.
func With(ctx context.Context, p Parent) context.Context {
	return context.WithValue(ctx, contextKey{}, p)
}

type tryKey struct{}

// WithTry returns a context for one try of a step. Each try counts its equal children from the start.
func WithTry(ctx context.Context, number int) context.Context {
	return context.WithValue(ctx, tryKey{}, number)
}

// From returns the parent in ctx, or nil.
func From(ctx context.Context) Parent {
	p, _ := ctx.Value(contextKey{}).(Parent)
	return p
}

// Lend lends the slot of the parent in ctx, if there is one, until the caller calls reclaim.
func Lend(ctx context.Context) (reclaim func()) {
	if p := From(ctx); p != nil {
		return p.Lend()
	}
	return func() {}
}

const (
	// lendDelay keeps the slot during a wait for a task that has already finished.
	lendDelay = 5 * time.Millisecond

	// maxDistinct limits the memory of an attempt. Further distinct children get no keys.
	maxDistinct = 1_000_000
)

// A Host is the worker's side of an [Attempt].
type Host interface {
	// Identity returns the attempt's description without keys, and the UUID that all attempts of its task share.
	Identity() (a Adoption, idempotencyKey string)

	// SetLending reports that the attempt has lent or reclaimed its slot. It must not block.
	SetLending(bool)

	// Retries returns how many of the task's retries the earlier attempts have used, and how many the task has.
	Retries() (used, total int)
}

// A LeaseHost is a [Host] that can lose its attempts to another worker.
type LeaseHost interface {
	// CheckLease compares the lease with the clock, because the timers of a frozen process fire late. It returns an
	// error if another attempt may have started. It may wait for a disconnected worker to rejoin.
	CheckLease(context.Context) error
}

// An Attempt is the [Parent] in a worker's process. It is safe for concurrent use.
type Attempt struct {
	host Host

	mu      sync.Mutex
	waits   int
	lending bool
	ended   bool
	timer   *time.Timer       // starts the loan
	counts  map[uuid.UUID]int // the number of children with each digest
	conns   map[*server]bool
	durable durableState
	emitter stream.Emitter // nil until the task emits an item

	hasLoggedGap atomic.Bool

	warnings []countedWarning
}

// NewAttempt returns the state of an attempt. The caller must call End.
func NewAttempt(h Host) *Attempt { return &Attempt{host: h} }

// IsLast reports whether the task has no retry left for a failure of this attempt. The progress of a durable function
// renews its retries. A nil Attempt is not the last.
func (a *Attempt) IsLast() bool {
	if a == nil {
		return false
	}
	used, total := a.host.Retries()
	return total == 0 || used >= total && !a.JournalState().Progressed
}

func (a *Attempt) checkLease(ctx context.Context) error {
	if h, ok := a.host.(LeaseHost); ok {
		return h.CheckLease(ctx)
	}
	return nil
}

// Lend implements [Parent]. Reclaiming never blocks: the worker may exceed its slots until a task finishes.
func (a *Attempt) Lend() (reclaim func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waits++; a.waits == 1 {
		a.timer = time.AfterFunc(lendDelay, func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.setLendingLocked(a.waits > 0 && !a.ended)
		})
	}
	return sync.OnceFunc(func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.waits--; a.waits == 0 {
			a.timer.Stop()
			a.setLendingLocked(false)
		}
	})
}

func (a *Attempt) setLendingLocked(lending bool) {
	if a.lending != lending {
		a.lending = lending
		a.host.SetLending(lending)
	}
}

// Adopt implements [Parent]. Equal children get different keys, in the order of the calls.
func (a *Attempt) Adopt(ctx context.Context, digests []string) (Adoption, error) {
	if err := a.checkLease(ctx); err != nil {
		return Adoption{}, err
	}
	adoption, identity := a.host.Identity()
	if _, isWholeTask := adoption.Parent.Seq(); isWholeTask && len(digests) > 0 {
		progress, err := a.Journal().Progress(ctx)
		if err != nil {
			return adoption, err
		}
		// A resumed function keeps the keys of its first task.
		identity = cmp.Or(progress.Origin, identity)
		adoption.First, adoption.Woken = adoption.First && progress.Origin == "", progress.Waiting
	}
	try, _ := ctx.Value(tryKey{}).(int)
	adoption.First = adoption.First && try <= 1
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.counts) >= maxDistinct {
		return adoption, nil
	}
	if a.counts == nil {
		a.counts = make(map[uuid.UUID]int)
	}
	for _, digest := range digests {
		child := uuid.NewSHA1(uuid.Nil, []byte(identity+"/"+digest))
		counter := child
		if try > 1 {
			counter = uuid.NewSHA1(child, fmt.Append(nil, "try ", try))
		}
		adoption.Keys = append(adoption.Keys, uuid.NewSHA1(child, fmt.Append(nil, a.counts[counter])).String())
		a.counts[counter]++
	}
	return adoption, nil
}

// peekTimeout limits the read of [Attempt.HasJournal].
const peekTimeout = 5 * time.Second

// HasJournal reports whether this attempt or an earlier attempt has used the task's journal. It is also true if the
// journal cannot be read, which means that the attempt has lost its session.
func (a *Attempt) HasJournal() bool {
	if len(a.JournalState().Counts) > 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), peekTimeout)
	defer cancel()
	progress, err := a.Journal().Progress(ctx)
	return err != nil || progress.Origin != ""
}

// End reclaims the slot permanently, and closes the connections of the attempt's commands.
func (a *Attempt) End() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ended = true
	if a.durable.run != nil {
		a.durable.end()
	}
	a.setLendingLocked(false)
	for s := range a.conns {
		go s.conn.Close() // Close waits for a request that is being served, which needs a.mu.
	}
}
