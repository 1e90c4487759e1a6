package library_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/task"
)

// onBothConnections runs a test with direct clients, and then with tokens.
func onBothConnections(t *testing.T, test func(c *apiCluster, user, worker *mw.Client)) {
	t.Run("direct", func(t *testing.T) {
		c := newAPICluster(t)
		client := c.open(mw.ClientConfig{Coordinator: c.servers})
		test(c, client, client)
	})
	t.Run("token", func(t *testing.T) {
		c := newAPICluster(t)
		test(c, c.login("alice", auth.User), c.login("pool", auth.Worker))
	})
}

func TestJoinReturnsTheHolderOfAUniqueKey(t *testing.T) {
	onBothConnections(t, func(c *apiCluster, user, _ *mw.Client) {
		kind, other, key := mw.Define[int, int]("sync"), mw.Define[int, int]("other"), mw.Unique("k/0")
		holder := orPanic(kind.Submit(ctx, user, 1, key))
		if _, err := kind.Submit(ctx, user, 2, key); !errors.Is(err, mw.ErrKeyUsed) {
			c.Errorf("without Join: got %v, want ErrKeyUsed", err)
		}
		joined := orPanic(kind.Submit(ctx, user, 2, key, mw.Join()))
		c.expect(holder.ID()+" true")(joined.ID(), joined.Found())
		many := orPanic(kind.SubmitMany(ctx, user, []int{3, 4}, mw.Unique("k"), mw.Join()))
		c.expect(holder.ID()+" false")(many[0].ID(), many[1].Found())
		c.expect("not of kind other")(orPanic(other.Submit(ctx, user, 2, key, mw.Join())).Wait(ctx))

		array := orPanic(kind.SubmitArray(ctx, user, []int{1, 2}, mw.Unique("array")))
		c.expect(array.ID())(orPanic(kind.SubmitArray(ctx, user, []int{3}, mw.Unique("array"), mw.Join())).ID())
		if _, err := kind.SubmitArray(ctx, user, []int{3}, key, mw.Join()); !errors.Is(err, mw.ErrKeyUsed) {
			c.Errorf("an array with the key of a task: got %v, want ErrKeyUsed", err)
		}

		flow := func(arg int) *mw.Workflow {
			w := mw.NewWorkflow("flow")
			kind.Step(w, "a", arg)
			return w
		}
		later := mw.In(time.Hour)
		run := orPanic(flow(1).Submit(ctx, user, mw.Unique("flow"), later))
		c.expect(run.ID())(orPanic(flow(1).Submit(ctx, user, mw.Unique("flow"), later)).ID())
		c.expect(run.ID())(orPanic(flow(2).Submit(ctx, user, mw.Unique("flow"), later, mw.Join())).ID())
		if _, err := flow(2).Submit(ctx, user, mw.Unique("flow"), later); !errors.Is(err, mw.ErrKeyUsed) {
			t.Errorf("a workflow with another argument: got %v, want %v", err, mw.ErrKeyUsed)
		}
		c.expect("needs a unique key")(kind.Submit(ctx, user, 1, mw.Join()))
		c.expect("debounce")(kind.Submit(ctx, user, 1, mw.Successor("s"), mw.Join()))
		c.expect("not valid")(kind.Schedule(ctx, user, "s", mw.Cron("@yearly", time.UTC), 1, mw.Join()))
	})
}

func TestArgsReadsTheBlobStore(t *testing.T) {
	onBothConnections(t, func(c *apiCluster, user, _ *mw.Client) {
		large := strings.Repeat("x", 2<<20)
		got, err := orPanic(mw.Define[string, int]("large").Submit(ctx, user, large)).Args(ctx)
		if got != large {
			c.Errorf("got %d bytes and %v, want %d bytes", len(got), err, len(large))
		}
	})
}

func TestRetryOfSkippedTaskKeepsItsHold(t *testing.T) {
	onBothConnections(t, func(c *apiCluster, user, worker *mw.Client) {
		kind, mux, failure := mw.Define[int, mw.None]("deploy"), mw.NewMux(), errors.New("broken")
		kind.Do(mux, func(context.Context, int) (err error) {
			err, failure = failure, nil // The worker has one slot.
			return err
		})
		c.work(worker, mux)
		build := orPanic(kind.Submit(ctx, user, 0))
		deploy := orPanic(kind.Submit(ctx, user, 1, mw.Spec(func(s *task.Spec) {
			s.Held, s.After = true, []task.After{{Task: task.ID(build.ID())}}
		})))
		c.expect("skipped")(deploy.Wait(ctx))
		c.expect("<nil>")(orPanic(build.Retry(ctx)).Wait(ctx))
		held := 0
		for _, err := range kind.Tasks(ctx, user, mw.Held) {
			held += orPanic(1, err)
		}
		c.expect("1")(held)
	})
}

// A lineChannel receives one log line per write.
type lineChannel chan string

func (c lineChannel) Write(p []byte) (int, error) {
	c <- string(p)
	return len(p), nil
}

func TestWorkerLogsTheSameEvents(t *testing.T) {
	onBothConnections(t, func(c *apiCluster, user, worker *mw.Client) {
		kind, mux, started := mw.Define[bool, mw.None]("mail"), mw.NewMux(), make(chan struct{})
		kind.Do(mux, func(ctx context.Context, blocks bool) error {
			if !blocks {
				panic("no template")
			}
			close(started)
			<-ctx.Done()
			return context.Cause(ctx)
		})
		lines := make(lineChannel, 1000)
		log := slog.New(slog.NewTextHandler(lines, nil))
		stop := inBackground(mw.NewWorker(mw.WorkerConfig{Client: worker, Mux: mux, Log: log}).Run)
		c.expect("no template")(orPanic(kind.Submit(ctx, user, false)).Wait(ctx))
		blocked := orPanic(kind.Submit(ctx, user, true))
		<-started
		c.expect("<nil>")(blocked.Cancel(ctx))
		stop()
		var all string
		for len(lines) > 0 {
			all += <-lines
		}
		for _, event := range []string{"worker joined", "attempt failed", "handler=mail", "no template", "task cancelled", "worker left"} {
			if !strings.Contains(all, event) {
				c.Errorf("the log has no %q:\n%s", event, all)
			}
		}
	})
}
