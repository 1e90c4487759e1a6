package integration

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// The master rules out the backlog, but no waiting task that has already run.
func TestUsageBesideBacklogIncludesUnfinishedTasks(t *testing.T) {
	const backlog = 1500
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	work := func(_ context.Context, t worker.Task) ([]byte, error) {
		time.Sleep(20 * time.Millisecond)
		if t.Payload != nil {
			return nil, errors.New("broken")
		}
		return nil, nil
	}
	cluster := must(local.Open(local.Config{Dir: t.TempDir(), Workers: 1, Slots: 2, SessionTimeout: time.Minute, Handlers: map[string]worker.Handler{"work": work}}))
	done := make(chan error, 1)
	go func() { done <- cluster.Run(ctx) }()
	var tally zktest.Tally
	cfg := cluster.Coordinator()
	cfg.Dial = tally.Through(new(net.Dialer).DialContext)
	q := must(ops.Open(submit.Config{Coordinator: cfg}))
	defer func() { q.Close(); stop(); <-done }()
	client := ops.Unwrap(q)

	inBackoff := task.Spec{Handler: "work", Payload: []byte("1"), Retries: 1, Backoff: task.Backoff{First: task.Duration(time.Hour)}}
	submitAs := func(owner string, spec task.Spec) ops.Ref {
		spec.Owner = owner
		if spec.Array != nil {
			return must(q.SubmitArray(ctx, spec, submit.Elements{})).Ref
		}
		return must(q.Submit(ctx, spec))
	}
	array := inBackoff
	array.Array = &task.Array{Count: 2}
	ran := []task.ID{submitAs("backoff", inBackoff).ID, submitAs("elements", array).ID}
	must(client.SubmitMany(ctx, slices.Repeat([]task.Spec{{Handler: "unserved"}}, backlog)))
	ran = append(ran, must(q.Wait(ctx, submitAs("done", task.Spec{Handler: "work"}))).ID)

	first, end := time.Now().AddDate(0, 0, -1), time.Now().AddDate(0, 0, 2)
	byOwner := func(rows []records.UsageRow) map[string]float64 {
		sums := make(map[string]float64)
		for _, r := range rows {
			sums[r.Owner] += r.CPU
		}
		return sums
	}
	for poll := time.Tick(100 * time.Millisecond); ; <-poll {
		before := byOwner(must(taskstore.ReadUsage(ctx, must(q.Session(ctx)), ran, first, end)))
		tally.Counts()
		got, requests := byOwner(must(client.Usage(ctx, first, end))), 0
		for _, n := range tally.Counts() {
			requests += n
		}
		after := byOwner(must(taskstore.ReadUsage(ctx, must(q.Session(ctx)), ran, first, end)))
		for owner := range after {
			if got[owner] < before[owner] || got[owner] > after[owner] {
				t.Fatalf("the usage is %v, want it between %v and %v", got, before, after)
			}
		}
		if len(before) == len(ran) && requests < backlog/10 {
			return
		}
		if deadline, _ := ctx.Deadline(); time.Until(deadline) < time.Minute {
			t.Fatalf("the usage is %v after %d requests, want %d owners and fewer than %d requests", got, requests, len(ran), backlog/10)
		}
	}
}
