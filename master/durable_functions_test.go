package master_test

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

// A master may die after it has deleted a wake-up.
func TestNewTermFindsMessageWithoutWakeup(t *testing.T) {
	t.Parallel()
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

func TestHistoryKeepsTheNumberOfUnreadMessages(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ids := q.submit(2, "true")
		for _, key := range []string{"a", "b"} {
			q.must(durable.Send(q.t.Context(), q.s, nil, ids[0], new(task.Spec), durable.Message{Topic: "t", Key: key}))
		}
		q.end(task.StatusDone, ids...) // A running master does not watch the status of an unassigned task.
		m := q.master(inMemory, func(c *master.Config) { c.Retention = 5 * time.Minute })
		time.Sleep(2 * time.Minute)
		page := httptest.NewRecorder()
		m.Metrics().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		if !strings.Contains(page.Body.String(), "\nmw_tasks_with_unread_messages 1\n") {
			q.t.Errorf("the metrics do not count the task:\n%s", page.Body)
		}
		time.Sleep(time.Hour)
		q.children(journal.MailboxesPath, 0)
		if got := q.history(0); len(got) != 2 || got[0].UnreadMessages != 2 || got[1].UnreadMessages != 0 {
			q.t.Errorf("the history has %+v", got)
		}
	})
}

func TestViewsReadOnlyTheMailboxesOfRecipients(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx := q.t.Context()
		q.leads(q.master(inMemory))
		ids := q.submit(2, "true")
		q.must(durable.Send(ctx, q.s, nil, ids[0], new(task.Spec), durable.Message{Topic: "t", Key: "k"}))
		_, err := q.s.Create(ctx, journal.WakeupsPath+"/task-0000000099_", nil, coordinator.Sequential) // a deleted task
		q.must(err)
		q.end(task.StatusDone, ids...)
		q.children(journal.WakeupsPath, 0)
		got, err := taskstore.LoadEach(ctx, q.s, ids, taskstore.Parts{Attempts: 1})
		q.must(err)
		if got[0].UnreadMessages != 1 || slices.Contains(got[1].Names, journal.MailName) {
			q.t.Errorf("the recipient has %d unread messages, and the other task has %q", got[0].UnreadMessages, got[1].Names)
		}
	})
}

// A worker without the capability would run the first run's arguments again.
func TestNextRunNeedsTheDurableCapability(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		id := q.submit(1, "true")[0]
		older := slices.DeleteFunc(slices.Clone(task.Words()), func(word string) bool { return word == journal.DeclaredCapability })
		w := q.registered("old", string(task.Registration{Name: "old", Slots: 1, Knows: older}.Encode()))
		w.has(1)
		var a task.Attempt
		journal.Suspend(journal.NextRun.String(), 0).Record(&a)
		_, err := q.s.Multi(q.t.Context(), coordinator.DeleteOp(task.AssignmentPath(w.name, id), coordinator.AnyVersion),
			coordinator.CreateOp(task.AttemptPath(id, 1), a.Encode(), coordinator.Persistent))
		q.must(err)
		time.Sleep(time.Second)
		w.has(0)
		knows := append(older, journal.DeclaredCapability)
		q.registered("new", string(task.Registration{Name: "new", Slots: 1, Knows: knows}.Encode())).has(1)
	})
}

// A worker without the capability would ignore the cancellation, and run the remaining steps.
func TestCompensationNeedsTheDurableCapability(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		id := q.submit(1, "true")[0]
		_, err := q.s.Create(q.t.Context(), journal.CancellingPath(id), nil, coordinator.Persistent)
		q.must(err)
		q.leads(q.master(inMemory))
		older := slices.DeleteFunc(slices.Clone(task.Words()), func(word string) bool { return word == journal.DeclaredCapability })
		w := q.registered("old", string(task.Registration{Name: "old", Slots: 1, Knows: older}.Encode()))
		time.Sleep(time.Second)
		w.has(0)
		knows := append(older, journal.DeclaredCapability)
		q.registered("new", string(task.Registration{Name: "new", Slots: 1, Knows: knows}.Encode())).has(1)
	})
}
