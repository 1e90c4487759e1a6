package web

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

// Open browser tabs must not slow down scheduling, however long the master takes to count its
// workers.
func TestSlowMasterIsPolledLessOften(t *testing.T) {
	for takes, most := range map[time.Duration]int{0: 200, 20 * time.Millisecond: 25, time.Second: 6} {
		synctest.Test(t, func(t *testing.T) {
			asked := 0
			l := newPoller(func(context.Context) master.View {
				asked++
				time.Sleep(takes)
				return master.View{Role: "leading"}
			}, nil)
			for began := time.Now(); time.Since(began) < 10*time.Second; time.Sleep(pollInterval) {
				l.poll(t.Context())
			}
			if asked > most || asked < most*3/4 {
				t.Errorf("got %d polls in 10 s at %v each, want about %d", asked, takes, most)
			}
		})
	}
}

// A cluster can have thousands of queues, and the whole overview is sent on every change.
func TestOverviewLimitsQueues(t *testing.T) {
	v := master.View{}
	for i := range 5000 {
		v.Queues = append(v.Queues, master.QueueView{Name: fmt.Sprint(i), Waiting: i % 2, Queue: task.Queue{Paused: i%3 == 0}})
	}
	o := newOverview(v)
	if len(o.Queues) != maxOverviewQueues || o.Queues[0].Name != "3" {
		t.Errorf("got %d queues starting with %+v, want %d starting with the first paused queue that has tasks", len(o.Queues), o.Queues[0], maxOverviewQueues)
	}
}
