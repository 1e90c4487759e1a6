package master_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

// endWith finishes each task with the given attempt, one second after the previous task.
func (q *cluster) endWith(a task.Attempt, ids ...task.ID) {
	q.t.Helper()
	a.Outcome = task.OutcomeDone
	for _, id := range ids {
		_, err := q.s.Multi(q.t.Context(),
			coordinator.CreateOp(task.AttemptPath(id, 1), a.Encode(), coordinator.Persistent),
			coordinator.CreateOp(task.StatusPath(id), []byte(task.StatusDone), coordinator.Persistent))
		q.must(err)
		time.Sleep(time.Second)
	}
}

// keeps checks which tasks have their own znodes.
func (q *cluster) keeps(when string, want ...task.ID) {
	q.t.Helper()
	names, _, err := q.s.Children(q.t.Context(), task.TasksPath)
	q.must(err)
	slices.Sort(names)
	if !slices.EqualFunc(names, want, func(name string, id task.ID) bool { return name == string(id) }) {
		q.t.Errorf("%s, /tasks has %v, want %v", when, names, want)
	}
}

var longText = bytes.Repeat([]byte("x"), 10_000)

func TestLongResultsOutliveTheCountLimit(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ids := slices.Concat(q.submit(4, "true"), q.submit(1, `{"handler":"h"}`), q.submit(2, "true"))
		q.endWith(task.Attempt{Result: longText}, ids[:3]...)
		q.endWith(task.Attempt{Stdout: longText, StdoutBytes: 10_000}, ids[3:5]...)
		q.endWith(task.Attempt{Result: longText[:1<<10]}, ids[5:]...)
		for range 2 { // a new master keeps the same tasks
			m := q.master(inMemory, func(c *master.Config) { c.RetainTasks, c.Retention = 1, 5*time.Minute })
			time.Sleep(2 * time.Minute)
			q.keeps("before the retention time ends", ids[0], ids[1], ids[2], ids[4], ids[6])
			m.stop()
		}
		q.master(inMemory, func(c *master.Config) { c.RetainTasks, c.Retention = 1, 5*time.Minute })
		time.Sleep(2 * time.Minute)
		q.keeps("after the retention time")
		if h := q.history(0); len(h) != len(ids) || h[0].Last.ResultBytes != len(longText) {
			t.Errorf("the history has %+v", h)
		}
	})
}

func TestOldestLongResultsLeaveWhenTheBudgetIsExceeded(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ids := q.submit(5, "true")
		dependent := q.submit(1, `{"shell":"true","after":[{"task":"`+string(ids[0])+`"}]}`)[0]
		q.endWith(task.Attempt{Result: bytes.Repeat(longText, 6)}, ids...)
		q.master(inMemory, func(c *master.Config) { c.RetainTasks, c.MemoryBudget = 1, 720_000 })
		time.Sleep(time.Minute)
		q.keeps("with a budget for two results", ids[0], ids[2], ids[3], ids[4], dependent)
	})
}

func TestArrayStaysWhileItsDependentWaits(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ids := q.submit(2, `{"shell":"true","array":{"count":3}}`)
		q.end(task.StatusDone, ids...)
		q.master(inMemory, retainOneMinute, func(c *master.Config) { c.History = 3 * time.Minute })
		time.Sleep(2 * time.Minute)
		dependent := q.submit(1, `{"shell":"true","after":[{"task":"`+string(ids[0])+`"}]}`)[0]
		time.Sleep(time.Hour) // the master trims the arrays once per hour
		q.keeps("after the history's age limit", ids[0], dependent)
	})
}
