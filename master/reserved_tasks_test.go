package master_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

func retainAlmostNothing(c *master.Config) {
	c.RetainTasks, c.MemoryBudget, c.Retention, c.History = 1, 100_000, 10*time.Second, time.Second
}

// finished creates a task that is done.
func (q *cluster) finished(format string, args ...any) task.ID {
	id := q.submit(1, fmt.Sprintf(format, args...))[0]
	q.end(task.StatusDone, id)
	return id
}

// admits checks whether a client may submit the task.
func (q *cluster) admits(t limits.BacklogTask, want bool) {
	q.t.Helper()
	data, _, err := q.s.Get(q.t.Context(), limits.BacklogPath)
	q.must(err)
	var ledger limits.Ledger
	ledger.Update(limits.ParseBacklog(data))
	if _, refusal := ledger.Reserve([]limits.BacklogTask{t}, false); (refusal == nil) != want {
		q.t.Errorf("%+v is admitted: %t, want %t; the record is %s", t, !want, want, data)
	}
}

func TestDescendantsStayUntilTheirAncestorEnds(t *testing.T) {
	for name, tt := range map[string]struct{ spec, element string }{
		"waiting":  {spec: `{"shell":"true"}`},
		"sleeping": {spec: `{"shell":"true","delay":"720h"}`},
		"element":  {spec: `{"shell":"true","array":{"count":3}}`, element: ".1"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				root := q.submit(1, tt.spec)[0]
				parent := string(root) + tt.element
				child := q.finished(`{"shell":"true","key":"k","parent":%q}`, parent)
				grandchild := q.finished(`{"shell":"true","parent":%q}`, child)
				array := q.finished(`{"shell":"true","array":{"count":3},"parent":%q}`, parent)
				workflow := q.finished(`{"workflow":{},"parent":%q}`, parent)
				step := q.finished(`{"shell":"true","step_of":%q}`, workflow)
				ofStep := q.finished(`{"shell":"true","parent":%q}`, step)
				q.finished(`{"shell":"true","parent":%q}`, q.finished("true"))
				q.finished(`{"shell":"true","parent":"../nonsense"}`)
				for term := range 2 {
					m := q.master(inMemory, retainAlmostNothing)
					time.Sleep(90 * time.Second)
					q.keeps("while the ancestor is unfinished", root, child, grandchild, array, workflow, step, ofStep)
					if term == 0 {
						m.stop()
					}
				}
				q.admits(limits.BacklogTask{IsChild: true}, true)
				q.admits(limits.BacklogTask{ReservesKey: true}, true)
				q.submit(1, fmt.Sprintf(`{"control":"cancel","task":%q}`, root))
				time.Sleep(time.Minute)
				q.keeps("after the ancestor has ended")
			})
		})
	}
}

func TestKeysLastForTheirRequestedLifetime(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		single := q.finished(`{"shell":%q,"key":"a","key_for":"3m"}`, strings.Repeat("x", 30_000))
		workflow := q.finished(`{"workflow":{},"key":"b","key_for":"2m"}`)
		step := q.finished(`{"shell":"true","step_of":%q}`, workflow)
		q.finished(`{"shell":"true","key":"c"}`)
		m := q.master(inMemory, retainAlmostNothing)
		time.Sleep(30 * time.Second)
		m.stop()
		q.master(inMemory, retainAlmostNothing)
		time.Sleep(80 * time.Second)
		q.keeps("within both lifetimes", single, workflow, step)
		q.admits(limits.BacklogTask{ReservesKey: true}, false)
		q.admits(limits.BacklogTask{}, true)
		time.Sleep(time.Minute)
		q.keeps("within the longer lifetime", single)
		time.Sleep(time.Minute)
		q.keeps("after both lifetimes")
		q.admits(limits.BacklogTask{ReservesKey: true}, true)
	})
}

func TestOneOwnerCannotUseTheWholeBudget(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.finished(`{"shell":%q,"owner":"alice","key":"a","key_for":"2m"}`, strings.Repeat("x", 32_000))
		q.master(inMemory, retainAlmostNothing, func(c *master.Config) { c.MemoryBudget = 160_000 })
		time.Sleep(time.Minute)
		q.admits(limits.BacklogTask{Owner: "alice", ReservesKey: true}, false)
		q.admits(limits.BacklogTask{Owner: "alice", IsChild: true}, true)
		q.admits(limits.BacklogTask{Owner: "bob", ReservesKey: true}, true)
		time.Sleep(2 * time.Minute)
		q.admits(limits.BacklogTask{Owner: "alice", ReservesKey: true}, true)
	})
}
