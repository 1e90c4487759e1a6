package library

import (
	"context"
	"iter"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
)

// The pages of a listing grow, so that both its first tasks and all of its tasks are cheap to read. The Python and
// TypeScript packages use the same numbers of tasks.
const (
	firstPageSize = 50
	maxPageSize   = 5000
	pageGrowth    = 4
	maxPageBytes  = 16 << 20 // on a direct connection; a master has its own limit
)

// ListByPage yields the tasks that match q, newest first. It reads a page only when the loop has reached it. An error
// ends the sequence.
func ListByPage(ctx context.Context, queue ops.Queue, q submit.Query) iter.Seq2[ops.Task, error] {
	return func(yield func(ops.Task, error) bool) {
		q := q
		q.Limit, q.MaxBytes = firstPageSize, maxPageBytes
		for {
			page, err := queue.List(ctx, q)
			if err != nil {
				yield(ops.Task{}, err)
				return
			}
			for _, t := range page.Tasks {
				if !yield(t, nil) {
					return
				}
			}
			if !page.More {
				return
			}
			q.Before, q.Limit = page.Next, min(pageGrowth*q.Limit, maxPageSize)
		}
	}
}
