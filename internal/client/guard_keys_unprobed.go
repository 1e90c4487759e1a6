package client

import (
	"context"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
)

// The clients of the HTTP API give every task a random idempotency key, so a lookup almost never finds one. A busy
// master therefore sends such a transaction without the lookup. The transaction fails if a key's znode exists, and
// the submit then starts again with the lookup. This saves one of a submit's two round trips.

const (
	// maxSnapshotAge is how long after a transaction its snapshot of /tasks is likely to be current.
	maxSnapshotAge = time.Second

	// probePeriod is how long all submits look up their keys after a repeated key or a failure. A rejected
	// transaction costs much more than a lookup.
	probePeriod = 5 * time.Second
)

// maySkipProbe reports whether the transaction alone can prove that the batch's keys are unused, and is likely to.
func (sub *submission) maySkipProbe(ctx context.Context) bool {
	b, w := sub.b, sub.c.keyed
	hasOnlyPlainKeys := b.keyed && len(b.guards) == 1 && !b.needsScan && !b.keysExpire && b.debounced == nil && b.hasKeyNodes()
	isLikely := isWithin(&w.lastCommit, maxSnapshotAge) && !isWithin(&w.lastRepeat, probePeriod) && !isWithin(&w.contended, contendedFor)
	isFirstTry := b.nodes == nil && !b.sent
	return hasOnlyPlainKeys && isLikely && isFirstTry && caller.From(ctx).Verified
}

// tryUnprobed sends the batch on the cached snapshot. If it returns no IDs and no error, it has created nothing.
func (sub *submission) tryUnprobed(ctx context.Context, s *coordinator.Session) ([]task.ID, error) {
	at, err := sub.c.currentSnapshot(ctx, s)
	if err != nil || !at.allKeyed() || at.fence.path != task.KeysPath {
		return nil, nil // The lookup reports a lasting error.
	}
	sub.at, sub.b.unprobedFence, sub.b.reusesTerm = at, at.fence, true
	ids, err := sub.createAt(ctx, s)
	if err == nil || sub.lost.known {
		return ids, err
	}
	// No other rule may refuse a repeated submit, so every error needs the lookup.
	sub.c.keyed.lastRepeat.Store(new(time.Now()))
	return nil, nil
}
