package outbox

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// Times are Unix milliseconds on the database's clock, which all relays share. SQLite's drivers need the
// placeholders of a statement in ascending order. TypeScript shares the table; see typescript/src/outbox.
const (
	createTable = `CREATE TABLE IF NOT EXISTS {table} (
		id           {serial},
		task         TEXT NOT NULL,
		order_key    TEXT NOT NULL,
		due_at       BIGINT NOT NULL,
		claim        TEXT NOT NULL DEFAULT '',
		sent_at      BIGINT,
		prior_holder TEXT NOT NULL DEFAULT '',
		parked       BOOLEAN NOT NULL DEFAULT FALSE,
		failed       BOOLEAN NOT NULL DEFAULT FALSE,
		error        TEXT NOT NULL DEFAULT '')`
	createDueIndex    = `CREATE INDEX IF NOT EXISTS {index}_due ON {indexed} (due_at, id) WHERE NOT failed AND NOT parked`
	createParkedIndex = `CREATE INDEX IF NOT EXISTS {index}_parked ON {indexed} (order_key) WHERE parked`
	createOrderIndex  = `CREATE INDEX IF NOT EXISTS {index}_order ON {indexed} (order_key, id)`
	checkColumns      = `SELECT id, task, order_key, due_at, claim, sent_at, prior_holder, parked, failed, error FROM {table} LIMIT 0`

	insertRow = `INSERT INTO {table} (task, order_key, due_at) VALUES ($1, $2, {now})`
	dueRows   = ` FROM {table} AS r WHERE NOT failed AND NOT parked AND due_at <= {now}`
	isFirst   = `(order_key = '' OR id = (SELECT MIN(id) FROM {table} WHERE order_key = r.order_key))`
	claimRows = `WITH due AS MATERIALIZED (SELECT id` + dueRows + ` AND ` + isFirst + ` ORDER BY due_at, id LIMIT $1 {lock})
		UPDATE {table} SET claim = $2, due_at = {now} + $3 WHERE id IN (SELECT id FROM due)
		RETURNING id, task, order_key, {now} - sent_at, prior_holder`
	markSent   = `UPDATE {table} SET sent_at = {now}, prior_holder = $1 WHERE id = $2 AND claim = $3`
	deleteRow  = `DELETE FROM {table} WHERE id = $1`
	releaseRow = `UPDATE {table} SET claim = '', due_at = {now} + $1, failed = $2, error = $3, order_key = $4,
		sent_at = CASE WHEN $5 THEN NULL ELSE sent_at END WHERE id = $6 AND claim = $7`
	lastWithKey = `SELECT id, failed, error FROM {table} WHERE substr(task, 1, length(CAST($1 AS TEXT))) = $2 ORDER BY id DESC LIMIT 1`
)

// keyPrefix starts the idempotency keys that the table generates.
const keyPrefix = "mw-outbox-"

// A Table is an outbox table. It is safe for concurrent use.
type Table struct {
	db      *sql.DB
	dialect dialect
	keyFor  time.Duration

	lastUnpark atomic.Pointer[time.Time]
}

// Open creates the table if it does not exist. The name may have the form SCHEMA.TABLE. Generated idempotency keys get
// the lifetime keyFor.
func Open(ctx context.Context, db *sql.DB, name string, keyFor time.Duration) (*Table, error) {
	switch {
	case db == nil:
		return nil, errors.New("the database is nil")
	case keyFor < minKeyFor:
		return nil, fmt.Errorf("KeyFor is %s, must be at least %s", keyFor, minKeyFor)
	}
	table, err := parseTableName(name)
	if err != nil {
		return nil, err
	}
	dialect, err := dialectOf(ctx, db, table)
	if err != nil {
		return nil, err
	}
	t := &Table{db: db, dialect: dialect, keyFor: keyFor}
	check := func() error { return t.execAll(ctx, checkColumns) }
	// The first check needs no privilege to create tables. The second check covers a race with another process.
	if check() != nil {
		if err := t.execAll(ctx, createTable, checkColumns, createDueIndex, createParkedIndex, createOrderIndex); err != nil && check() != nil {
			return nil, fmt.Errorf("create the table %s: %w", name, err)
		}
	}
	return t, nil
}

func (t *Table) execAll(ctx context.Context, statements ...string) error {
	return inTransaction(ctx, t, statements, func(tx *sql.Tx, statement string) error {
		_, err := tx.ExecContext(ctx, t.dialect.Replace(statement))
		return err
	})
}

// A querier is a [sql.DB] or a [sql.Tx].
type querier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// runStatement calls a function that runs one statement, at the dialect's isolation level. On SQLite it begins no
// transaction, because the application may have configured transactions to take the write lock.
func (t *Table) runStatement(ctx context.Context, run func(querier) error) error {
	if t.dialect.isolation == sql.LevelDefault {
		return run(t.db)
	}
	return inTransaction(ctx, t, []func(querier) error{run}, func(tx *sql.Tx, run func(querier) error) error { return run(tx) })
}

// queryRow runs a statement, and scans its only row.
func (t *Table) queryRow(ctx context.Context, statement string, args []any, columns ...any) error {
	return t.runStatement(ctx, func(q querier) error {
		return q.QueryRowContext(ctx, t.dialect.Replace(statement), args...).Scan(columns...)
	})
}

// inTransaction calls the write function for each item, and commits if all calls succeed.
func inTransaction[T any](ctx context.Context, t *Table, items []T, write func(*sql.Tx, T) error) error {
	tx, err := t.db.BeginTx(ctx, &sql.TxOptions{Isolation: t.dialect.isolation})
	if err != nil {
		return err
	}
	defer tx.Rollback()
	for _, item := range items {
		if err := write(tx, item); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// An Execer runs a statement in the application's transaction.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// A Task is the content of a row's column "task".
type Task struct {
	task.Spec
	Join bool `json:"join,omitempty"` // an unfinished task with the unique key stands for this task, even if it differs
}

// encode extends the spec's own encoding, which starts with [specPrefix].
func (t Task) encode() string {
	text := string(t.Spec.Encode())
	if t.Join {
		text = strings.TrimSuffix(text, "}") + `,"join":true}`
	}
	return text
}

// Insert adds a task to the table within the caller's transaction, and returns the task's idempotency key.
func (t *Table) Insert(ctx context.Context, tx Execer, spec Task) (key string, _ error) {
	var orderKey string
	switch {
	case spec.OrderKey != "":
		orderKey = "order:" + spec.OrderKey
	case spec.Key != "": // the first of these rows wins the key, or with debouncing the last
		orderKey = fmt.Sprintf("key:%.200s", spec.Key)
	}
	if spec.Key == "" {
		if spec.Key = keyPrefix + rand.Text(); spec.Unique {
			return "", errors.New("the unique key is empty")
		}
		spec.KeyFor = max(spec.KeyFor, task.Duration(t.keyFor))
	}
	if !task.HasKeyNode(spec.Key) {
		return "", fmt.Errorf("the key %s is a bare UUID, which a relay cannot look up; add a prefix", spec.Key)
	}
	if err := cmp.Or(spec.Validate(), fieldsize.Check(&spec)); err != nil {
		return "", err
	}
	if _, err := tx.ExecContext(ctx, t.dialect.Replace(insertRow), spec.encode(), orderKey); err != nil {
		return "", err
	}
	return spec.Key, nil
}

// AwaitDelivery waits until the table has no committed row with an idempotency key. It fails if the newest such row
// has failed.
func (t *Table) AwaitDelivery(ctx context.Context, key string) error {
	prefix := specPrefix(key)
	for pause := pollInterval / 4; ; pause = min(2*pause, retryDelay) {
		var id int64
		var failed bool
		var reason string
		switch err := t.queryRow(ctx, lastWithKey, []any{prefix, prefix}, &id, &failed, &reason); {
		case errors.Is(err, sql.ErrNoRows):
			return nil
		case err != nil:
			return err
		case failed:
			return fmt.Errorf("row %d has failed: %s", id, reason)
		}
		if err := async.Sleep(ctx, pause); err != nil {
			return fmt.Errorf("no relay has submitted row %d: %w", id, err)
		}
	}
}

// specPrefix returns the start of every encoded spec with an idempotency key.
func specPrefix(key string) string {
	return strings.TrimSuffix(string(task.Spec{Key: key}.Encode()), "}")
}

// A row is a claimed row, and the outcome of its delivery.
type row struct {
	id       int64
	claim    string
	spec     task.Spec
	joins    bool // see [Task].Join
	orderKey string

	wasSent     bool          // an earlier submit may have taken effect
	age         time.Duration // the time since that submit began
	priorHolder task.ID       // the task that had the key before that submit

	verdict verdict
	err     error // nil unless the row stays in the table
	failed  bool  // the error is final
	refused bool  // the submit had no effect
}

func (r *row) hasOwnKey() bool { return !strings.HasPrefix(r.spec.Key, keyPrefix) }

// claim leases the next rows. Only the oldest row of each order key is due.
func (t *Table) claim(ctx context.Context) (claimed []*row, err error) {
	if anyDue, err := t.prepareClaim(ctx); !anyDue || err != nil {
		return nil, err
	}
	err = t.runStatement(ctx, func(q querier) (err error) {
		claimed, err = t.claimDue(ctx, q)
		return err
	})
	return claimed, err
}

func (t *Table) claimDue(ctx context.Context, q querier) (claimed []*row, _ error) {
	claim := rand.Text()
	rows, err := q.QueryContext(ctx, t.dialect.Replace(claimRows), batchRows, claim, lease.Milliseconds())
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		r := &row{claim: claim}
		var text string
		var age sql.NullInt64
		if err := rows.Scan(&r.id, &text, &r.orderKey, &age, &r.priorHolder); err != nil {
			return nil, err
		}
		r.wasSent, r.age = age.Valid, time.Duration(age.Int64)*time.Millisecond
		stored, err := parseTask(text)
		r.spec, r.joins, r.err, r.failed = stored.Spec, stored.Join, err, err != nil
		claimed = append(claimed, r)
	}
	return claimed, rows.Err()
}

// parseTask is stricter than [task.ParseSpec], which would run damaged JSON as a command and drop newer options.
func parseTask(text string) (spec Task, err error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&spec); err != nil {
		return spec, fmt.Errorf("the row is damaged or needs a newer relay: %w", err)
	}
	if spec.Key == "" {
		return spec, errors.New("the row has no idempotency key")
	}
	return spec, spec.Validate()
}

// markSent records that the rows are about to be submitted. It fails if another relay has claimed any of them.
func (t *Table) markSent(ctx context.Context, rows []*row) error {
	return inTransaction(ctx, t, rows, func(tx *sql.Tx, r *row) error {
		if r.verdict == confirm { // the time of the earlier submit still applies
			return nil
		}
		result, err := tx.ExecContext(ctx, t.dialect.Replace(markSent), string(r.priorHolder), r.id, r.claim)
		if err != nil {
			return err
		}
		if n, err := result.RowsAffected(); n > 0 || err != nil {
			return err
		}
		return errClaimExpired
	})
}

// settle deletes the delivered rows, and releases the other rows with their errors.
func (t *Table) settle(ctx context.Context, rows []*row) error {
	return inTransaction(ctx, t, rows, func(tx *sql.Tx, r *row) error {
		endsTurn := r.err == nil || r.failed && (r.spec.OrderContinue || strings.HasPrefix(r.orderKey, "key:"))
		if endsTurn && r.orderKey != "" {
			if _, err := tx.ExecContext(ctx, t.dialect.Replace(unparkNext), r.orderKey, r.id); err != nil {
				return err
			}
			r.orderKey = ""
		}
		if r.err == nil {
			_, err := tx.ExecContext(ctx, t.dialect.Replace(deleteRow), r.id)
			return err
		}
		text := strings.ToValidUTF8(strings.ReplaceAll(r.err.Error(), "\x00", ""), "?")
		_, err := tx.ExecContext(ctx, t.dialect.Replace(releaseRow),
			retryDelay.Milliseconds(), r.failed, text, r.orderKey, r.refused, r.id, r.claim)
		return err
	})
}
