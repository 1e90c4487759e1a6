package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// When the active master is killed under load, the standby starts assigning tasks immediately.
func TestMasterDeathIsDetectedImmediately(t *testing.T) { inNamespaces(t, killMasters) }

func killMasters(t *testing.T, cfg clustertest.Config) {
	tm := startHACluster(t, cfg, 0)
	for i := range 2 { // the test's tasks use half of these slots, so no task waits for a slot
		must(tm.StartWorker(fmt.Sprintf("w%d", i+1), 4))(t)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(5+*deathRounds)*time.Minute)
	defer cancel()
	load, stop := context.WithCancel(ctx)
	loaded := make(chan error, 1)
	client := openClient(t, tm.Cluster)
	runs := filepath.Join(t.TempDir(), "runs")
	go func() { loaded <- keepBusy(load, client, runs) }()
	defer func() {
		stop()
		if err := <-loaded; err != nil {
			t.Error(err)
		}
		if again := duplicateLines(t, runs); len(again) > 0 {
			t.Errorf("commands ran again, though no worker died: %q", again)
		}
	}()

	var took []time.Duration
	for range *deathRounds {
		// The standby logs this line once it can detect the active master's death.
		await(t, ctx, "the standby to watch the master", func() bool {
			return strings.Contains(readLog(tm.standby)[tm.before[tm.standby]:], watches)
		})
		tm.markLogs()
		killed := time.Now()
		if err := tm.active.Kill(); err != nil {
			t.Fatal(err)
		}
		must(tm.session.Create(ctx, task.TasksPath+"/task-", []byte("sleep 0.2"), coordinator.Sequential))(t)
		at, err := clustertest.AwaitAssignmentAfter(ctx, tm.session, tm.term)
		if err != nil {
			t.Fatal(err)
		}
		took = append(took, at.Sub(killed))
		if err := tm.active.Start(); err != nil {
			t.Fatal(err)
		}
		tm.awaitLeader(ctx, t)
	}
	checkRecoveryTimes(t, "kill -9 of the master to the next assignment", took)
}

// Log messages that the tests wait for. A standby logs the first when it starts to monitor the
// active master, and the second when it wins the election.
const (
	watches = "watching the active master"
	elected = "elected"
)

// awaitLeader waits until one of the two masters of the version under test is active, and updates
// the active and standby fields. If the old release's master wins the election, awaitLeader
// restarts it.
func (tm *haCluster) awaitLeader(ctx context.Context, t *testing.T) {
	t.Helper()
	await(t, ctx, "the next term", func() bool {
		switch tm.leader(ctx, t) {
		case tm.active.Addr:
			return true
		case tm.standby.Addr:
			tm.active, tm.standby = tm.standby, tm.active
			return true
		case "":
			return false
		}
		tm.markLogs()
		tm.old.restartMaster(t)
		return false
	})
}

// markLogs records the current length of each master's log.
func (tm *haCluster) markLogs() {
	tm.before = map[*clustertest.Process]int{tm.active: len(readLog(tm.active)), tm.standby: len(readLog(tm.standby))}
}

// keepBusy submits tasks and waits for them until ctx is done. When a task starts, it appends its
// ID to the file named by the "runs" parameter.
func keepBusy(ctx context.Context, client *submit.Client, runs string) error {
	for {
		handles, err := client.SubmitMany(ctx, repeat(task.Spec{Shell: "echo $MW_TASK_ID >> " + runs + "; sleep 0.02"}, 4))
		for _, h := range handles {
			if err == nil {
				_, err = h.Wait(ctx)
			}
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			return fmt.Errorf("keep the queue busy: %w", err)
		}
	}
}

// duplicateLines returns the lines that occur more than once in a file.
func duplicateLines(t *testing.T, path string) (again []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	seen := make(map[string]bool)
	for line := range strings.Lines(string(text)) {
		if seen[line] {
			again = append(again, line)
		}
		seen[line] = true
	}
	return again
}

// The only master is killed and restarted on the same machine. It must become active without
// waiting for its old session to expire, even if the server was also restarted.
func TestRestartedMasterDetectsItsOwnDeath(t *testing.T) {
	for _, what := range []string{"master", "all"} {
		t.Run(what, func(t *testing.T) {
			c := startCluster(t, clustertest.Config{SessionTimeout: longSession})
			master := must(c.StartMaster("m1"))(t)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			elections := func() int { return strings.Count(readLog(master), elected) }
			await(t, ctx, "the master to lead", func() bool { return elections() == 1 })
			killed := []*clustertest.Process{master}
			if what == "all" {
				killed = append(killed, c.Server())
			}
			for _, p := range killed {
				if err := p.Kill(); err != nil {
					t.Fatal(err)
				}
			}
			began := time.Now()
			for _, p := range slices.Backward(killed) {
				if err := p.Start(); err != nil {
					t.Fatal(err)
				}
			}
			await(t, ctx, "the master to lead again", func() bool { return elections() == 2 })
			checkLatency(t, "start to the next term", time.Since(began), time.Second)
		})
	}
}
