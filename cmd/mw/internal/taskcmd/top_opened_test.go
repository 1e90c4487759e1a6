package taskcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	webdashboard "github.com/mwqueue/mw/internal/ops/dashboard"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/tools/top"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
)

func TestLongTopOpensArraysAndWorkflows(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	q, err := local.Open(local.Config{Dir: t.TempDir(), Slots: 2, SessionTimeout: time.Minute, Handlers: map[string]worker.Handler{
		"fail": func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("out of paper") },
		"block": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
	}})
	check(err)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() { _ = q.Run(ctx) })
	client, err := submit.Open(submit.Config{Coordinator: q.Coordinator()})
	check(err)
	defer client.Close()
	queue := ops.Wrap(client)
	w := newDashboard(queue, "")
	screen := top.NewScreen(w.sheets())
	screen.Resize(140, 20)
	// expect presses the keys, and then polls until the screen has the text.
	expect := func(want string, keys ...top.Key) {
		t.Helper()
		var output strings.Builder
		for _, key := range keys {
			if order, ok := screen.Press(key); ok {
				check(order.Action.Do(ctx, order.Row, &output))
			}
		}
		for text := ""; !strings.Contains(text, want); <-time.After(5 * time.Millisecond) {
			data, err := w.poll(ctx)
			if err != nil {
				t.Fatalf("%v; want %q in: %s", err, want, text)
			}
			screen.Set(data)
			text = strings.Join(strings.Fields(fmt.Sprint(output.String(), screen.Lines())), " ")
		}
	}
	expect("5 workers 1")

	plan := []task.Step{{Name: "print", Spec: task.Spec{Handler: "fail", Array: &task.Array{Count: 2, First: 1}}}}
	flow, err := queue.SubmitWorkflow(ctx, task.Spec{Name: "nightly", Workflow: &task.Workflow{Plan: plan}})
	check(err)
	_, err = queue.Wait(ctx, flow.Ref)
	check(err)
	expect("2 of 2 elements failed", "3")
	expect("step print (1) failed", "/", "n", "i", "g", "h", top.KeyEnter)
	expect("steps of workflow 0", top.KeyEnter)
	expect("2 of 2 elements of array 1", top.KeyEnter)
	expect("out of paper")
	expect("--- failed", top.KeyEnter)
	expect("task 0 was resumed as task", top.KeyEscape, "R", "y")
	expect("[3 failed", top.KeyEscape)

	// Two elements run and three wait. Like the web UI, the table names count elements instead of rows.
	blocked, err := queue.SubmitArray(ctx, task.Spec{Handler: "block", Array: &task.Array{Count: 5}}, submit.Elements{})
	check(err)
	defer ops.ControlOne(ctx, queue, ops.Cancel, blocked.ID)
	_, err = queue.Submit(ctx, task.Spec{Handler: "block", Held: true})
	check(err)
	expect("3 ready, 0 scheduled, 0 blocked, 1 held", "2")
	expect("1 running 2 [2 waiting 3]")
	sessions := coordinator.NewClient(q.Coordinator())
	defer sessions.Close()
	ui := webdashboard.New(queue, sessions)
	defer ui.Close()
	m, err := ui.Metrics(ctx, "", webdashboard.Period{From: time.Now().Add(-time.Hour), To: time.Now()})
	if check(err); m.Totals.Running != 2 || m.Totals.Waiting != 3 || m.Totals.Held != 1 {
		t.Errorf("the web UI has the totals %+v", m.Totals)
	}

	// The master does not rewrite the progress of a finished array.
	s, err := sessions.Session(ctx)
	check(err)
	died := records.Interruptions{List: []records.Interruption{{First: 1, Last: 1, Worker: "gone", Died: true, MayHaveStarted: true}}}
	finished, err := queue.SubmitArray(ctx, task.Spec{Handler: "fail", Array: &task.Array{Count: 2}}, submit.Elements{})
	check(err)
	check(ops.ControlOne(ctx, queue, ops.Cancel, blocked.ID))
	_, err = queue.Wait(ctx, finished.Ref)
	check(err)
	_, err = s.Multi(ctx, coordinator.SetOp(array.CountsPath(finished.ID), died.Encode(), coordinator.AnyVersion))
	check(err)
	w.opened = finished.ID
	expect("on gone (worker died; may have started)", "7")
}
