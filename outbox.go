package mw

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/ops/outbox"
	"github.com/mwqueue/mw/submit"
)

// An Outbox is a table in the application's PostgreSQL or SQLite database. [Kind.EnqueueTx] adds a task to it within
// a transaction, and [Outbox.Relay] submits the committed tasks. An Outbox is safe for concurrent use.
type Outbox struct {
	table *outbox.Table
	hooks *library.SubmitHooks
}

// OutboxConfig configures an [Outbox]. The zero value of a field selects its default.
type OutboxConfig struct {
	// Table is the table's name, or "SCHEMA.TABLE". The schema must exist. Default: "mw_outbox".
	Table string

	// KeyFor is the [KeyFor] option of tasks without their own key. If a relay dies during a submit, another relay
	// can always recover within this time, less a minute. The minimum is 2 minutes. Default: 1 hour.
	KeyFor time.Duration
}

// OpenOutbox returns a database's outbox, and creates its table if necessary. With a pool of pgx, pass
// stdlib.OpenDBFromPool(pool).
func OpenOutbox(ctx context.Context, db *sql.DB, cfg OutboxConfig) (*Outbox, error) {
	table, err := outbox.Open(ctx, db, cmp.Or(cfg.Table, "mw_outbox"), cmp.Or(cfg.KeyFor, time.Hour))
	if err != nil {
		return nil, fmt.Errorf("mw: open the outbox: %w", err)
	}
	return &Outbox{table, new(library.SubmitHooks)}, nil
}

// A Tx is an open database transaction, such as a [sql.Tx]. [PgxTx] converts a transaction of pgx.
type Tx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)

	// Commit is never called by an [Outbox]. The method keeps a connection pool from being passed as a transaction.
	Commit() error
}

// PgxTx converts a pgx.Tx of github.com/jackc/pgx for [Kind.EnqueueTx].
func PgxTx[CommandTag any](tx interface {
	Exec(ctx context.Context, query string, args ...any) (CommandTag, error)
	Commit(ctx context.Context) error
}) Tx {
	if tx == nil {
		return nil
	}
	return pgxTx[CommandTag]{tx.Exec, tx.Commit}
}

type pgxTx[CommandTag any] struct {
	exec   func(context.Context, string, ...any) (CommandTag, error)
	commit func(context.Context) error
}

func (tx pgxTx[CommandTag]) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	_, err := tx.exec(ctx, query, args...)
	return driver.ResultNoRows, err
}

func (tx pgxTx[CommandTag]) Commit() error { return tx.commit(context.Background()) }

// EnqueueTx is like [Kind.Submit], but the task is created only if tx commits. The transaction must belong to the
// outbox's database. EnqueueTx does not contact the cluster.
//
// It returns the task's idempotency key, which is generated unless an option sets it. Store the key in the same
// transaction, and pass it to [Outbox.TaskID] later.
//
// Pass [Join] with a [Unique] key. Otherwise the row fails if the unfinished task with that key differs in any way.
//
// A [Durable] function must begin, use and commit the transaction inside one [Step]. Outside a step, EnqueueTx fails
// the task, because every replay would enqueue again.
func (k *Kind[A, R]) EnqueueTx(ctx context.Context, o *Outbox, tx Tx, args A, options ...Option) (key string, _ error) {
	if err := library.RefuseEnqueue(ctx, k.name); err != nil {
		return "", err
	}
	if o == nil || o.table == nil || tx == nil || tx == (*sql.Tx)(nil) {
		return "", fmt.Errorf("mw: enqueue %s: needs a transaction, and an outbox from OpenOutbox", k.name)
	}
	var joins bool
	spec, err := k.specOf(args, options, settings{joins: &joins})
	if err != nil {
		return "", err
	}
	labelled, err := o.hooks.Run(ctx, spec)
	if err == nil {
		key, err = o.table.Insert(ctx, tx, outbox.Task{Spec: labelled[0], Join: joins})
	}
	if err != nil {
		return "", fmt.Errorf("mw: enqueue %s: %w", k.name, err)
	}
	return key, nil
}

// Enqueue is like [Kind.EnqueueTx], for a caller that does not need the task's key.
func (k *Kind[A, R]) Enqueue(ctx context.Context, o *Outbox, tx *sql.Tx, args A, options ...Option) error {
	_, err := k.EnqueueTx(ctx, o, tx, args, options...)
	return err
}

// TaskID returns the ID of the task with a key from [Kind.EnqueueTx], for [Kind.Task] or [Client.Send]. If the task is
// still in the table, TaskID waits until a relay has submitted it, and fails if the cluster has rejected it.
//
// The client must have the same owner as the relays. The error matches [ErrNoTask] if the transaction has not
// committed, or if the task has been deleted.
func (o *Outbox) TaskID(ctx context.Context, c *Client, key string) (string, error) {
	if err := o.table.AwaitDelivery(ctx, key); err != nil {
		return "", fmt.Errorf("mw: find the enqueued task %q: %w", key, err)
	}
	id, err := c.conn.Lookups(ctx).TaskWithKey(ctx, key)
	if err != nil {
		return "", fmt.Errorf("mw: find the enqueued task %q: %w", key, err)
	}
	return string(id), nil
}

// Relay submits the committed tasks until ctx is done. Any number of relays can run concurrently, if their clients
// have the same owner. Relay reports errors to the client's log and retries. A row that the cluster rejects stays
// in the table, with the columns "failed" and "error" set.
func (o *Outbox) Relay(ctx context.Context, c *Client) {
	via := c.conn.Queue(ctx)
	outbox.Relay{
		Table: o.table, Log: c.conn.Log(), TaskWithKey: via.TaskWithKey, IsFinal: rejectsTask,
		Submit: func(ctx context.Context, t outbox.Task) error {
			_, err := library.CreateTask(t.Join)(ctx, via, t.Spec)
			return err
		},
	}.Run(ctx)
}

// rejectsTask reports whether a submit failed because of its task, and not because of the cluster's state.
func rejectsTask(err error) bool {
	switch api.NewProblem(err).Status {
	case http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusConflict, http.StatusGone,
		http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return !errors.Is(err, submit.ErrNotUnderstood) // an upgrade is in progress
	}
	return false
}
