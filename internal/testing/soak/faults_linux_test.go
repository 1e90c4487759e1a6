package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// A fault sends a signal to a process, and resumes or restarts the process after a while.
// SIGUSR2 reloads a worker, which needs neither.
type fault struct {
	victim *clustertest.Process
	signal syscall.Signal
	length time.Duration
}

// injectFaults injects one fault after another until the period ends.
func injectFaults(ctx, period context.Context, t *testing.T, c *cluster, r *rand.Rand) {
	count := 0
	for ; sleep(period, between(r, 2*time.Second, 15*time.Second)); count++ {
		checkRunning(t, c)
		group := [][]*clustertest.Process{c.Members(), c.masters, c.workers}[r.IntN(3)]
		f := fault{group[r.IntN(len(group))], randomSignal(r), between(r, time.Second, 2*sessionTimeout)}
		if f.victim == group[0] {
			f.signal = syscall.SIGSTOP
		} else if group[0] == c.workers[0] && r.IntN(3) == 0 {
			f.signal = syscall.SIGUSR2
		}
		// The standby may take over. It then fails too, so that the long-lived master has many terms.
		handback := fault{c.masters[1], syscall.SIGKILL, time.Second}
		if r.IntN(2) == 0 {
			handback.signal = syscall.SIGTERM
		}

		err := f.inject(ctx, t)
		if err == nil && sleep(ctx, 3*time.Second) && c.leads(ctx, c.masters[1]) == nil {
			err = handback.inject(ctx, t)
		}
		if err != nil {
			t.Error(err)
			return
		}
	}
	checkRunning(t, c)
	t.Logf("%d faults", count)
}

func (f fault) inject(ctx context.Context, t *testing.T) error {
	t.Logf("%s %s: %v for %v", clock(), f.victim.Name, f.signal, f.length.Round(time.Millisecond))
	if err := f.victim.Signal(f.signal); err != nil {
		return err
	}
	sleep(ctx, f.length)
	switch f.signal {
	case syscall.SIGSTOP:
		return f.victim.Resume()
	case syscall.SIGUSR2:
		return nil
	}
	select {
	case <-f.victim.Done():
		return f.victim.Start()
	case <-ctx.Done():
		return errors.New("interrupted during a fault")
	case <-time.After(patience):
		return fmt.Errorf("%s did not exit within %v", f.victim.Name, patience)
	}
}

// checkRunning reports and restarts every process that has exited by itself.
func checkRunning(t *testing.T, c *cluster) {
	for _, p := range c.processes() {
		if !p.Running() {
			t.Errorf("%s %s exited by itself; see %s", clock(), p.Name, p.Log)
			if err := p.Start(); err != nil {
				t.Error(err)
			}
		}
	}
}

func randomSignal(r *rand.Rand) syscall.Signal {
	return []syscall.Signal{syscall.SIGKILL, syscall.SIGKILL, syscall.SIGTERM, syscall.SIGSTOP}[r.IntN(4)]
}

func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)))
}

// clock returns the time in the format of the processes' logs.
func clock() string { return time.Now().Format("15:04:05.000") }
