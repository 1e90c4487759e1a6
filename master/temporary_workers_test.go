package master_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// startTemporary runs a one-slot worker whose handler "sleep" takes the given time. The channel
// receives the worker's running time when it exits.
func (c *sickCluster) startTemporary(cfg worker.Config, took time.Duration) <-chan time.Duration {
	cfg.Coordinator, cfg.Slots, cfg.Dir, cfg.Listener, cfg.GPUs, cfg.Leave = c.cfg, 1, c.t.TempDir(), zktest.NewListener(), []string{}, true
	cfg.Handlers = map[string]worker.Handler{"sleep": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		select {
		case <-time.After(took):
		case <-ctx.Done():
		}
		return nil, ctx.Err()
	}}
	w, err := worker.New(cfg)
	c.must(err)
	lived, began := make(chan time.Duration, 1), time.Now()
	c.background(func(ctx context.Context) {
		if err := w.Run(ctx, nil); err != nil && ctx.Err() == nil {
			c.t.Errorf("worker %s: %v", cfg.Name, err)
		}
		lived <- time.Since(began)
	})
	return lived
}

func (c *sickCluster) submitSleep(timeout time.Duration) task.ID {
	return c.submit(1, string(task.Spec{Handler: "sleep", Timeout: task.Duration(timeout)}.Encode()))[0]
}

func TestIdleTimeoutCountsFromTheLastTask(t *testing.T) {
	withSickCluster(t, func(c *sickCluster) {
		id := c.submitSleep(0)
		lived := <-c.startTemporary(worker.Config{Name: "w", IdleTimeout: 10 * time.Second}, 30*time.Second)
		if lived.Truncate(5*time.Second) != 40*time.Second {
			t.Errorf("the worker ran for %s, want 40s", lived)
		}
		c.ends(id, task.StatusDone)
	})
}

func TestTimeLimit(t *testing.T) {
	withSickCluster(t, func(c *sickCluster) {
		tooLong, fits, unbounded := c.submitSleep(time.Hour), c.submitSleep(50*time.Second), c.submitSleep(0)
		lived := c.startTemporary(worker.Config{Name: "short", TimeLimit: 80 * time.Second}, 40*time.Second)
		time.Sleep(45 * time.Second)
		c.ends(fits, task.StatusDone)
		o, err := c.client.Outlook(c.t.Context(), tooLong)
		c.must(err)
		if r := o.Reasons(time.Now()); len(r) != 1 || r[0].Obstacle != submit.NotMet || !strings.Contains(r[0].Text, "enough time left") {
			t.Errorf("pending reasons: %+v", r)
		}
		if d := <-lived; d.Truncate(5*time.Second) != time.Minute {
			t.Errorf("the worker ran for %s, want 1m", d)
		}

		c.startTemporary(worker.Config{Name: "permanent"}, 0)
		c.ends(tooLong, task.StatusDone)
		c.ends(unbounded, task.StatusDone)
		if got := c.outcomes(tooLong); len(got) != 1 {
			t.Errorf("attempts of the long task: %v, want one", got)
		}
		if got := c.outcomes(unbounded); len(got) != 2 || got[0] != task.OutcomeInterrupted {
			t.Errorf("attempts of the task without a timeout: %v, want interrupted and done", got)
		}
	})
}
