package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
)

func TestOnlyIdleWorkersOfALargeClusterSlowTheirHeartbeats(t *testing.T) {
	inBubble(t, Config{Slots: 1, Coordinator: coordinator.Config{SessionTimeout: 40 * time.Second}}, func(b bubble) {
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
		b.create(task.PathPrefix, `{"handler":"wait"}`)
		b.create(task.AssignmentPath(inst, taskNumber(0)), "")
		<-b.wait.began
		b.requests.Counts()
		time.Sleep(time.Second + heartbeatRampDelay)
		if b.requests.Counts()[wire.OpSync] == 0 {
			b.t.Error("no heartbeat in the first second of a task")
		}
		check("busy among 600 workers", 60)
	})
}
