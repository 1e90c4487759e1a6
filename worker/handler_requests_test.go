package worker

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records"
)

func TestOnlyPreemptionReachesGoHandler(t *testing.T) {
	var table commandTable
	ctx, remove := table.addHandler(t.Context(), &attempt{instance: "w", task: "t"})
	defer remove()
	for _, r := range []records.SignalRequest{
		{Task: "t", Action: records.Action{Signal: "USR1"}},
		{Task: "t", Action: records.Action{Requeue: true}},
		{Task: "t", Timeout: new(time.Hour)},
	} {
		if answer := table.apply("w", r); answer != (records.SignalAnswer{}) || ctx.Err() != nil {
			t.Errorf("%+v: answer = %+v, context error = %v; want no effect", r, answer, ctx.Err())
		}
	}
	table.apply("w", records.SignalRequest{ID: records.PreemptionPrefix, Task: "t", Action: records.Action{Requeue: true}})
	if ctx.Err() == nil {
		t.Error("the handler was not preempted")
	}
}
