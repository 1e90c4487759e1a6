package master_test

import (
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

// A master may die after it has deleted a wake-up.
func TestNewTermFindsMessageWithoutWakeup(t *testing.T) {
	q, ctx := newCluster(t), t.Context()
	m, id := q.master(), q.submit(1, "true")[0]
	w := q.registered("w1", string(task.Registration{Name: "w1", Slots: 1, Knows: task.Words()}.Encode()))
	w.has(1)
	var a task.Attempt
	journal.Suspend("receive:t#1", journal.Indefinite).Record(&a)
	_, err := q.s.Multi(ctx, coordinator.DeleteOp(task.AssignmentPath(w.name, id), coordinator.AnyVersion),
		coordinator.CreateOp(task.AttemptPath(id, 1), a.Encode(), coordinator.Persistent))
	q.must(err)
	q.must(durable.Send(ctx, q.s, nil, id, new(task.Spec), durable.Message{Topic: "other", Key: "k"}))
	q.children(journal.WakeupsPath, 0)
	q.metrics(m, "mw_tasks_suspended 1")

	_, err = q.s.Create(ctx, journal.MailboxPath(id)+"/"+journal.MessagePrefix("t"), []byte("{}"), coordinator.Sequential)
	q.must(err)
	q.must(q.s.Delete(ctx, task.MasterPath, coordinator.AnyVersion))
	w.has(1)
	q.metrics(m, "mw_tasks_suspended 0")
}
