package servercmd

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func (q queue) create(znode, data string) {
	must(q.Create(q.t.Context(), znode, []byte(data), coordinator.Persistent))(q.t)
}

// restorePaused starts a queue from a backup, as after "mw server restore". It adds the given znodes to the backup.
func restorePaused(t *testing.T, file []byte, added ...tree.Record) (queue, ops.Direct) {
	b := must(zkserver.ReadBackup(bytes.NewReader(file)))(t)
	b.EndSessions()
	e := newQueueEditor(b.Tree, b.Zxid)
	for _, r := range added {
		r.ACL = e.Clusters()[0].tasks.ACL
		e.changed[r.Path] = r
	}
	b.Tree = must(e.Tree())(t)
	must(PrepareQueues(b, QueueChange{Pause: true}))(t)
	q := startQueue(t, b, "new")
	client := must(submit.Open(submit.Config{Coordinator: q.cfg}))(t)
	t.Cleanup(func() { client.Close() })
	return q, ops.Wrap(client)
}

func TestNothingRunsUntilARestoreIsResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, live := t.Context(), startQueue(t, nil, "old")
		live.create(task.QueuePath("held"), `{"paused":true}`)
		live.create(task.SchedulePath("held"), `{"cron":"@every 1m","spec":"true","paused":true}`)
		live.create(task.SchedulePath("pay"), `{"cron":"@every 5m","spec":"true","missed":"all"}`)
		for _, spec := range []string{`{"shell":"true","queue":"held"}`, `{"shell":"true","queue":"mail"}`} {
			must(live.Create(ctx, task.PathPrefix, []byte(spec), coordinator.Sequential))(t)
		}
		time.Sleep(time.Minute)
		if got := live.children("/assign/old"); got != "task-0000000001" {
			t.Fatalf("the backup has the assignments %q, want task 1", got)
		}
		file := live.backUp()
		time.Sleep(15 * time.Minute)

		pending := records.DeliveryPending.Dir()
		q, client := restorePaused(t, file,
			tree.Record{Path: records.WebhooksPath}, tree.Record{Path: pending}, tree.Record{Path: records.DeliveryFailed.Dir()},
			tree.Record{Path: pending + "/task-0000000009_0000000000", Data: []byte(`{"url":"http://denied.invalid/","event":{"queue":"mail"}}`)})
		must(q.Create(ctx, task.PathPrefix, []byte(`{"shell":"true","queue":"new"}`), coordinator.Sequential))(t)
		time.Sleep(10 * time.Minute)
		const tasks = "task-0000000000 task-0000000001 task-0000000002"
		if q.children("/tasks") != tasks || q.children("/assign/new") != "" || q.children(pending) == "" {
			t.Fatalf("before the resume: tasks %q, assigned %q, pending webhooks %q", q.children("/tasks"), q.children("/assign/new"), q.children(pending))
		}
		if s := must(client.Schedule(ctx, "pay"))(t); s.State != ops.SchedulePaused || len(s.MissedTimes) != 5 {
			t.Errorf("the schedule is %s and has missed %v, want it paused with 5 missed times", s.State, s.MissedTimes)
		}

		check(t, client.ResumeRestored(ctx))
		time.Sleep(time.Minute)
		assigned := q.children("/assign/new") // The worker takes one task, and the queue of task 0 stays paused.
		if q.children("/tasks") != tasks || assigned == "" || assigned == "task-0000000000" || q.children(pending) != "" {
			t.Errorf("after the resume: tasks %q, assigned %q, pending webhooks %q", q.children("/tasks"), assigned, q.children(pending))
		}
		time.Sleep(5 * time.Minute)
		if got := q.children("/tasks"); got != tasks+" task-0000000003" {
			t.Errorf("five minutes after the resume, the tasks are %q, want one run of the schedule", got)
		}
	})
}

func TestRunsBeforeARestoreAreNotRepeatedAfterAnEarlyResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		live := startQueue(t, nil, "old")
		live.create(task.SchedulePath("pay"), `{"cron":"@every 5m","spec":"true"}`)
		time.Sleep(time.Minute)
		b := must(zkserver.ReadBackup(bytes.NewReader(live.backUp())))(t)
		time.Sleep(7 * time.Minute)
		b.EndSessions()
		must(PrepareQueues(b, QueueChange{}))(t) // No master sees a pause.
		q := startQueue(t, b, "new")
		time.Sleep(time.Minute)
		if got := q.children("/tasks"); got != "" {
			t.Errorf("the schedule has submitted %s", got)
		}
	})
}

func TestRestoreRemovesRemoteWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		live := startQueue(t, nil, "old")
		live.create(records.LeaseDir, "")
		live.create(records.LeasePath("remote"), `{"ttl":3600}`)
		live.create(task.AssignmentsPath("remote"), "")
		live.create(task.WorkerPath("remote"), `{"handlers":["pay"]}`)
		must(live.Create(t.Context(), task.PathPrefix, []byte(`{"handler":"pay"}`), coordinator.Sequential))(t)
		q, _ := restorePaused(t, live.backUp())
		if got := q.children(task.WorkersPath) + q.children(records.LeaseDir); got != "new" {
			t.Errorf("the workers and leases are %q, want only the new worker", got)
		}
	})
}

func TestStandaloneEndsTheSessionsOfWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		live := startQueue(t, nil, "old")
		must(live.Create(t.Context(), task.PathPrefix, []byte("true"), coordinator.Sequential))(t)
		time.Sleep(time.Minute)
		if got := live.children(task.WorkersPath); got != "old" {
			t.Fatalf("the backup has the workers %q", got)
		}
		b := must(zkserver.ReadBackup(bytes.NewReader(live.backUp())))(t)
		must(prepareStandalone(b))(t)
		if got := startQueue(t, b, "new").children(task.WorkersPath); got != "new" {
			t.Errorf("the workers are %q, want only the new worker", got)
		}
	})
}

func TestRestoreKeepsTheDataOfOtherPrograms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := zktest.NewListener()
		q := queue{t: t, server: must(zkserver.Open(zkserver.Config{Listener: listener, Dir: t.TempDir(), SegmentBytes: 1 << 20}))(t)}
		q.inBackground(q.server.Run)
		q.Session = must(coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{listener.Addr().String()}, Dial: listener.Dial}))(t)
		defer q.Close()
		for znode := range strings.FieldsSeq("/app /app/tasks /app/tasks/report /app/queues /queues /workers") {
			q.create(znode, "data")
		}
		b := must(zkserver.ReadBackup(bytes.NewReader(q.backUp())))(t)
		edited, report, err := editQueues(b.Tree, b.Zxid, QueueChange{Skip: 10, Pause: true})
		if edited != b.Tree || report != "" || err != nil {
			t.Errorf("the restore has changed the tree: %q, %v", report, err)
		}
	})
}
