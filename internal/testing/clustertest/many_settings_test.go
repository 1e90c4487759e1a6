package clustertest_test

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/task"
)

var scaleSettings = flag.Int("scale.settings", 30, "number of schedules, queues and limits in TestLongManySettings; a baseline run adds a tenth as many")

// TestLongManySettings adds schedules, queues and limits one by one, and checks that the master applies the
// last limit. With -v it prints the median CPU time of the master.
func TestLongManySettings(t *testing.T) {
	t.Parallel()
	sizes := []int{*scaleSettings / 10, *scaleSettings}
	results := scaleResults{unit: "settings of each kind"}
	for round := range *scaleRounds {
		for _, n := range sizes {
			t.Run(fmt.Sprintf("round %d, %d settings", round+1, n), func(t *testing.T) {
				results.add(settingsCPURow, n, milliseconds(addSettings(t, n)))
			})
		}
	}
	t.Logf("medians of %d rounds:\n%s", *scaleRounds, results.table(sizes))
}

// addSettings adds n settings of each kind to a new cluster, and returns the master's CPU time.
func addSettings(t *testing.T, n int) time.Duration {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	c := startCluster(t, clustertest.Config{SessionTimeout: longSession})
	master, client := must(c.StartMaster("m1"))(t), openClient(t, c)
	await(t, ctx, "the election", func() bool { return logged(master, "elected") })
	before := cpuTime(t, master.PID())
	for i := range n {
		name := fmt.Sprintf("s%d", i)
		_, _, err := client.SetSchedule(ctx, name, func(s *task.Schedule, _ bool) error {
			s.Cron, s.Spec = "@every 24h", "true"
			return nil
		})
		if err == nil {
			err = client.SetLimit(ctx, name, task.Limit{Most: 5})
		}
		if err == nil {
			_, err = client.SetQueue(ctx, name, func(q *task.Queue) { q.Weight = 2 })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	used := cpuTime(t, master.PID()) - before
	// The worker offers no such resource, so the task runs only if the master knows the limit.
	must(c.StartWorker("w1", 1))(t)
	runTasks(ctx, t, client, task.Spec{Shell: "true", Needs: task.Amounts{fmt.Sprintf("s%d", n-1): 1}}, 1)
	return used
}
