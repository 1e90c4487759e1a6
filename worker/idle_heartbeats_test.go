package worker

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
)

func TestOnlyIdleWorkersOfALargeClusterSlowTheirHeartbeats(t *testing.T) {
	brief := func(context.Context, Task) ([]byte, error) {
		time.Sleep(heartbeatRampDelay / 2)
		return nil, nil
	}
	inBubble(t, Config{Slots: 1, Handlers: map[string]Handler{"brief": brief}, Coordinator: coordinator.Config{SessionTimeout: 40 * time.Second}}, func(b bubble) {
		check := func(state string, want int) {
			t.Helper()
			b.requests.Counts()
			time.Sleep(time.Minute)
			if got := b.requests.Counts()[wire.OpSync]; got < want-2 || got > want+2 {
				b.t.Errorf("%s: %d heartbeats per minute, want %d", state, got, want)
			}
		}
		inst := b.instance("")
		check("idle and alone", 60)
		for n := range 599 {
			b.create(task.WorkerPath(fmt.Sprint("other", n)), "{}")
		}
		time.Sleep(8 * time.Minute)
		check("idle among 600 workers", 20)
		b.requests.Counts()
		const briefTasks = 60
		for n := range briefTasks {
			b.create(task.PathPrefix, `{"handler":"brief"}`)
			b.create(task.AssignmentPath(inst, taskNumber(n)), "")
			time.Sleep(time.Second)
		}
		if got := b.requests.Counts()[wire.OpSync]; got > 22 {
			b.t.Errorf("with a brief task every second: %d heartbeats per minute, want 20", got)
		}
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.AssignmentPath(inst, taskNumber(briefTasks)), "")
		<-b.wait.began
		check("busy among 600 workers", 60)
	})
}
