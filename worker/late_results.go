package worker

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/internal/turns"
	"github.com/mwqueue/mw/worker/output"
)

// A command with a tolerance may finish while its worker is disconnected, and the master may give up on the attempt
// before the worker returns. The worker therefore keeps each such result until it is recorded, and claims the
// remaining results in its next registration. If no other attempt was assigned in the meantime, the master assigns
// the same attempt again, and the worker reports the result instead of running the command.

const (
	// claimTime is how long a registration claims results. A master normally responds immediately.
	claimTime = time.Minute

	// drainClaimTime is the part of claimTime for which a draining worker delays its exit.
	drainClaimTime = 5 * time.Second

	// lateResultRetention is how long a result is kept after its first claim.
	lateResultRetention = time.Hour
)

// A lateResult is the result of an attempt whose command has exited.
type lateResult struct {
	assignment      *assignment
	number, ordinal int
	fence           int64
	lost, declined  int       // as in the attempt's assignment
	claimedAt       time.Time // guarded by lateResults.mu

	stop context.CancelCauseFunc // stops the uploads once no instance does; guarded by lateResults.mu

	done   chan struct{} // closed when the uploads have ended, and the record field is set
	record task.Attempt  // zero if the result is void, because its uploads were interrupted

	keepsChildren bool // set with the record; see [attempt.commandKeepsChildren]
}

type resultKey struct {
	tree string
	id   task.ID // see attempt.id
}

// lateResults holds the results that have not been recorded. The zero value is ready to use, and is safe for
// concurrent use.
type lateResults struct {
	mu      sync.Mutex
	results map[resultKey]*lateResult
}

// isConclusive reports whether an attempt has ended in a way that does not depend on its worker's connection.
func isConclusive(r *task.Attempt) bool {
	return r.Awaits == "" && (r.Outcome == task.OutcomeDone || r.Outcome == task.OutcomeFailed || r.Outcome == task.OutcomeTimedOut)
}

// begin adds the result of a command that has exited. The caller must call complete. The result of a multi-node task
// is not kept, because only its other workers can confirm that their processes were not stopped.
func (t *lateResults) begin(a *attempt, r *task.Attempt) {
	if a.assigned.LostAfter <= 0 || a.spec.Nodes > 1 || !isConclusive(r) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.results == nil {
		t.results = make(map[resultKey]*lateResult)
	}
	t.results[resultKey{a.tree, a.id()}] = &lateResult{
		assignment: a.assignment, number: a.number, ordinal: a.ordinal(), fence: a.fence,
		lost: a.assigned.Lost, declined: a.assigned.Declined, done: make(chan struct{}),
	}
}

// complete sets the record of a result, if the attempt has begun one.
func (t *lateResults) complete(a *attempt, r task.Attempt, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := resultKey{a.tree, a.id()}
	l := t.results[key]
	if l == nil || l.assignment != a.assignment || l.isDone() {
		return
	}
	switch {
	case err == nil && isConclusive(&r):
		l.record, l.keepsChildren = r, a.keepsChildren
	case l.claimedAt.IsZero(): // A claimed result stays, so that match recognizes the master's response.
		delete(t.results, key)
	}
	close(l.done)
}

func (l *lateResult) isVoid() bool { return l.isDone() && l.record.Outcome == "" }

func (l *lateResult) isDone() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// isCompleting reports whether the assignment's command has exited with a result that still lacks its record.
func (t *lateResults) isCompleting(a *assignment) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.results {
		if l.assignment == a && !l.isDone() {
			return true
		}
	}
	return false
}

// detach is like isCompleting for an assignment whose instance is closing. It keeps the function that stops the attempt.
func (t *lateResults) detach(a *assignment, stop context.CancelCauseFunc) (isCompleting bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.results {
		if l.assignment == a && !l.isDone() {
			l.stop, isCompleting = stop, true
		}
	}
	return isCompleting
}

// stopDetached stops the uploads of the detached attempts, which may be waiting for a session.
func (t *lateResults) stopDetached() {
	var stops []context.CancelCauseFunc
	t.mu.Lock()
	for _, l := range t.results {
		if l.stop != nil {
			stops = append(stops, l.stop)
		}
	}
	t.mu.Unlock()
	for _, stop := range stops {
		stop(ErrStopped)
	}
}

// recorded forgets the result of an attempt whose report was committed.
func (t *lateResults) recorded(a *attempt) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.results, resultKey{a.tree, a.id()})
}

// elementsRecorded is like recorded for array elements.
func (t *lateResults) elementsRecorded(turn *turns.Turn, elements []output.Element) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for n := 0; n < len(elements) && len(t.results) > 0; n++ {
		delete(t.results, resultKey{turn.Tree, elementID(turn.Unit.Task.TaskID(), elements[n].Position)})
	}
}

// claim returns the value for [task.Registration].Finished, and drops the results that no master has asked for.
func (t *lateResults) claim(tree string, now time.Time) map[task.ID]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	claims := make(map[task.ID]int)
	for key, l := range t.results {
		if l.claimedAt.IsZero() {
			l.claimedAt = now
		}
		if l.isDone() && (key.tree != tree || now.Sub(l.claimedAt) > lateResultRetention) {
			delete(t.results, key)
		} else if key.tree == tree && !l.isVoid() {
			claims[key.id] = l.ordinal
		}
	}
	return claims
}

// dropRecorded deletes the claims whose results have been recorded.
func (t *lateResults) dropRecorded(tree string, claims map[task.ID]int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(claims, func(id task.ID, ordinal int) bool {
		l := t.results[resultKey{tree, id}]
		return l == nil || l.ordinal != ordinal || l.isVoid()
	})
}

// match returns the result that a new assignment asks for, or nil if the assignment is an attempt of its own. A void
// result matches once. Its assignment is handed back, because the master has checked no limits for it.
func (t *lateResults) match(a *attempt) *lateResult {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.results) == 0 || a.isShare {
		return nil
	}
	id, number, ordinal := a.task, a.number, a.number
	if u := a.unit; u != nil {
		if u.assigned.Unit.Len() != 1 {
			return nil
		}
		position := u.assigned.Unit.First
		id, number = elementID(a.task, position), 1
		for letter := range u.assigned.Record.Letters.All() {
			number = letter.Charged() + 1
		}
		// The master has counted the lost attempt.
		ordinal = number + records.UnchargedAttempts(u.assigned.Record.Uncharged).At(position) - 1
	}
	l := t.results[resultKey{a.tree, id}]
	if l == nil || l.number != number || l.ordinal != ordinal || l.fence == a.fence {
		return nil
	}
	if l.isVoid() {
		delete(t.results, resultKey{a.tree, id})
	}
	return l
}

// await returns the result's record, as the outcome of the attempt that was assigned to report it.
func (l *lateResult) await(ctx context.Context, a *attempt) (task.Attempt, error) {
	select {
	case <-l.done:
	case <-ctx.Done():
	}
	if !l.isDone() || l.isVoid() {
		return task.Attempt{}, errNeverRan
	}
	a.assigned.Lost, a.assigned.Declined, a.keepsChildren = l.lost, l.declined, l.keepsChildren
	return l.record, nil
}

// resultClaims holds the results that an instance's registration claims.
type resultClaims struct {
	ordinals map[task.ID]int
	since    time.Time
}

// updateClaims withdraws the claims that are settled or outdated. It returns when to call it again, or zero.
// It runs on the event loop.
func (i *instance) updateClaims(now time.Time) time.Time {
	c := &i.claims
	if len(c.ordinals) == 0 {
		return time.Time{}
	}
	i.w.lateResults.dropRecorded(i.tree, c.ordinals)
	limit := claimTime
	if i.slots.draining {
		limit = drainClaimTime
	}
	if now.Sub(c.since) >= limit || i.stopped {
		c.ordinals = nil
	}
	return now.Add(time.Second) // The report of an array element does not wake the event loop.
}
