package master_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

func TestTasksAreAssignedAndEnd(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.master()
	ids := q.submit(20, "true")
	q.worker("w1", 2).work()
	q.worker("w2", 2).work()
	for _, id := range ids {
		q.ends(id, task.StatusDone)
	}
	if got := q.outcomes(ids[0]); !slices.Equal(got, []task.Outcome{task.OutcomeDone}) {
		t.Errorf("attempts = %v, want one done", got)
	}
}

// The assignment embeds the spec, so the worker does not have to read the task.
func TestAssignmentsCarryTheSpec(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.master()
	first := q.worker("first", 1)
	id := q.submit(1, "echo hi")[0]
	carries := func(w *fakeWorker) {
		t.Helper()
		w.hasOnly(id)
		data, _, err := q.s.Get(t.Context(), task.AssignmentPath(w.name, id))
		q.must(err)
		if got := task.ParseAssignment(data).Spec; got != "echo hi" {
			t.Errorf("%s has the spec %q in its assignment", w.name, got)
		}
	}
	carries(first)
	second := q.worker("second", 1)
	first.die()
	carries(second)
}

func TestOldestTasksAreAssignedFirst(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.master()
	ids := q.submit(10, "true")
	got := q.worker("w1", 3).has(3)
	slices.Sort(got)
	for i, name := range got {
		if name != string(ids[i]) {
			t.Errorf("assigned %v, want the first of %v", got, ids)
		}
	}
}

func TestStandbyTakesOverAtOnceWhenTheMasterStops(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		first := q.master(inMemory)
		q.leads(first)
		w := q.worker("w1", 1000)
		q.master(inMemory)
		q.submit(1, "true")
		w.has(1)
		first.stop()
		stopped := time.Now()
		q.submit(1, "true")
		w.has(2)
		if took := time.Since(stopped); took > 100*time.Millisecond {
			q.t.Errorf("the standby's first assignment took %v", took)
		}
	})
}

func TestTasksOfADeadWorkerAreReassigned(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.master()
	dead := q.worker("dead", 4)
	ids := q.submit(4, "true")
	dead.has(4)
	q.worker("w2", 4).work()
	dead.die()
	for _, id := range ids {
		q.ends(id, task.StatusDone)
		if got := q.outcomes(id); !slices.Equal(got, []task.Outcome{task.OutcomeLost, task.OutcomeDone}) {
			t.Errorf("attempts of %s = %v, want lost, done", id, got)
		}
	}
	q.children(task.AssignPath, 1) // the dead worker's list is removed
}

// A worker dies while no master is leading, and no other worker is available at the takeover.
func TestTasksOfAWorkerThatDiedBeforeTheTerm(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	first := q.master()
	dead := q.worker("dead", 1)
	id := q.submit(1, "true")[0]
	dead.has(1)
	first.stop()
	dead.die()
	q.master()
	q.children(task.AssignPath, 0)
	q.worker("w2", 1).work()
	q.ends(id, task.StatusDone)
	if got := q.outcomes(id); !slices.Equal(got, []task.Outcome{task.OutcomeLost, task.OutcomeDone}) {
		t.Errorf("attempts = %v, want lost, done", got)
	}
}

func TestPoisonTaskEndsDead(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.master()
	id := q.submit(1, "kill -9 $PPID")[0]
	for range 5 {
		w := q.worker("w", 1)
		w.has(1)
		w.die()
	}
	q.ends(id, task.StatusDead)
	if got := q.outcomes(id); len(got) != 5 {
		t.Errorf("attempts = %v, want 5 lost", got)
	}
	q.children(task.AssignPath, 0)
}

// Old worker deaths count even though the master reads only the newest attempts, because those
// attempts record the number of earlier deaths.
func TestDeathsBeforeManyRetriesCount(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	id := q.submit(1, "true")[0]
	record := task.Attempt{Outcome: task.OutcomeFailed, Again: task.Duration(time.Millisecond), Charged: 120, Deaths: 3}
	_, err := q.s.Create(t.Context(), task.AttemptPath(id, 123), record.Encode(), coordinator.Persistent)
	q.must(err)
	q.master()
	for n := 4; n <= 5; n++ {
		w := q.worker("w", 1)
		w.has(1)
		w.die()
		q.children(task.WorkersPath, 0)
	}
	q.ends(id, task.StatusDead)
	data, _, err := q.s.Get(t.Context(), task.AttemptPath(id, 125))
	q.must(err)
	if a := task.ParseAttempt(data); a.Outcome != task.OutcomeLost || a.Deaths != 5 {
		t.Errorf("the last attempt is %s with %d deaths, want lost with 5", a.Outcome, a.Deaths)
	}
}

func TestInterruptedTaskRunsAgain(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.master()
	id := q.submit(1, "true")[0]
	w := q.worker("w1", 1)
	const times = 25
	for range times {
		w.has(1)
		q.must(w.report(t.Context(), id, task.OutcomeInterrupted, ""))
	}
	w.has(1)
	q.must(w.report(t.Context(), id, task.OutcomeDone, task.StatusDone))
	q.ends(id, task.StatusDone)
	names, _, err := q.s.Children(t.Context(), task.Path(id))
	q.must(err)
	var kept []int
	for _, name := range names {
		if n, ok := task.AttemptNumber(name); ok {
			kept = append(kept, n)
		}
	}
	slices.Sort(kept)
	if want := []int{1, 2, 3, 12, 13}; len(kept) != 18 || !slices.Equal(kept[:5], want) {
		t.Errorf("attempts kept = %v, want 18 that begin with %v", kept, want)
	}
}

func TestCancel(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.master()
	ids := q.submit(2, "true")
	w := q.worker("w1", 1)
	w.has(1)
	q.ends(q.cancel(ids[1]), task.StatusDone)
	q.ends(q.cancel(ids[0]), task.StatusDone)
	q.ends(ids[0], task.StatusCancelled)
	q.ends(ids[1], task.StatusCancelled)
	w.has(0)
	q.ends(q.cancel(ids[0]), task.StatusDone)
	q.ends(q.cancel("task-0000004711"), task.StatusFailed)
	if got := q.outcomes(ids[0]); !slices.Equal(got, []task.Outcome{task.OutcomeCancelled}) {
		t.Errorf("attempts of the running task = %v, want cancelled", got)
	}
}

// If a worker supports cancellation, the master lets the worker stop a cancelled task. The task
// stays assigned until it has stopped, even across a failover.
func TestCancelWaitsForTheWorker(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	first := q.master()
	q.leads(first)
	w := q.registered("w1", string(task.Registration{Name: "w1", Slots: 2, Cancels: true}.Encode()))
	ids := q.submit(2, "true")
	w.has(2)
	var requests []task.ID
	for _, id := range ids {
		requests = append(requests, q.cancel(id))
	}
	w.assigned("two cancelled tasks", func(names []string) bool {
		slices.Sort(names)
		return slices.Equal(names, []string{string(ids[0]) + ".cancel", string(ids[1]) + ".cancel"})
	})
	second := q.master()
	first.stop()
	q.leads(second)
	for _, path := range []string{task.StatusPath(ids[0]), task.StatusPath(requests[0])} {
		if _, exists, err := q.s.Exists(t.Context(), path); exists || err != nil {
			t.Errorf("%s exists before the worker has reported (%v)", path, err)
		}
	}
	_, err := w.s.Multi(t.Context(),
		coordinator.DeleteOp(task.CancelPath(w.name, ids[0]), coordinator.AnyVersion),
		coordinator.CreateOp(task.AttemptPath(ids[0], 1), task.Attempt{Outcome: task.OutcomeCancelled}.Encode(), coordinator.Persistent),
		coordinator.CreateOp(task.StatusPath(ids[0]), []byte(task.StatusCancelled), coordinator.Persistent))
	q.must(err)
	q.ends(requests[0], task.StatusDone)
	w.die()
	q.ends(ids[1], task.StatusCancelled)
	q.ends(requests[1], task.StatusDone)
	if got := q.outcomes(ids[1]); !slices.Equal(got, []task.Outcome{task.OutcomeCancelled}) {
		t.Errorf("attempts of the task whose worker died = %v, want cancelled", got)
	}
}

func TestFinishedTasksAreDeletedAfterTheRetention(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.master(inMemory, func(c *master.Config) { c.Retention = 300 * time.Millisecond })
		ids := q.submit(50, "true")
		q.worker("w1", 4).work()
		q.ends(ids[49], task.StatusDone)
		q.cancel("task-0000004711") // a control request has different children than a regular task
		q.children(task.TasksPath, 0)
	})
}

// The tasks finished before this master started, and some have hundreds of children.
func TestTasksFinishedBeforeTermAreRetired(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	for n, id := range q.submit(3, "true") {
		for i := range n * 100 {
			_, err := q.s.Create(t.Context(), task.AttemptPath(id, i+1), nil, coordinator.Persistent)
			q.must(err)
		}
		_, err := q.s.Create(t.Context(), task.StatusPath(id), []byte("done"), coordinator.Persistent)
		q.must(err)
	}
	q.master(func(c *master.Config) { c.Retention = 10 * time.Millisecond })
	q.children(task.TasksPath, 0)
}

// A person acts as the master by creating /master by hand, as in the ZooKeeper book. The real
// master stands by. When it takes over, it keeps the assignment that the person made.
func TestHandMadeMaster(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	person := q.connect(q.cfg)
	_, err := person.Create(t.Context(), task.MasterPath, []byte("m1:2223"), coordinator.Ephemeral)
	q.must(err)
	m := q.master()
	w := q.worker("w1", 2)
	ids := q.submit(2, "true")
	_, err = person.Create(t.Context(), task.AssignmentPath(w.name, ids[1]), nil, coordinator.Persistent)
	q.must(err)
	q.role(m, "standby")
	w.has(1)
	q.must(person.Close())
	q.leads(m)
	w.has(2)
	data, _, err := q.s.Get(t.Context(), task.AssignmentPath(w.name, ids[1]))
	q.must(err)
	if len(data) != 0 {
		t.Errorf("the manual assignment was recreated: %q", data)
	}
}

// A person acts as a worker, as in the ZooKeeper book: the registration is host:port, and only the
// status is written.
func TestHandMadeWorker(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.master()
	w := q.registered("person", "w1:2224")
	ids := q.submit(3, "cmd")
	for _, id := range ids {
		w.hasOnly(id)
		_, err := w.s.Create(t.Context(), task.StatusPath(id), []byte("done"), coordinator.Persistent)
		q.must(err)
	}
	w.has(0)
}

// The status of a waiting task is written by hand.
func TestHandMadeStatusOfAWaitingTask(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	ids := q.submit(2, "cmd")
	_, err := q.s.Create(t.Context(), task.StatusPath(ids[0]), []byte("done"), coordinator.Persistent)
	q.must(err)
	q.master()
	if got := q.worker("w1", 1).has(1); got[0] != string(ids[1]) {
		t.Errorf("assigned %v, want %s", got, ids[1])
	}
}

// A status znode ends its task even if its ACL forbids reading it.
func TestUnreadableStatusEndsTask(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	ids := q.submit(2, "cmd")
	conn, _, err := zk.Connect(q.cfg.Servers, 5*time.Second, zk.WithLogInfo(false))
	q.must(err)
	defer conn.Close()
	_, err = conn.Create(q.cfg.Chroot+task.StatusPath(ids[0]), []byte("done"), 0, zk.WorldACL(zk.PermAll&^zk.PermRead))
	q.must(err)
	m := q.master(func(c *master.Config) { c.Retention = time.Millisecond })
	q.leads(m)
	q.worker("w1", 1).hasOnly(ids[1])
	q.await("the deletion of the task that has ended", func(ctx context.Context) bool {
		return q.s.AwaitGone(ctx, task.Path(ids[0])) == nil
	})
}

// A finished task is deleted after the retention time even if the master may not read it.
func TestUnreadableTaskIsDeleted(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	conn, _, err := zk.Connect(q.cfg.Servers, 30*time.Second, zk.WithLogInfo(false))
	q.must(err)
	defer conn.Close()
	_, err = conn.Create(q.cfg.Chroot+task.PathPrefix, []byte("cmd"), zk.FlagSequence, zk.WorldACL(zk.PermAll&^zk.PermRead))
	q.must(err)
	_, err = q.s.Create(t.Context(), task.StatusPath(task.Seq(0).TaskID()), []byte("done"), coordinator.Persistent)
	q.must(err)
	q.leads(q.master(func(c *master.Config) { c.Retention = time.Millisecond }))
	q.children(task.TasksPath, 0)
}

// The worker's list under /assign is created late, and one task's znode is deleted.
func TestRejectedMoveDoesNotFailBatch(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.master()
	late := q.connect(q.cfg)
	_, err := late.Create(t.Context(), task.WorkerPath("late"), []byte(`{"slots":50}`), coordinator.Ephemeral)
	q.must(err)
	ids := q.submit(50, "true")
	q.must(q.s.Delete(t.Context(), task.Path(ids[7]), coordinator.AnyVersion))
	_, err = late.Create(t.Context(), task.AssignmentsPath("late"), nil, coordinator.Persistent)
	q.must(err)
	(&fakeWorker{q: q, s: late, name: "late"}).has(49)
}

func TestMasterIsDeposedByHandAndLeadsAgain(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master()
	q.leads(m)
	_, before, err := q.s.Get(t.Context(), task.AssignPath)
	q.must(err)
	q.must(q.s.Delete(t.Context(), task.MasterPath, coordinator.AnyVersion))
	q.leads(m)
	w := q.worker("w1", 1)
	q.submit(1, "true")
	w.has(1)
	_, after, err := q.s.Get(t.Context(), task.AssignPath)
	q.must(err)
	if after.Version != before.Version+1 {
		t.Errorf("term %d after term %d", after.Version, before.Version)
	}
}

// Drained workers register again after losing their sessions.
func TestWorkersThatAreDrainedFromTheStartGetNothing(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.leads(q.master())
	id := q.submit(1, "true")[0]
	var ops []coordinator.Op
	for n := range 20 {
		name := fmt.Sprint("drained", n)
		ops = append(ops,
			coordinator.CreateOp(task.AssignmentsPath(name), task.Drain{Draining: true}.Update(nil), coordinator.Persistent),
			coordinator.CreateOp(task.WorkerPath(name), []byte(`{"slots":1}`), coordinator.Ephemeral))
	}
	_, err := q.s.Multi(t.Context(), ops...)
	q.must(err)
	q.worker("w1", 1).hasOnly(id)
}

func TestConfigIsChecked(t *testing.T) {
	for _, cfg := range []master.Config{
		{Retention: -1}, {RetainTasks: -1}, {MaxLost: -1}, {Listen: "nonsense"},
	} {
		if _, err := master.New(cfg); err == nil {
			t.Errorf("New(%+v) = nil error", cfg)
		}
	}
}

// Two manually registered workers cannot be assigned anything. The first has an ephemeral
// assignment list, and the second has a name that is too long for a multi.
func TestUnfitWorkersDoNotBlockTasks(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.master(inMemory)
		for name, mode := range map[string]coordinator.Mode{
			"ephemeral":                    coordinator.Ephemeral,
			strings.Repeat("huge", 70_000): coordinator.Persistent,
		} {
			s := q.connect(q.cfg)
			_, err := s.Create(q.t.Context(), task.AssignmentsPath(name), nil, mode)
			q.must(err)
			_, err = s.Create(q.t.Context(), task.WorkerPath(name), []byte(`{"slots":50}`), coordinator.Ephemeral)
			q.must(err)
		}
		ids := q.submit(20, "true")
		q.worker("w1", 2).work()
		began := time.Now()
		for _, id := range ids {
			q.ends(id, task.StatusDone)
		}
		// It would take 15 s if the task had been parked for a retry.
		if took := time.Since(began); took > 5*time.Second {
			q.t.Errorf("took %v", took)
		}
	})
}

// A task has manually created children that are named like attempts, but have invalid numbers.
func TestAttemptsWithAbsurdNumbers(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	id := q.submit(1, "true")[0]
	for _, name := range []string{"attempt-9223372036854775807", "attempt-999998", "attempt-0", "attempt--1"} {
		_, err := q.s.Create(t.Context(), task.Path(id)+"/"+name, []byte("lost"), coordinator.Persistent)
		q.must(err)
	}
	q.master()
	q.worker("w1", 1).work()
	q.ends(id, task.StatusDone)
}

// The next attempt's number would exceed task.MaxAttempts.
func TestTaskAtMaxAttemptsEndsDead(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	ids := q.submit(2, "true")
	attempted := func(id task.ID, n int) {
		_, err := q.s.Create(t.Context(), task.AttemptPath(id, n), []byte("interrupted"), coordinator.Persistent)
		q.must(err)
	}
	attempted(ids[0], task.MaxAttempts)
	attempted(ids[1], task.MaxAttempts-1)
	q.master()
	q.ends(ids[0], task.StatusDead)
	w := q.worker("w1", 1)
	w.hasOnly(ids[1])
	q.must(w.report(t.Context(), ids[1], task.OutcomeInterrupted, ""))
	q.ends(ids[1], task.StatusDead)
}

// The worker dies during attempt number task.MaxAttempts.
func TestTaskWhoseWorkerDiesWithTheLastAttemptEndsDead(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	id := q.submit(1, "true")[0]
	_, err := q.s.Create(t.Context(), task.AttemptPath(id, task.MaxAttempts-1), []byte("interrupted"), coordinator.Persistent)
	q.must(err)
	w := q.worker("w1", 1)
	_, err = w.s.Create(t.Context(), task.AssignmentPath(w.name, id), nil, coordinator.Persistent)
	q.must(err)
	q.master()
	w.hasOnly(id)
	w.die()
	q.ends(id, task.StatusDead)
	q.children(task.AssignPath, 0)
	names, _, err := q.s.Children(t.Context(), task.Path(id))
	q.must(err)
	if last := task.LastAttempt(names); last != task.MaxAttempts || len(names) != 3 {
		t.Errorf("the task has %v, want no attempt after the last", names)
	}
}

// /tasks is deleted and recreated by hand. Task numbers restart, so the master must discard its
// state.
func TestRecreatedTasksRoot(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master()
	q.master() // the standby has the same stale state
	old := q.submit(3, "true")
	w := q.worker("w1", 2)
	for _, name := range w.has(2) {
		q.must(w.report(t.Context(), task.ID(name), task.OutcomeDone, task.StatusDone))
	}
	w.hasOnly(old[2])
	q.must(w.report(t.Context(), old[2], task.OutcomeDone, task.StatusDone))
	q.view(m, "three final tasks", func(v master.View) bool { return v.Tasks.Final == 3 })

	var ops []coordinator.Op // one transaction, so that no listing shows an intermediate state
	for _, id := range old {
		for _, path := range []string{task.AttemptPath(id, 1), task.StatusPath(id), task.Path(id)} {
			ops = append(ops, coordinator.DeleteOp(path, coordinator.AnyVersion))
		}
	}
	_, err := q.s.Multi(t.Context(), append(ops,
		coordinator.DeleteOp(task.TasksPath, coordinator.AnyVersion),
		coordinator.CreateOp(task.TasksPath, nil, coordinator.Persistent),
		coordinator.CreateOp(task.PathPrefix, []byte("true"), coordinator.Sequential),
		coordinator.CreateOp(task.PathPrefix, []byte("true"), coordinator.Sequential))...)
	q.must(err)
	w.has(2)
	w.work()
	for _, id := range old[:2] {
		q.ends(id, task.StatusDone)
	}
}

// A worker with an unreachable direct address counts as alive and gets tasks. The master logs one
// warning for all such workers.
func TestWorkerThatCannotBeReachedDirectlyLives(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	said := make(chan string, 10)
	q.master(func(c *master.Config) {
		c.Log = zerolog.New(io.Discard).Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, msg string) {
			if strings.HasPrefix(msg, "worker cannot be reached directly") {
				said <- msg
			}
		}))
	})
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	q.must(err)
	q.must(closed.Close())
	var workers []*fakeWorker
	for _, name := range []string{"w1", "w2"} {
		reg := task.Registration{Name: name, Slots: 1, Direct: task.Direct{Addr: closed.Addr().String()}}
		workers = append(workers, q.registered(name, string(reg.Encode())))
	}
	select {
	case <-said:
	case <-time.After(waitTimeout):
		t.Fatal("no warning was logged")
	}
	q.submit(2, "true")
	for _, w := range workers {
		w.has(1)
	}
	if len(said) > 0 {
		t.Error("the warning was logged twice")
	}
}

// The master resolves dependencies from both /tasks and the history.
func TestDependenciesInHistory(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		old := q.submit(3, "true")
		q.end(task.StatusDone, old[0])
		q.end(task.StatusFailed, old[1])
		q.master(inMemory, retainOneMinute)
		time.Sleep(3 * time.Minute)
		if gone := q.history(0); len(gone) != 2 {
			t.Fatalf("%d tasks are in the history, want two", len(gone))
		}
		after := func(id task.ID) task.ID {
			return q.submit(1, fmt.Sprintf(`{"shell":"true","after":[{"task":%q}]}`, id))[0]
		}
		good, bad, waits := after(old[0]), after(old[1]), after(old[2])
		behind, nowhere := after(bad), after("task-0000001000")
		for id, before := range map[task.ID]task.ID{bad: old[1], behind: bad, nowhere: "task-0000001000"} {
			q.ends(id, task.StatusSkipped)
			data, _, err := q.s.Get(q.t.Context(), task.AttemptPath(id, 1))
			q.must(err)
			if a := task.ParseAttempt(data); a.Outcome != task.OutcomeSkipped || a.SkippedFor != before || a.Error == "" {
				t.Errorf("the attempt of %s is %s, want skipped because of %s", id, data, before)
			}
		}
		w := q.worker("w1", 4)
		w.has(2) // the old task that has not finished, and the task that depends on the successful task
		q.must(w.report(q.t.Context(), old[2], task.OutcomeDone, task.StatusDone))
		q.ends(old[2], task.StatusDone)
		w.has(2)
		q.must(w.report(q.t.Context(), good, task.OutcomeDone, task.StatusDone))
		w.hasOnly(waits)
	})
}

// A task with a future start time starts on time, even after a failover.
func TestTaskStartsAtItsTimeAfterATakeover(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		first := q.master(inMemory)
		q.leads(first)
		q.master(inMemory)
		w := q.worker("w1", 3)
		at := time.Now().Add(5 * time.Minute)
		q.submit(1, string(task.Spec{Shell: "true", At: at}.WithRequires().Encode()))
		q.submit(1, string(task.Spec{Shell: "true", Delay: task.Duration(10 * time.Minute)}.WithRequires().Encode()))
		time.Sleep(time.Second)
		first.stop()
		for n, due := range []time.Time{at, at.Add(5 * time.Minute)} {
			time.Sleep(time.Until(due) - time.Second)
			w.has(n + 1)
			if late := time.Since(due); late < 0 || late > 100*time.Millisecond {
				t.Errorf("task %d is assigned %v after its time", n, late)
			}
		}
	})
}
