package worker

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A no-op task needs no request of its own: it shares one report transaction and one watch request
// with other tasks.
func TestRequestsPerTask(t *testing.T) {
	for _, plain := range []bool{false, true} {
		t.Run(fmt.Sprintf("plain=%t", plain), func(t *testing.T) { testRequestsPerTask(t, plain) })
	}
}

// testRequestsPerTask counts the worker's requests. If plain is true, the server lacks mw's
// protocol extensions. Each task then also costs one read and a share of one listing.
func testRequestsPerTask(t *testing.T, plain bool) {
	const rounds, together = 10, 20
	reads := 0
	if plain {
		reads = rounds * together
	}
	nothing := func(context.Context, Task) ([]byte, error) { return nil, nil }
	inBubbleOn(t, nil, plain, Config{Slots: together, Handlers: map[string]Handler{"nothing": nothing}}, func(b bubble) {
		inst := b.instance("")
		synctest.Wait() // the worker has set its watches
		// Reports accumulate while a batch is in flight. Without latency, the batch size would
		// depend on the Go scheduler.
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

// Reports are batched while more tasks are queued. The last report is written without delay.
func TestReportsAreBatched(t *testing.T) {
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
		if n := b.requests.Counts()[wire.OpMulti]; n > 5 || time.Since(began) > batchDelay {
			t.Errorf("%d transactions for %d tasks, in %v", n, len(assign), time.Since(began))
		}
	})
}

// Regression test: a report must wait no longer than batchDelay. It once waited for the next event,
// at worst until the next task finished.
func TestBatchDelayIsBounded(t *testing.T) {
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
		if took := time.Since(began); took > 2*batchDelay {
			t.Errorf("the first task's report was written after %v", took)
		}
	})
}

// If a task leaves no output or files, its attempt record omits the worker's address.
func TestRecordHasAddressOnlyWithOutput(t *testing.T) {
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
		time.Sleep(maxSlotWait / 2) // the worker has read all assignments
		b.link.SetMode(zktest.DropReplies)
		close(gate)
		synctest.Wait()
		if left := len(b.children(task.AssignmentsPath(inst))); left != 0 {
			t.Errorf("with replies dropped, %d of %d tasks were not reported", left, len(assign))
		}
		time.Sleep(time.Minute) // the session expires with three batches in flight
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

func TestNextBatch(t *testing.T) {
	var pending []*report
	for range 2 * maxBatch {
		pending = append(pending, &report{})
	}
	pending[0].notBefore = at(1)
	batch, rest := nextBatch(pending, at(0))
	if !slices.Equal(batch, pending[1:maxBatch+1]) || !slices.Equal(rest, slices.Concat(pending[:1], pending[maxBatch+1:])) {
		t.Errorf("batch of %d, rest of %d", len(batch), len(rest))
	}
}
