package dashboard

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// startService returns the service of a queue that has a task in each state, none of which changes.
func startService(t *testing.T) *Service {
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	started := make(chan struct{}, 1)
	service := coordinator.Config{Servers: []string{zktest.NewServer(t).Addr()}, SessionTimeout: coordinator.LongTimeout}
	m := must(master.New(master.Config{Coordinator: service}))
	w := must(worker.New(worker.Config{Coordinator: service, Dir: t.TempDir(), Slots: 2, Handlers: map[string]worker.Handler{
		"succeed": func(context.Context, worker.Task) ([]byte, error) { return nil, nil },
		"fail":    func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("broken") },
		"block": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			started <- struct{}{}
			<-ctx.Done()
			return nil, ctx.Err()
		},
	}}))
	var running sync.WaitGroup
	running.Go(func() { _ = m.Run(ctx) })
	running.Go(func() { _ = w.Run(ctx, nil) })
	q, sessions := must(ops.Open(submit.Config{Coordinator: service})), coordinator.NewClient(service)
	s := New(q, sessions)
	t.Cleanup(func() { s.Close(); sessions.Close(); q.Close(); stop(); running.Wait() })

	finished := func(spec task.Spec) task.ID { return must(q.Wait(ctx, must(q.Submit(ctx, spec)))).ID }
	oldest := must(q.Submit(ctx, task.Spec{Handler: "stuck", Owner: "ann", Labels: map[string]string{"customer": "17"}})).ID
	must(q.Submit(ctx, task.Spec{Handler: "other", After: []task.After{{Task: oldest}}}))
	finished(task.Spec{Handler: "succeed"})
	failed, retried := finished(task.Spec{Handler: "fail"}), finished(task.Spec{Handler: "fail", Owner: "ann"})
	finished(task.Spec{Handler: "succeed", After: []task.After{{Task: failed}}})
	must(q.SubmitWorkflow(ctx, task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: task.Spec{Handler: "other", Queue: "night"}}}}}))
	must(q.SubmitArray(ctx, task.Spec{Handler: "other", Array: &task.Array{Count: 3}}, submit.Elements{}))
	for _, spec := range []task.Spec{
		{Handler: "fixed", RetryOf: retried, RetryRoot: retried},
		{Handler: "other", Held: true},
		{Handler: "other", Delay: task.Duration(time.Hour)},
		{Handler: "block"},
	} {
		must(q.Submit(ctx, spec))
	}
	select {
	case <-started:
	case <-ctx.Done():
		t.Fatal("the blocking task has not started")
	}
	return s
}

func TestSearchFindsTheSameTasksWithoutTheIndex(t *testing.T) {
	s, ctx := startService(t), t.Context()
	filters := []Filter{
		{}, {Text: "broken"}, {Text: "stuck"}, {Owner: "ann"}, {Labels: []string{"customer"}}, {Handler: "other"}, {Queue: "night"},
		{Queue: task.DefaultQueue}, {Kind: KindWorkflow}, {Kind: KindArray}, {From: time.Now().Add(-time.Hour), ByEnd: true},
	}
	for _, state := range []string{"waiting", "active", "running", "done", "failed", "closed", "skipped", "retried", "held", "scheduled", "blocked"} {
		filters = append(filters, Filter{States: []string{state}})
	}
	// The start of a running task has two sources, which differ by a moment.
	same := []cmp.Option{cmpopts.IgnoreUnexported(TaskRow{}), cmpopts.EquateApproxTime(time.Minute)}
	indexed := make([][]TaskRow, len(filters))
	for i, f := range filters {
		if indexed[i] = must(s.Search(ctx, f, everything)).Tasks; len(indexed[i]) == 0 {
			t.Fatalf("%+v matches no task", f)
		}
		listed := newSearchPage(f, everything, time.Now())
		must(s.searchListing(ctx, listed, "", firstListing))
		if diff := cmp.Diff(indexed[i], listed.Tasks, same...); diff != "" {
			t.Errorf("%+v (-index +listing):\n%s", f, diff)
		}
	}

	must(s.follow(ctx)).with(func(x *index) { x.limit = 4 })
	for i, f := range filters {
		var paged []TaskRow
		for f.Limit = 3; ; {
			r := must(s.Search(ctx, f, everything))
			if r.Truncated || r.Next != "" && len(r.Tasks) < f.Limit {
				t.Fatalf("%+v beyond a full index has a short page: %+v", f, r)
			}
			if paged, f.Cursor = slices.Concat(paged, r.Tasks), r.Next; r.Next == "" {
				break
			}
		}
		if diff := cmp.Diff(indexed[i], paged, same...); diff != "" {
			t.Errorf("%+v (-complete index +full index):\n%s", filters[i], diff)
		}
	}
}
