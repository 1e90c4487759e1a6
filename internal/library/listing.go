package library

import (
	"context"
	"iter"

	apiclient "github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
)

// HandlerTasks yields the tasks that match a query with a handler, newest first. Masters up to 1.5.0 reject that
// filter, so HandlerTasks then applies it itself.
func HandlerTasks(ctx context.Context, queue ops.Queue, q submit.Query) iter.Seq2[ops.Task, error] {
	return func(yield func(ops.Task, error) bool) {
		unfiltered, isRejected := q, false
		unfiltered.Handler = ""
		for t, err := range queue.All(ctx, q) {
			if apiclient.MayLackHandlerFilter(err) {
				isRejected = true
				break
			}
			if !yield(t, err) {
				return
			}
			unfiltered.Before = t.ID // A failover can lead to an older master.
		}
		if !isRejected {
			return
		}
		for t, err := range queue.All(ctx, unfiltered) {
			if err == nil && ops.HandlerOf(t) != q.Handler {
				continue
			}
			if !yield(t, err) {
				return
			}
		}
	}
}
