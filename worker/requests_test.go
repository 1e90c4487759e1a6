package worker

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A task that does nothing costs its share of a report, and of what tells of new tasks.
func TestRequestsOfATask(t *testing.T) {
	for _, plain := range []bool{false, true} {
		t.Run(fmt.Sprintf("plain=%t", plain), func(t *testing.T) { testRequestsOfATask(t, plain) })
	}
}

// At a plain server it also costs a read, and a share of a list.
func testRequestsOfATask(t *testing.T, plain bool) {
	const rounds, together = 10, 20
	reads := 0
	if plain {
		reads = rounds * together
	}
	nothing := func(context.Context, Task) ([]byte, error) { return nil, nil }
	inBubbleOn(t, nil, plain, Config{Slots: together, Handlers: map[string]Handler{"nothing": nothing}}, func(b bubble) {
		inst := b.instance("")
		synctest.Wait() // it has begun to follow its lists
		// Reports gather while one is on its way. If that took no time, the scheduler would decide how many do.
		b.link.SetDelay(time.Millisecond, time.Millisecond)
		b.requests.Counts()
		for range rounds {
			var assign []coordinator.Op
			for range together {
				const spec = `{"handler":"nothing"}`
				id := task.ID(b.create(task.PathPrefix, spec)[len(task.TasksPath)+1:])
				a := task.Assignment{Attempt: 1, Spec: spec}
				assign = append(assign, coordinator.CreateOp(task.AssignmentPath(inst, id), a.Encode(), coordinator.Persistent))
			}
			if _, err := b.s.Multi(b.t.Context(), assign...); err != nil {
				b.t.Fatal(err)
			}
			for _, op := range assign {
				b.awaitGone(op.Path())
			}
		}
		got := b.requests.Counts()
		if n := got[wire.OpGetData]; n != reads {
			t.Errorf("%d reads of %d assignments, want %d", n, rounds*together, reads)
		}
		delete(got, wire.OpGetData)
		sum := 0
		for _, n := range got {
			sum += n
		}
		if sum > rounds*together/2 {
			t.Errorf("%d other requests for %d tasks: %v", sum, rounds*together, got)
		}
	})
}

// While the slots have their next tasks, reports wait for one another. The last one waits for nothing.
func TestReportsTravelTogether(t *testing.T) {
	nothing := func(context.Context, Task) ([]byte, error) { return nil, nil }
	inBubble(t, Config{Slots: 1, Handlers: map[string]Handler{"nothing": nothing}}, func(b bubble) {
		inst := b.instance("")
		var assign []coordinator.Op
		for range 30 {
			id := task.ID(b.create(task.PathPrefix, `{"handler":"nothing"}`)[len(task.TasksPath)+1:])
			assign = append(assign, coordinator.CreateOp(task.AssignmentPath(inst, id), nil, coordinator.Persistent))
		}
		synctest.Wait()
		b.requests.Counts()
		began := time.Now()
		if _, err := b.s.Multi(b.t.Context(), assign...); err != nil {
			b.t.Fatal(err)
		}
		for _, op := range assign {
			b.awaitGone(op.Path())
		}
		if n := b.requests.Counts()[wire.OpMulti]; n > 5 || time.Since(began) > gatherTime {
			t.Errorf("%d transactions for %d tasks, in %v", n, len(assign), time.Since(began))
		}
	})
}

// A report waited for others until something else happened: at worst until the next task had ended.
func TestReportWaitsForOthersOnlyAMoment(t *testing.T) {
	nothing := func(context.Context, Task) ([]byte, error) { return nil, nil }
	inBubble(t, Config{Slots: 1, Handlers: map[string]Handler{"nothing": nothing}}, func(b bubble) {
		inst := b.instance("")
		var assign []coordinator.Op
		for _, handler := range []string{"nothing", "wait", "nothing"} {
			id := task.ID(b.create(task.PathPrefix, `{"handler":"`+handler+`"}`)[len(task.TasksPath)+1:])
			assign = append(assign, coordinator.CreateOp(task.AssignmentPath(inst, id), nil, coordinator.Persistent))
		}
		synctest.Wait()
		began := time.Now()
		if _, err := b.s.Multi(b.t.Context(), assign...); err != nil {
			b.t.Fatal(err)
		}
		b.awaitGone(assign[0].Path())
		if took := time.Since(began); took > 2*gatherTime {
			t.Errorf("the first task's report was written after %v", took)
		}
	})
}

// The record of a task that leaves nothing does not say where to fetch that.
func TestRecordsSayWhereOutputIsIfThereIsAny(t *testing.T) {
	echo := func(_ context.Context, t Task) ([]byte, error) { return t.Payload, nil }
	inBubble(t, Config{Slots: 1, Handlers: map[string]Handler{"echo": echo}}, func(b bubble) {
		inst := b.instance("")
		for spec, prints := range map[string]bool{`{"handler":"echo"}`: false, `{"handler":"echo","payload":1}`: true} {
			id := task.ID(b.create(task.PathPrefix, spec)[len(task.TasksPath)+1:])
			b.create(task.AssignmentPath(inst, id), "")
			b.awaitGone(task.AssignmentPath(inst, id))
			data, _, err := b.s.Get(b.t.Context(), task.AttemptPath(id, 1))
			if a := task.ParseAttempt(data); err != nil || a.Worker != inst || (a.Addr != "") != prints || (a.Store != "") != prints {
				t.Errorf("%s: %s, %v", spec, data, err)
			}
		}
	})
}

func TestFullBatchesOfReportsDoNotWaitForEachOther(t *testing.T) {
	var gate chan struct{}
	gated := func(context.Context, Task) ([]byte, error) { <-gate; return nil, nil }
	inBubble(t, Config{Slots: 10, Handlers: map[string]Handler{"gated": gated}}, func(b bubble) {
		gate = make(chan struct{})
		inst := b.instance("")
		var assign []coordinator.Op
		for range 3 * maxBatch {
			const spec = `{"handler":"gated"}`
			id := task.ID(b.create(task.PathPrefix, spec)[len(task.TasksPath)+1:])
			a := task.Assignment{Attempt: 1, Spec: spec}
			assign = append(assign, coordinator.CreateOp(task.AssignmentPath(inst, id), a.Encode(), coordinator.Persistent))
		}
		if _, err := b.s.Multi(b.t.Context(), assign...); err != nil {
			b.t.Fatal(err)
		}
		time.Sleep(slotPatience / 2) // it has read them all
		b.link.SetMode(zktest.DropReplies)
		close(gate)
		synctest.Wait()
		if left := len(b.children(task.AssignmentsPath(inst))); left != 0 {
			t.Errorf("while no answer comes, %d of %d tasks are not reported", left, len(assign))
		}
		time.Sleep(time.Minute) // the session ends with the three under way
		b.link.SetMode(zktest.Pass)
		id := task.ID(b.create(task.PathPrefix, `{"handler":"gated"}`)[len(task.TasksPath)+1:])
		b.awaitGone(b.create(task.AssignmentPath(b.instance(inst), id), ""))
		for _, name := range b.children(task.TasksPath) {
			if got := b.children(task.Path(task.ID(name))); len(got) != 2 {
				t.Fatalf("%s has %v, want one attempt and a status", name, got)
			}
		}
	})
}
