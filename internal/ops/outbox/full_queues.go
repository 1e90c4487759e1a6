package outbox

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/submit"
)

// When a full queue rejects a row, the relay postpones all due rows of that queue without submitting them. Otherwise
// the rows of other queues would wait until each of those rows had been rejected too. A row that may have been
// submitted is not postponed, because it must be looked up before its idempotency key expires.
//
// The relay reads the queue from each row, because the databases' JSON functions fail on damaged rows and NUL bytes.
const (
	unsentRows   = dueRows + ` AND sent_at IS NULL`
	selectUnsent = `SELECT id, task` + unsentRows + ` AND id > $1 ORDER BY id LIMIT $2`
	postponeRows = `WITH waiting AS MATERIALIZED (SELECT id` + unsentRows + ` AND id IN (%s) {lock})
		UPDATE {table} SET due_at = {now} + $1 WHERE id IN (SELECT id FROM waiting)`

	postponeBatch = 500
)

// fullQueues returns the queues that had no room for the rows. A task that exceeds a limit by itself does not count.
func fullQueues(rows []*row) map[string]bool {
	queues := map[string]bool{}
	for _, r := range rows {
		if full, ok := errors.AsType[*submit.FullError](r.err); ok && full.Scope == limits.KindQueue && full.Wanted <= full.Limit {
			queues[r.spec.QueueName()] = true
		}
	}
	return queues
}

// postpone delays the due rows of some queues by retryDelay.
func (t *Table) postpone(ctx context.Context, queues map[string]bool) error {
	if len(queues) == 0 {
		return nil
	}
	for after := int64(0); ; {
		var page []*row
		err := t.runStatement(ctx, func(q querier) (err error) {
			page, err = t.readUnsent(ctx, q, after)
			return err
		})
		if err != nil {
			return err
		}
		var ids []string
		for _, r := range page {
			if r.err == nil && queues[r.spec.QueueName()] {
				ids = append(ids, strconv.FormatInt(r.id, 10))
			}
		}
		if len(ids) > 0 {
			err = t.runStatement(ctx, func(q querier) error {
				_, err := q.ExecContext(ctx, t.dialect.Replace(fmt.Sprintf(postponeRows, strings.Join(ids, ","))), retryDelay.Milliseconds())
				return err
			})
		}
		if err != nil || len(page) < postponeBatch {
			return err
		}
		after = page[len(page)-1].id
	}
}

// readUnsent returns the next due rows after an ID, without claiming them.
func (t *Table) readUnsent(ctx context.Context, q querier, after int64) (page []*row, _ error) {
	rows, err := q.QueryContext(ctx, t.dialect.Replace(selectUnsent), after, postponeBatch)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		r := new(row)
		var text string
		if err := rows.Scan(&r.id, &text); err != nil {
			return nil, err
		}
		stored, err := parseTask(text)
		r.spec, r.err = stored.Spec, err
		page = append(page, r)
	}
	return page, rows.Err()
}
