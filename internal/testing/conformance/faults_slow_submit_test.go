package conformance

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/testing/faultproxy"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A submit that is only slow looks like a killed submit. Both submits must succeed, and their work must run once.
func TestSlowUniqueSubmitSharesItsRun(t *testing.T) {
	const slow, stalled = 8 * time.Second, 15 * time.Second
	for _, tt := range []struct {
		name       string
		kind       kind
		delays     map[int64]time.Duration // of the first submit's writes
		isReplaced bool
		runs       int64
	}{
		{"every step is slow", workflow, map[int64]time.Duration{2: slow, 3: slow, 4: slow}, false, 1},
		{"a step stalls", workflow, map[int64]time.Duration{3: 2 * stalled}, true, 1},
		{"the manifest stalls", workflow, map[int64]time.Duration{4: stalled}, true, 1},
		{"the values are slow", array, map[int64]time.Duration{2: slow}, false, 2},
		{"the values stall", array, map[int64]time.Duration{2: stalled}, true, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runTrial(t, row{}, directRoute, point{}, func(x *trial) {
				time.Sleep(settleTime)
				var first task.ID
				var submitting sync.WaitGroup
				submitting.Go(func() { first = x.submitUnique(x.slowQueue(tt.delays), tt.kind, "first") })
				time.Sleep(time.Second)
				second := x.submitUnique(x.direct, tt.kind, "second")
				submitting.Wait()
				time.Sleep(settleTime)
				if isReplaced := second != task.Seq(0).TaskID(); first != second || isReplaced != tt.isReplaced {
					t.Errorf("the submits returned %s and %s, want one task; replaced: %t", first, second, tt.isReplaced)
				}
				if runs, leftovers := x.effects.Load(), len(x.leftovers()); runs != tt.runs || leftovers > 0 {
					t.Errorf("got %d runs and %d leftovers, want %d runs", runs, leftovers, tt.runs)
				}
			})
		})
	}
}

// The stalled submit continues after its replacement has taken the keys of its steps.
func TestStalledSubmitWithStepKeysJoinsItsReplacement(t *testing.T) {
	runTrial(t, row{}, directRoute, point{}, func(x *trial) {
		time.Sleep(settleTime)
		spec := twoSteps(functionSpec("block"), functionSpec("block"))
		withUnique(&spec)
		withStepKeys(&spec)
		var replacement task.ID
		var submitting sync.WaitGroup
		submitting.Go(func() {
			time.Sleep(time.Second)
			replacement = must(x.direct.SubmitWorkflow(x.t.Context(), spec)).ID
		})
		got, err := x.slowQueue(map[int64]time.Duration{3: 30 * time.Second}).SubmitWorkflow(x.t.Context(), spec)
		submitting.Wait()
		if runs := x.effects.Load(); err != nil || got.ID != replacement || runs != 1 {
			t.Errorf("got %q, %v and %d runs, want %s and 1 run", got.ID, err, runs, replacement)
		}
	})
}

func TestWorkflowDoesNotDiscardItselfForTheKeyOfItsStep(t *testing.T) {
	for _, applyToStep := range []option{withKey, withUnique} {
		runTrial(t, row{}, directRoute, point{}, func(x *trial) {
			err := x.call(x.t.Context(), x.observer, stepOptionRow("same-key", applyToStep).do)
			if !errors.Is(err, submit.ErrKeyUsed) {
				t.Errorf("got %v, want %v", err, submit.ErrKeyUsed)
			}
		})
	}
}

// A master that was cut off can continue a resume that its caller has already repeated.
func TestOvertakenResumeOfArrayIsRefused(t *testing.T) {
	runTrial(t, row{prepare: failing(array, noOption)}, directRoute, point{}, func(x *trial) {
		before := x.effects.Load()
		var resuming sync.WaitGroup
		resuming.Go(func() {
			time.Sleep(time.Second)
			must(ops.RepairTask(x.t.Context(), x.direct, x.id, retries.PlanRequest{}))
		})
		_, err := ops.RepairTask(x.t.Context(), x.slowQueue(map[int64]time.Duration{1: settleTime}), x.id, retries.PlanRequest{})
		resuming.Wait()
		time.Sleep(settleTime)
		if runs := x.effects.Load() - before; !errors.Is(err, submit.ErrNotEnded) || runs != 2 {
			t.Errorf("got %v and %d runs, want a refusal and 2 runs", err, runs)
		}
	})
}

// slowQueue returns a queue whose writes, counted from 1, arrive late.
func (x *trial) slowQueue(delays map[int64]time.Duration) ops.Queue {
	var writes atomic.Int64
	proxy := &faultproxy.ZooKeeper{Server: x.servers.Dial, FaultAt: func([]faultproxy.Change) *faultproxy.Fault {
		if delay := delays[writes.Add(1)]; delay > 0 {
			return &faultproxy.Fault{Pause: delay}
		}
		return nil
	}}
	x.t.Cleanup(proxy.Close)
	servers := x.servers
	servers.Dial = proxy.Dial
	q := must(ops.Open(submit.Config{Coordinator: servers, Owner: owner, HTTP: x.httpClient()}))
	x.t.Cleanup(func() { q.Close() })
	return q
}

// submitUnique submits or joins an array or a workflow that runs forever.
func (x *trial) submitUnique(q ops.Queue, k kind, name string) task.ID {
	work := functionSpec("block")
	work.Name = name
	if k == array {
		spec, values := twoElements(work)
		withUnique(&spec)
		return must(q.SubmitArray(submit.WithJoin(x.t.Context()), spec, values)).ID
	}
	spec := twoSteps(work, work)
	withUnique(&spec)
	return must(q.SubmitWorkflow(submit.WithJoin(x.t.Context()), spec)).ID
}
