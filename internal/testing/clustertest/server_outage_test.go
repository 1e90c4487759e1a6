package clustertest_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/task"
)

// Running tasks are not interrupted by a server outage, even if the outage lasts longer than a
// normal restart.
func TestLongServerOutageIsNotWorkerDeath(t *testing.T) {
	for _, tt := range []struct {
		name         string
		members      int
		stop, resume func(*clustertest.Process) error
	}{
		{"stopped", 1, (*clustertest.Process).Pause, (*clustertest.Process).Resume},
		{"restarted", 1, (*clustertest.Process).Kill, (*clustertest.Process).Start},
		{"without its leader", 3, (*clustertest.Process).Kill, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			surviveOutage(t, clustertest.Config{SessionTimeout: longSession, Members: tt.members}, func(ctx context.Context, c *clustertest.Cluster) {
				server := c.Server()
				if tt.members > 1 {
					server = awaitLeader(ctx, t, c)
				}
				if err := tt.stop(server); err != nil {
					t.Fatal(err)
				}
				if tt.resume == nil {
					return
				}
				time.Sleep(*deathPause)
				if err := tt.resume(server); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// surviveOutage runs 20 commands during an outage of the servers and checks that none is restarted.
func surviveOutage(t *testing.T, cfg clustertest.Config, outage func(context.Context, *clustertest.Cluster)) {
	t.Helper()
	tm := startHACluster(t, cfg, 0)
	for i := range 2 {
		must(tm.StartWorker(fmt.Sprintf("w%d", i+1), 11))(t)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	dir := t.TempDir()
	gate := filepath.Join(dir, "gate") // the commands exit when this file exists
	client := openClient(t, tm.Cluster)
	handles := must(client.SubmitMany(ctx, repeat(task.Spec{Shell: fmt.Sprintf(
		`: > %s/start-$MW_TASK_ID-$MW_ATTEMPT; until [ -e %s ]; do sleep 1; done`, dir, gate)}, 20)))(t)
	await(t, ctx, "all commands to run", func() bool { return len(startTimes(dir, "1")) == len(handles) })
	outage(ctx, tm.Cluster)
	// A new task that succeeds shows that the cluster has recovered.
	must(must(client.Submit(ctx, task.Spec{Shell: ": > " + gate}))(t).Wait(ctx))(t)
	for _, h := range handles {
		if r := must(h.Wait(ctx))(t); r.Status != task.StatusDone || r.Attempts != 1 {
			t.Errorf("%s is %s after %d attempts, want done after one", r.ID, r.Status, r.Attempts)
		}
	}
	if again := startTimes(dir, "[2-9]"); len(again) > 0 {
		t.Errorf("%d commands ran again", len(again))
	}
}
