package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A running task survives an outage of less than 60% of the session timeout, counted from the last
// heartbeat. A longer outage stops the task.
func TestOutageNearTheLeaseDuration(t *testing.T) {
	for outage, survives := range map[time.Duration]bool{22 * time.Second: true, 25 * time.Second: false} {
		t.Run(fmt.Sprint(outage), func(t *testing.T) {
			inBubble(t, Config{Slots: 1, Coordinator: coordinator.Config{SessionTimeout: 40 * time.Second}}, func(b bubble) {
				inst := b.instance("")
				b.create(task.PathPrefix, `{"handler":"wait"}`)
				b.create(task.AssignmentPath(inst, taskNumber(0)), "")
				<-b.wait.began
				time.Sleep(10*time.Second + 900*time.Millisecond)
				b.link.SetMode(zktest.Silence)
				time.Sleep(outage)
				b.link.SetMode(zktest.Pass)
				time.Sleep(time.Minute)
				if running := len(b.wait.ended) == 0; running != survives {
					t.Errorf("the task is running: %v, want %v", running, survives)
				}
			})
		})
	}
}
