package integration

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

// setClock sets how far the server's clock is ahead, and waits three minutes for the master to notice.
func (c *steppedCluster) setClock(ahead time.Duration) {
	c.clockError.Store(int64(ahead))
	time.Sleep(3 * time.Minute)
}

// The server's clock is fast and then corrected. A schedule that is paused and resumed afterwards continues
// immediately, and omits the times that have run.
func TestResumeAfterACorrectedClock(t *testing.T) {
	for name, tt := range map[string]struct {
		ahead    []time.Duration // the clock's errors, three minutes each, from minute 1 on
		pauseFor time.Duration
	}{
		"timed pause among the missed times": {[]time.Duration{30 * time.Minute}, 24 * time.Hour},
		"before times that have run":         {[]time.Duration{10 * time.Minute, 40 * time.Minute}, 0},
		"no time was missed":                 {[]time.Duration{10 * time.Minute}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startSteppedCluster(t, func(cfg *master.Config) { cfg.Retention = time.Hour })
				ctx, began := t.Context(), time.Now().Truncate(time.Hour) // midnight
				must(c.queue.PutSchedule(ctx, "s", task.Schedule{Cron: "*/10 * * * *", Spec: `{"handler":"unserved"}`}))
				time.Sleep(time.Minute)
				for _, ahead := range tt.ahead {
					c.setClock(ahead)
				}
				c.clockError.Store(0)
				must(0, c.queue.PauseSchedule(ctx, "s", tt.pauseFor))
				time.Sleep(time.Minute)
				must(0, c.queue.ResumeSchedule(ctx, "s"))
				time.Sleep(time.Until(began.Add(55 * time.Minute)))
				var got []int
				for run, err := range ops.ScheduleRuns(ctx, c.queue, "s", false) {
					got = append(got, must(run, err).Spec.ScheduledAt.Minute())
				}
				slices.Sort(got)
				if want := []int{10, 20, 30, 40, 50}; !slices.Equal(got, want) {
					t.Errorf("the schedule ran at minutes %v, want %v", got, want)
				}
			})
		})
	}
}
