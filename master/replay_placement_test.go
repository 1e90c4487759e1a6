package master_test

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

func TestSuspendedTaskAvoidsWorkerWithoutJournals(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		register := func(name string, knows []string) *fakeWorker {
			return q.registered(name, string(task.Registration{Slots: 1, Knows: knows, Marks: true, Cancels: true}.Encode()))
		}
		current := register("current", task.Words())
		id := q.submit(1, "true")[0]
		current.hasOnly(id)
		asleep := task.Attempt{
			Worker: current.name, Outcome: task.OutcomeFailed, Exit: 75, Awaits: "sleep:z#1", Again: task.Duration(time.Minute),
		}
		_, err := q.s.Multi(q.t.Context(),
			coordinator.DeleteOp(task.AssignmentPath(current.name, id), coordinator.AnyVersion),
			coordinator.CreateOp(task.AttemptPath(id, 1), asleep.Encode(), coordinator.Persistent))
		q.must(err)
		other := q.submit(1, "true")[0]
		current.hasOnly(other)

		old := register("old", slices.DeleteFunc(task.Words(), func(word string) bool { return word == journal.Capability }))
		time.Sleep(2 * time.Minute)
		old.has(0)
		q.must(current.report(q.t.Context(), other, task.OutcomeDone, task.StatusDone))
		current.hasOnly(id)
	})
}
