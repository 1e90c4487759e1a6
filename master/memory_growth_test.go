package master_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// After an out-of-memory kill, the task waits for a worker that has the raised amount.
func TestRetryReservesTheRaisedMemory(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		offering := func(name string, bytes int64) *fakeWorker {
			return q.registered(name, string(task.Registration{Name: name, Slots: 1, Knows: task.Words(), Offers: task.Amounts{task.Memory: bytes}}.Encode()))
		}
		small := offering("small", 150)
		spec := task.Spec{Shell: "true", Retries: 3, Needs: task.Amounts{task.Memory: 100}, MaxMemory: 1000}
		id := q.submit(1, string(spec.WithRequires().Encode()))[0]
		small.hasOnly(id)
		killed := task.Attempt{Worker: small.name, Outcome: task.OutcomeFailed, Charged: 1, NextMemory: 200}
		_, err := small.s.Multi(q.t.Context(),
			coordinator.DeleteOp(task.AssignmentPath(small.name, id), coordinator.AnyVersion),
			coordinator.CreateOp(task.AttemptPath(id, 1), killed.Encode(), coordinator.Persistent))
		q.must(err)
		time.Sleep(time.Minute)
		synctest.Wait()
		small.has(0)
		offering("large", 200).hasOnly(id)
	})
}
