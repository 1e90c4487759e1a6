package master_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// schedule creates a schedule's znode directly.
func (q *cluster) schedule(name, data string) {
	q.t.Helper()
	_, err := q.s.Create(q.t.Context(), task.SchedulePath(name), []byte(data), coordinator.Persistent)
	q.must(err)
}

// scheduled returns the record of a schedule.
func (q *cluster) scheduled(name string) task.Schedule {
	q.t.Helper()
	data, _, err := q.s.Get(q.t.Context(), task.SchedulePath(name))
	q.must(err)
	r, err := task.ParseSchedule(data)
	q.must(err)
	return r
}

// times returns the creation time of each task, in seconds after since.
func (q *cluster) times(since time.Time) (at []int) {
	q.t.Helper()
	names, _, err := q.s.Children(q.t.Context(), task.TasksPath)
	q.must(err)
	at = make([]int, len(names))
	for i := range at {
		stat, _, err := q.s.Exists(q.t.Context(), task.Path(task.Seq(i).TaskID()))
		q.must(err)
		at[i] = int(stat.Ctime.Sub(since) / time.Second)
	}
	return at
}

func TestScheduleSurvivesFailover(t *testing.T) {
	inBubble(t, func(q *cluster, link *faultyLink) {
		began := time.Now()
		first := link.master(inMemory)
		q.leads(first)
		second := q.master(inMemory)
		q.worker("w1", 2).work()
		q.schedule("s", `{"cron":"@every 10s","spec":"true"}`)
		time.Sleep(25 * time.Second)
		first.stop()
		time.Sleep(10 * time.Second)
		second.stop()
		time.Sleep(20 * time.Second)
		q.master(inMemory)
		time.Sleep(time.Second)
		if got, want := fmt.Sprint(q.times(began)), "[10 20 30 55 55]"; got != want {
			t.Errorf("tasks were created after %s seconds, want %s", got, want)
		}
		last := task.Seq(4).TaskID()
		q.ends(last, task.StatusDone)
		if r := q.scheduled("s"); r.Task != last || r.Last.Sub(began).Round(time.Second) != 50*time.Second {
			t.Errorf("the schedule is %+v, want the last task, %s, and its time", r, last)
		}
	})
}

// After an outage, each missed time runs once and in order, although the master changes during the catch-up.
func TestScheduleRunsAllMissedTimes(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		first := q.master(inMemory)
		q.leads(first)
		q.schedule("s", `{"cron":"*/10 * * * *","missed":"all","overlap":"queue","spec":"true"}`)
		first.stop()
		time.Sleep(45 * time.Minute)
		second := q.master(inMemory)
		time.Sleep(time.Minute)
		q.children(task.TasksPath, 1)
		second.stop()
		q.master(inMemory)
		q.worker("w1", 2).work()
		time.Sleep(time.Minute)
		q.children(task.TasksPath, 4)
		for i := range 4 {
			data, _, err := q.s.Get(q.t.Context(), task.Path(task.Seq(i).TaskID()))
			q.must(err)
			if spec, _ := task.ParseSpec(data); spec.ScheduledAt.Minute() != 10*(i+1) {
				t.Errorf("run %d is for %s", i, spec.ScheduledAt)
			}
		}
	})
}

// A partitioned master does not duplicate the tasks that its successor creates.
func TestScheduleOfAMasterThatFallsSilent(t *testing.T) {
	inBubble(t, func(q *cluster, link *faultyLink) {
		began := time.Now()
		zombie := link.master(inMemory)
		q.leads(zombie)
		q.master(inMemory)
		q.schedule("s", `{"cron":"@every 1s","spec":"true"}`)
		time.Sleep(10*time.Second + 500*time.Millisecond)
		link.SetMode(zktest.Silence)
		time.Sleep(10 * time.Second)
		link.SetMode(zktest.Pass)
		time.Sleep(10 * time.Second)
		if got := len(q.times(began)); got != 30 {
			t.Errorf("got %d tasks for 30 occurrences", got)
		}
	})
}

func TestScheduleFollowsChanges(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		began := time.Now()
		q.schedule("s", `{"cron":"@every 10s","spec":"true"}`)
		time.Sleep(15 * time.Second)
		ctx := q.t.Context()
		_, err := q.s.Multi(ctx, // Also write /schedules, as clients do, so that the change takes effect immediately.
			coordinator.SetOp(task.SchedulePath("s"), []byte(`{"cron":"@every 3s","spec":"true"}`), coordinator.AnyVersion),
			coordinator.SetOp(task.SchedulesPath, []byte("s"), coordinator.AnyVersion))
		q.must(err)
		time.Sleep(4 * time.Second)
		_, err = q.s.Set(ctx, task.SchedulePath("s"), []byte(`{"cron":"@every 1m","paused":true,"spec":"true"}`), coordinator.AnyVersion)
		q.must(err)
		time.Sleep(4 * time.Second) // the master detects the change when its next write is rejected
		q.must(q.s.Delete(ctx, task.SchedulePath("s"), coordinator.AnyVersion))
		time.Sleep(3 * time.Minute)
		if got, want := fmt.Sprint(q.times(began)), "[10 18]"; got != want {
			t.Errorf("tasks were created after %s seconds, want %s", got, want)
		}
	})
}

// With overlap "replace", the next task is created only after the previous task has been cancelled.
func TestScheduleReplacesItsLastTask(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		began := time.Now()
		q.schedule("s", `{"cron":"@every 10s","overlap":"replace","spec":"true"}`)
		time.Sleep(25 * time.Second) // no worker runs the first task, so it is cancelled immediately
		q.ends(task.Seq(0).TaskID(), task.StatusCancelled)
		if got, want := fmt.Sprint(q.times(began)), "[10 20 21]"; got != want {
			t.Errorf("task, cancel and task were created after %s seconds, want %s", got, want)
		}
	})
}

// The overlap policy applies to earlier runs, although the most recent run has been deleted.
func TestScheduleOverlapCoversEarlierRuns(t *testing.T) {
	for overlap, want := range map[string]string{"skip": "[0]", "queue": "[0]", "replace": "[0 10 11]"} {
		inBubble(t, func(q *cluster, _ *faultyLink) {
			q.leads(q.master(inMemory))
			began := time.Now()
			q.submit(1, "true")
			q.schedule("s", `{"cron":"@every 10s","overlap":"`+overlap+`","spec":"true","task":"task-0000000099","earlier":"0"}`)
			time.Sleep(15 * time.Second)
			if got := fmt.Sprint(q.times(began)); got != want {
				t.Errorf("%s: tasks were created after %s seconds, want %s", overlap, got, want)
			}
		})
	}
}
