package durable

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

func TestResultWakesForItsCases(t *testing.T) {
	withTask(t, func(f *fixture) {
		const slow, fast, other task.ID = "task-0000000001", "task-0000000002", "task-0000000003"
		f.create(task.Path(slow), task.Path(fast), task.Path(other))
		key, w := journal.Key{Kind: journal.Result, Name: string(slow), N: 1}, f.assign()
		poll := func(cases ...journal.Case) journal.Reply {
			return must(w.Apply(f.Context(), f.s, journal.Request{Key: key, Durable: true, Task: slow, Cases: cases}))
		}
		isOver := func() bool { return must(ReadWait(f.Context(), f.s, testTask, new(task.Spec), key.String())).IsOver }
		both := []journal.Case{{Task: other}, {Task: fast}}

		poll()
		if reply := poll(both...); reply.Awaits == "" || isOver() {
			t.Errorf("the wait is over before any task has finished: %+v", reply)
		}
		f.create(task.StatusPath(fast))
		if reply := poll(both...); reply.Ready || !slices.Equal(reply.Finished, []task.ID{fast}) || !isOver() {
			t.Errorf("reply = %+v, want only %s to have finished", reply, fast)
		}
		if reply := poll(); reply.Awaits == "" || isOver() {
			t.Errorf("a case that the function has dropped still wakes it: %+v", reply)
		}
		f.create(task.StatusPath(slow))
		if reply := poll(both[0]); !reply.Ready || len(reply.Finished) > 0 || w.head.Entries != 1 {
			t.Errorf("reply = %+v with %d entries, want only the result's own task in one entry", reply, w.head.Entries)
		}
	})
}
