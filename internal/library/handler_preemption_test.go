package library_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/task"
)

// Tasks on remote workers are never preempted; see docs/guides/scheduling.md.
func TestPreemptedHandlerRunsAgainWithoutRetry(t *testing.T) {
	withoutTokens(t, func(b bubble) {
		var calls atomic.Int32
		started := make(chan struct{})
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			n := calls.Add(1)
			if n == 1 {
				close(started)
				<-ctx.Done()
			}
			return int(n), ctx.Err()
		})})
		victim := b.submit(mw.Spec(func(s *task.Spec) { s.Queue, s.Exclusive, s.Retries = "spare", true, 0 }))
		<-started
		if _, err := b.admin.SetQueue(b.ctx, "spare", func(q *task.Queue) { q.Preemptible = true }); err != nil {
			b.Fatal(err)
		}
		b.submit()
		if call, err := victim.Wait(b.ctx); call != 3 || err != nil {
			b.Errorf("the preempted task returned %d, %v; want it to be the third call", call, err)
		}
	})
}
