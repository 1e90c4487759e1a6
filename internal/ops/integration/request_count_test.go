package integration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestDescribeTakesConstantRequests(t *testing.T) { testDescribeRequests(t, 50, 600) }

func TestLongDescribeTakesConstantRequests(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("creates 100,000 tasks; not tested: the cost of describing a task in a large cluster")
	}
	testDescribeRequests(t, 1000, 100_000)
}

// describeBudget is the number of ZooKeeper requests for describing a task, including its retries.
var describeBudget = map[string]int{"waiting": 3, "running": 6, "done": 4, "failed": 11, "retried": 16, "array": 5}

// pendingBudget is the number of further requests for pending reasons.
const pendingBudget = 10

func testDescribeRequests(t *testing.T, workers, tasks int) {
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	cluster := must(local.Open(local.Config{Dir: t.TempDir(), Workers: 1, Slots: 5, SessionTimeout: time.Minute, Handlers: map[string]worker.Handler{
		"succeed": func(context.Context, worker.Task) ([]byte, error) { return nil, nil },
		"fail":    func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("broken") },
		"block":   func(context.Context, worker.Task) ([]byte, error) { <-ctx.Done(); return nil, nil },
	}}))
	done := make(chan error, 1)
	go func() { done <- cluster.Run(ctx) }()
	q := must(ops.Open(submit.Config{Coordinator: cluster.Coordinator()}))
	defer func() { q.Close(); stop(); <-done }()

	finished := func(handler string) task.ID {
		return must(q.Wait(ctx, must(q.Submit(ctx, task.Spec{Handler: handler})))).ID
	}
	ids := map[string]task.ID{
		"done": finished("succeed"), "failed": finished("fail"), "retried": finished("fail"),
		"waiting": must(q.Submit(ctx, task.Spec{Handler: "unserved"})).ID,
		"running": must(q.Submit(ctx, task.Spec{Handler: "block", Needs: task.Amounts{task.CPUs: 2}})).ID,
		"array":   must(q.SubmitArray(ctx, task.Spec{Handler: "block", Array: &task.Array{Count: 2, First: 5}}, submit.Elements{})).ID,
	}
	retry := must(q.Wait(ctx, must(ops.RetryOne(ctx, q, ids["retried"])))).ID
	awaitCost(ctx, t, cluster.Coordinator(), ids["running"], ops.Lookups{}, describeCost{"running", describeBudget["running"], 0})
	awaitCost(ctx, t, cluster.Coordinator(), ids["array"], ops.Lookups{}, describeCost{"running", describeBudget["array"], 0})
	// The pending reason of this task depends on the running tasks.
	large := must(q.Submit(ctx, task.Spec{Handler: "block", Needs: task.Amounts{task.CPUs: 4}})).ID
	labels := map[string]string{"retried": "retried as " + retry.Short(), "array": "running"}
	check := func() {
		for _, kind := range slices.Sorted(maps.Keys(ids)) {
			want := describeCost{cmp.Or(labels[kind], kind), describeBudget[kind], 0}
			awaitCost(ctx, t, cluster.Coordinator(), ids[kind], ops.Lookups{Retry: true}, want)
			if kind == "waiting" {
				want.requests, want.reasons = want.requests+pendingBudget, 1
			}
			awaitCost(ctx, t, cluster.Coordinator(), ids[kind], ops.Lookups{Retry: true, Pending: true}, want)
		}
		want := describeCost{"waiting", describeBudget["waiting"] + pendingBudget, 1}
		awaitCost(ctx, t, cluster.Coordinator(), large, ops.Lookups{Retry: true, Pending: true}, want)
		awaitSameReasons(ctx, t, ops.Unwrap(q), large)
	}
	commit := func(all []coordinator.Op) {
		for some := range slices.Chunk(all, 500) {
			must(must(q.Session(ctx)).Multi(ctx, some...))
		}
	}
	held := task.Spec{Shell: "true", Held: true}.Encode()
	filler := []coordinator.Op{coordinator.CreateOp(task.Path(task.IDPrefix), held, coordinator.Sequential)}
	commit(slices.Repeat(filler, 2))
	check()
	commit(slices.Repeat(filler, tasks-10))
	check()

	var registrations []coordinator.Op
	for i := range workers - 1 {
		name := fmt.Sprintf("idle-%08x", i)
		registrations = append(registrations,
			coordinator.CreateOp(task.WorkerPath(name), task.Registration{Slots: 1, Queues: []string{"other"}}.Encode(), coordinator.Ephemeral),
			coordinator.CreateOp(task.AssignmentsPath(name), nil, coordinator.Persistent))
	}
	commit(registrations)
	check()
}

type describeCost struct {
	label             string
	requests, reasons int
}

// awaitCost describes a task until the master has caught up. Each try uses a new client, whose caches are empty.
func awaitCost(ctx context.Context, t *testing.T, cfg coordinator.Config, id task.ID, with ops.Lookups, want describeCost) {
	t.Helper()
	var tally zktest.Tally
	cfg.Dial = tally.Through(new(net.Dialer).DialContext)
	for poll, deadline := time.Tick(50*time.Millisecond), time.Now().Add(3*time.Minute); ; <-poll {
		q := must(ops.Open(submit.Config{Coordinator: cfg}))
		must(q.Leads(ctx))
		tally.Counts()
		d := must(q.Describe(ctx, id, with))
		sent := tally.Counts()
		q.Close()
		got := describeCost{label: d.Label, reasons: len(d.Reasons)}
		for op, n := range sent {
			if op != wire.OpPing {
				got.requests += n
			}
		}
		if got == want {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s with %+v: got %+v (%v), want %+v", id, with, got, sent, want)
		}
	}
}

// awaitSameReasons waits until the master's copy of the workers yields the same pending reasons as their znodes.
func awaitSameReasons(ctx context.Context, t *testing.T, c *submit.Client, id task.ID) {
	t.Helper()
	for poll, deadline := time.Tick(50*time.Millisecond), time.Now().Add(3*time.Minute); ; <-poll {
		brief, _, _, err := c.Inspect(ctx, id, true)
		full := must(c.Outlook(ctx, id))
		got, want := brief.Reasons(time.Now()), full.Reasons(time.Now())
		if len(got) > 0 && slices.Equal(got, want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("reasons of %s = %+v (%v), want %+v", id, got, err, want)
		}
	}
}
