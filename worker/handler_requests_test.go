package worker

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/record/signals"
)

func TestOnlyPreemptionReachesGoHandler(t *testing.T) {
	var table commandTable
	ctx, remove := table.addHandler(t.Context(), &attempt{instance: "w", task: "t"})
	defer remove()
	for _, r := range []signals.Request{
		{Task: "t", Action: signals.Action{Signal: "USR1"}},
		{Task: "t", Action: signals.Action{Requeue: true}},
		{Task: "t", Timeout: new(time.Hour)},
	} {
		if answer := table.apply("w", r); answer != (signals.Answer{}) || ctx.Err() != nil {
			t.Errorf("%+v: answer = %+v, context error = %v; want no effect", r, answer, ctx.Err())
		}
	}
	table.apply("w", signals.Request{ID: signals.PreemptionPrefix, Task: "t", Action: signals.Action{Requeue: true}})
	if ctx.Err() == nil {
		t.Error("the handler was not preempted")
	}
}
