package server

import (
	"encoding/json"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An array created by "mw retry 42.failed" has values only for the selected elements, so a retry
// must not run the other elements.
func TestRetryRunsOnlySelectedElements(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	c := must(submit.Open(submit.Config{Coordinator: f.queue.Coordinator()}))
	defer c.Close()
	chosen := submit.Elements{Chosen: []array.Range{{First: 1, Last: 2}}}
	a := must(c.SubmitArray(ctx, task.Spec{Handler: "echo", Array: &task.Array{Count: 5}}, chosen))
	must(a.Wait(ctx))

	var reply api.Frame[api.TaskReport, api.None]
	r := f.open("admin", "POST /v1/tasks/retry", `{"ids": ["`+string(a.ID())+`"]}`)
	defer r.Body.Close()
	if err := json.NewDecoder(r.Body).Decode(&reply); err != nil || reply.Item == nil || reply.Item.Retry == nil {
		t.Fatalf("the retry got %+v, %v", reply, err)
	}
	again := must(c.Array(ctx, reply.Item.Retry.ID))
	must(again.Wait(ctx))
	if n := must(again.Progress(ctx)).Counts().Done; n != 2 {
		t.Errorf("got %d elements done, want the 2 selected elements", n)
	}
}
