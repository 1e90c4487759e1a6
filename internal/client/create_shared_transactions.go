package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// A createResult is one submit's share of a coalesced transaction. It looks like the result of a transaction
// that contained only that submit.
type createResult struct {
	results []coordinator.OpResult
	err     error
}

// errRetryAlone reports that a coalesced transaction was rejected because of one of its tasks. Each submit
// then retries in its own transaction.
var errRetryAlone = errors.New("submit: the combined transaction was rejected")

// transact sends the batch's transaction. It returns the snapshot that the transaction was
// conditional on, which may be newer than the snapshot passed in.
func (sub *submission) transact(ctx context.Context, s *coordinator.Session, at snapshot) (results []coordinator.OpResult, _ snapshot, err error) {
	switch b := sub.b; {
	case b.keyed:
		return sub.c.keyed.create(ctx, s, b, at)
	case b.canShareTransaction():
		results, err = sub.c.createSingle(ctx, s, singleCreate{b, at})
	default:
		results, err = s.Multi(ctx, b.multi(at)...)
	}
	return results, at, err
}

// A keyedWriter serializes a client's transactions that have idempotency keys. Each such
// transaction increments the version of /tasks, so concurrent transactions would invalidate each
// other. Small batches that are waiting for their turn are coalesced into one transaction, because the clients
// of the HTTP API send many small batches.
type keyedWriter struct {
	index   *taskIndex
	lock    chan struct{} // holds one element while a transaction is in flight
	singles coalescer[*singleCreate, createResult]

	active    atomic.Int64              // the small submits in progress; their lookups wait behind a transaction in flight
	written   atomic.Int32              // the version of /tasks that the latest transaction wrote; 0 before the first
	contended atomic.Pointer[time.Time] // when a transaction last found that another client had changed that version

	lastCommit atomic.Pointer[time.Time] // when a transaction last succeeded
	lastRepeat atomic.Pointer[time.Time] // when a lookup last found a key, or a try without a lookup failed
}

// Each transaction with idempotency keys invalidates the in-flight transactions of other clients that
// have such keys, and all in-flight create requests from clients of release 0.1.0. Pauses give those
// clients time to succeed.
const (
	// keyedGap is the length of a pause. A client pauses only while several tasks are waiting to be submitted.
	keyedGap = 10 * time.Millisecond

	// keyedBurst is the time between pauses while no other client uses idempotency keys.
	keyedBurst = 200 * time.Millisecond

	// keyedLinger is how long a transaction may wait for the callers of the previous transaction.
	keyedLinger = 5 * time.Millisecond

	// contendedFor is how long a client pauses after every transaction, once another client has used a key.
	contendedFor = 5 * time.Second
)

func newKeyedWriter(index *taskIndex) *keyedWriter {
	w := &keyedWriter{index: index, lock: make(chan struct{}, 1)}
	w.singles.Send, w.singles.Select = w.sendSingles, w.selectSingles
	w.singles.Semaphore, w.singles.MinGap, w.singles.Burst = w.lock, keyedGap, w.burst
	w.singles.MaxLinger, w.singles.Callers = keyedLinger, &w.active
	return w
}

func (w *keyedWriter) burst() time.Duration {
	if isWithin(&w.contended, contendedFor) {
		return 0
	}
	return keyedBurst
}

// isWithin reports whether an event has happened in the given period before now.
func isWithin(event *atomic.Pointer[time.Time], period time.Duration) bool {
	at := event.Load()
	return at != nil && time.Since(*at) < period
}

// committed records a transaction that was conditional on the given snapshot.
func (w *keyedWriter) committed(at snapshot, results []coordinator.OpResult) {
	if previous := w.written.Swap(results[0].Stat.Version); previous != 0 && previous != at.version {
		w.contended.Store(new(time.Now()))
	}
	w.index.storeSnapshot(at.after(results))
	w.lastCommit.Store(new(time.Now()))
}

// create sends the transaction of a batch whose idempotency keys were unused at the given snapshot.
// It returns the snapshot that the transaction was conditional on.
func (w *keyedWriter) create(ctx context.Context, s *coordinator.Session, b *batch, at snapshot) ([]coordinator.OpResult, snapshot, error) {
	// If none of the keys has a znode, a newer snapshot is safe to use: creating a key's znode
	// fails if another submit has taken the key in the meantime.
	isFree := !b.needsScan && len(b.nodes) == 0
	if isFree && at.allKeyed() && b.canShareTransaction() {
		one := &singleCreate{b, at}
		a, err := w.singles.Do(ctx, at.session, one)
		switch {
		case errors.Is(err, errNotSent):
			return nil, at, context.Cause(ctx)
		case err != nil:
			return nil, one.at, fmt.Errorf("%w: %w", coordinator.ErrUnknownOutcome, err)
		case !errors.Is(a.err, errRetryAlone):
			return a.results, one.at, a.err
		}
	}

	select {
	case w.lock <- struct{}{}:
		defer func() { <-w.lock }()
	case <-ctx.Done():
		return nil, at, context.Cause(ctx)
	}
	if isFree {
		at = w.index.newestKeyed(at)
	}
	results, err := s.Multi(ctx, b.multi(at)...)
	if err == nil {
		w.committed(at, results)
	}
	return results, at, err
}

// selectSingles selects the queued submits for the next transaction: as many as fit, all with
// distinct keys. It stores the transaction's snapshot in each selected submit, because a submit
// that is cancelled in flight needs that snapshot to determine its outcome.
func (w *keyedWriter) selectSingles(queued []*singleCreate) (selected []int) {
	keys, bytes, at := make(map[string]bool), 0, queued[0].at
	isTaken := func(key string) bool { return keys[key] }
	for i, one := range queued {
		fits := len(keys)+len(one.b.keys) <= batchTasks && bytes+one.b.bytes <= batchBytes
		if i > 0 && (!fits || slices.ContainsFunc(one.b.keys, isTaken)) {
			continue
		}
		for _, key := range one.b.keys {
			keys[key] = true
		}
		bytes += one.b.bytes
		selected = append(selected, i)
		if one.at.version-at.version > 0 {
			at = one.at
		}
	}
	at = w.index.newestKeyed(at)
	for _, i := range selected {
		queued[i].at = at
	}
	return selected
}

// sendSingles creates the selected tasks and their key znodes in one transaction.
func (w *keyedWriter) sendSingles(_ context.Context, s *coordinator.Session, group []*singleCreate) []createResult {
	at := group[0].at
	ops := []coordinator.Op{coordinator.SetOp(task.TasksPath, at.bumpedData(), at.version)}
	starts := make([]int, len(group)) // the index of each batch's first operation
	for i, one := range group {
		starts[i] = len(ops)
		ops = one.b.appendGuardOps(append(ops, one.b.ops...), at)
	}
	var checks []fence
	for _, one := range group {
		checks = one.b.appendChecks(checks)
	}
	for _, check := range checks {
		ops = append(ops, check.op())
	}
	results, err := s.Multi(s.Context(), ops...)
	if err == nil && len(results) != len(ops) {
		err = fmt.Errorf("submit: the server returned results for %d of %d operations", len(results), len(ops))
	}
	if err == nil {
		w.committed(at, results)
	}
	if m, rejected := errors.AsType[*coordinator.MultiError](err); rejected && m.Index > 0 && len(group) > 1 {
		err = errRetryAlone
	}
	answers := make([]createResult, len(group))
	for i := range answers {
		if answers[i].err = err; err == nil {
			answers[i].results = append(results[:1:1], results[starts[i]:][:len(group[i].b.ops)]...)
		}
	}
	return answers
}

// A singleCreate is a request to create one batch, conditional on a snapshot. Concurrent requests
// share a transaction, which costs little more than a transaction for one task.
type singleCreate struct {
	b  *batch
	at snapshot
}

// unkeyedLinger is how long a transaction without idempotency keys may wait for the callers of the previous
// transaction. On three servers, waiting raises the rate of 16 callers by about a fifth
// ("make bench-queue FLAGS='-queues mw-three -figures single'").
const unkeyedLinger = time.Millisecond

// createSingle creates one task without an idempotency key, possibly in a shared transaction. If
// another task causes that transaction to fail, createSingle retries separately.
func (c *creator) createSingle(ctx context.Context, s *coordinator.Session, one singleCreate) ([]coordinator.OpResult, error) {
	a, err := c.singles.Do(ctx, s, one)
	switch {
	case errors.Is(err, errNotSent):
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", coordinator.ErrUnknownOutcome, err)
	case errors.Is(a.err, errRetryAlone):
		return s.Multi(ctx, one.b.multi(one.at)...)
	}
	return a.results, a.err
}

// selectUnkeyed selects requests from the front of the queue, as long as they check the same
// [fence] and fit into one transaction.
func selectUnkeyed(queued []singleCreate) (selected []int) {
	bytes := 0
	for i, one := range queued {
		bytes += one.b.bytes
		if i > 0 && (i == batchTasks || bytes > batchBytes || one.at.fence != queued[0].at.fence) {
			break
		}
		selected = append(selected, i)
	}
	return selected
}

// sendUnkeyed creates all tasks in one transaction, and splits the results by request.
func sendUnkeyed(ctx context.Context, s *coordinator.Session, all []singleCreate) []createResult {
	ops := []coordinator.Op{all[0].at.fence.op()} // all requests have the same fence
	ends := make([]int, len(all))                 // end index of each request's operations
	for i, one := range all {
		ops = one.b.appendOps(ops, one.at)
		ends[i] = len(ops)
	}
	results, err := s.Multi(ctx, ops...)
	if len(all) > 1 && err != nil && !affectsAllTasks(err) {
		err = errRetryAlone
	}
	answers, at := make([]createResult, len(all)), 1
	for i, end := range ends {
		answers[i].err = err
		if err == nil {
			// Callers expect the version check's result at index 0 but never read it, so the
			// preceding result serves as a placeholder.
			answers[i].results = results[at-1 : end]
			at = end
		}
	}
	return answers
}

// affectsAllTasks reports whether each task of a failed transaction would also have failed on its
// own.
func affectsAllTasks(err error) bool {
	if m, ok := errors.AsType[*coordinator.MultiError](err); ok {
		return m.Index == 0
	}
	return isTransient(err) || errors.Is(err, coordinator.ErrUnknownOutcome)
}
