// Package outbox implements the transactional outbox of package mw: a table in the application's SQL database, and
// the relay that turns its rows into tasks.
//
// A relay claims rows for a lease, records that it is about to submit them, submits them with idempotency keys, and
// deletes them. It keeps no cursor, because transactions commit in another order than they get their row IDs. If a
// relay dies, another relay claims the rows again, and looks up their keys.
package outbox

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

const (
	batchRows    = 64
	lease        = 30 * time.Second
	minKeyFor    = 4 * lease
	pollInterval = 100 * time.Millisecond
	retryDelay   = 2 * time.Second
	stopGrace    = 5 * time.Second // for the batch in flight
)

var (
	errClaimExpired = errors.New("the relay's claim has expired")
	errInDoubt      = errors.New("in doubt: an earlier submit may have created the task, and its idempotency key has expired")
)

// A Relay submits the rows of a table.
type Relay struct {
	Table *Table
	Log   zerolog.Logger

	Submit      func(context.Context, Task) error
	TaskWithKey func(context.Context, string) (task.ID, error)
	IsFinal     func(error) bool // reports whether the cluster has rejected the task itself
}

// Run relays rows until ctx is done. It logs errors and tries again.
func (r Relay) Run(ctx context.Context) {
	working, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(ctx, func() {
		_ = async.Sleep(working, stopGrace)
		stop()
	})()
	for ctx.Err() == nil {
		if n, err := r.round(working); err != nil {
			r.Log.Warn().Err(err).Msg("cannot relay the outbox; retrying")
			_ = async.Sleep(ctx, retryDelay)
		} else if n == 0 {
			_ = async.Sleep(ctx, pollInterval)
		}
	}
}

// round delivers one batch, and returns its size.
func (r Relay) round(ctx context.Context) (int, error) {
	began := time.Now().Round(0) // the wall clock also advances while the machine is suspended
	leased, cancel := context.WithTimeout(ctx, lease)
	defer cancel()
	rows, err := r.Table.claim(leased)
	if err != nil || len(rows) == 0 {
		return 0, err
	}
	if err = r.deliver(leased, rows, began); err != nil {
		for _, row := range pending(rows) {
			row.err = err
		}
	} else if i := slices.IndexFunc(rows, func(x *row) bool { return x.err != nil && !x.failed }); i >= 0 {
		r.Log.Warn().Int64("row", rows[i].id).Err(rows[i].err).Msg("outbox rows postponed")
	}
	for _, row := range rows {
		if row.failed {
			r.Log.Error().Int64("row", row.id).Err(row.err).Msg("outbox row failed; it stays in the table")
		}
	}
	settling, cancel := context.WithTimeout(ctx, lease)
	defer cancel()
	return len(rows), errors.Join(err, r.Table.settle(settling, rows), r.Table.postpone(settling, fullQueues(rows)))
}

// pending returns the rows that still need a submit.
func pending(rows []*row) []*row {
	return slices.DeleteFunc(slices.Clone(rows), func(r *row) bool { return r.err != nil || r.verdict == delivered })
}

// deliver stores an outcome in each row. After an error, it has submitted nothing.
func (r Relay) deliver(ctx context.Context, rows []*row, began time.Time) error {
	// This probe keeps an outage from putting every row in doubt.
	if _, err := r.holderOf(ctx, keyPrefix); err != nil {
		return err
	}
	var wg sync.WaitGroup
	for _, row := range pending(rows) {
		if row.wasSent || row.hasOwnKey() {
			wg.Go(func() { r.lookUp(ctx, row) })
		}
	}
	wg.Wait()
	if err := r.Table.markSent(ctx, pending(rows)); err != nil {
		return err
	}
	if time.Since(began) > lease {
		return errClaimExpired
	}
	for _, row := range pending(rows) {
		wg.Go(func() {
			row.err = r.Submit(ctx, Task{row.spec, row.joins})
			row.failed = row.err != nil && ctx.Err() == nil && r.IsFinal(row.err)
			row.refused = errors.Is(row.err, submit.ErrFull)
			if time.Since(began) > max(2*lease, time.Duration(row.spec.KeyFor)) {
				r.Log.Error().Str("key", row.spec.Key).Msg("the relay was frozen during a submit; the task may exist twice")
			}
		})
	}
	wg.Wait()
	return nil
}

// lookUp sets a row's verdict.
func (r Relay) lookUp(ctx context.Context, row *row) {
	holder, err := r.holderOf(ctx, row.spec.Key)
	if row.err = err; err != nil {
		return
	}
	row.verdict = decide(row, holder)
	if row.verdict == inDoubt {
		row.err, row.failed = errInDoubt, true
	}
	row.priorHolder = holder
}

// holderOf returns the last task with a key, even if the key has expired, or "".
func (r Relay) holderOf(ctx context.Context, key string) (task.ID, error) {
	id, err := r.TaskWithKey(ctx, key)
	if errors.Is(err, submit.ErrNoTask) {
		return "", nil
	}
	return id, err
}
