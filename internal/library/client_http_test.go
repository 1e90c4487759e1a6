package library_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/server"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func orPanic[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// An apiCluster is a queue with a blob store and two API servers, but without workers.
type apiCluster struct {
	*testing.T
	servers   coordinator.Config
	url       string
	tokens    auth.Store
	stopFirst func()
}

func newAPICluster(t *testing.T) *apiCluster {
	start := func(run func(context.Context) error) func() {
		stop := inBackground(func(ctx context.Context) error { _ = run(ctx); return nil })
		t.Cleanup(stop)
		return stop
	}
	queue := orPanic(local.Open(local.Config{Dir: t.TempDir(), Store: t.TempDir(), SessionTimeout: time.Minute}))
	start(queue.Run)
	c := &apiCluster{T: t, servers: queue.Coordinator(), tokens: auth.Store{Sessions: coordinator.NewClient(queue.Coordinator())}}
	t.Cleanup(func() { c.tokens.Sessions.Close() })
	for range 2 {
		l := orPanic(net.Listen("tcp", "127.0.0.1:0"))
		c.stopFirst = start(orPanic(server.New(server.Config{Coordinator: c.servers, Listener: l})).Run)
		c.url = strings.TrimSuffix("http://"+l.Addr().String()+","+c.url, ",")
	}
	for published := range orPanic(c.tokens.Sessions.Session(ctx)).FollowChildren(t.Context(), "/endpoints") {
		if len(published.Names) == 2 {
			break
		}
	}
	return c
}

func (c *apiCluster) token(name string, role auth.Role) string {
	return orPanic(c.tokens.CreateToken(ctx, auth.Token{Name: name, Role: role}))
}

func (c *apiCluster) open(cfg mw.ClientConfig) *mw.Client {
	client := orPanic(mw.Open(cfg))
	c.Cleanup(func() { client.Close() })
	return client
}

func (c *apiCluster) login(name string, role auth.Role) *mw.Client {
	return c.open(mw.ClientConfig{URL: c.url, Token: c.token(name, role)})
}

func (c *apiCluster) work(client *mw.Client, mux *mw.Mux) (stop func()) {
	stop = inBackground(mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 1, Grace: time.Millisecond}).Run)
	c.Cleanup(stop)
	return stop
}

// expect returns a function that checks whether the text of its arguments contains want.
func (c *apiCluster) expect(want string) func(...any) {
	return func(values ...any) {
		c.Helper()
		if got := fmt.Sprintln(values...); !strings.Contains(got, want) {
			c.Errorf("got %.300q, want %q", got, want)
		}
	}
}

func TestKindListsItsOwnTasksOverHTTP(t *testing.T) {
	c, listed := newAPICluster(t), mw.Define[int, int]("listed")
	token := c.token("alice", auth.User)
	alice := c.open(mw.ClientConfig{URL: c.url, Token: token})
	first := orPanic(listed.Submit(ctx, alice, 1))
	orPanic(listed.Submit(ctx, c.login("bob", auth.User), 2))
	queue := orPanic(submit.Open(submit.Config{Coordinator: c.servers}))
	defer queue.Close()
	orPanic(queue.Submit(ctx, task.Spec{Handler: "other", Name: "listed", Owner: "alice"}))
	unnamed := orPanic(queue.Submit(ctx, task.Spec{Handler: "listed", Owner: "alice"}))

	var ids []string
	for found, err := range listed.Tasks(ctx, alice, mw.Waiting) {
		ids = append(ids, orPanic(found, err).ID())
	}
	c.expect(fmt.Sprintf("[%s %s]", unnamed.ID(), first.ID()))(ids)
}

func TestLongLibraryWorksOverHTTP(t *testing.T) {
	c, mux, started := newAPICluster(t), mw.NewMux(), make(chan string, 10)
	t.Setenv("MW_URL", c.url)
	c.expect("no token")(mw.Open(mw.ClientConfig{}))
	t.Setenv("MW_TOKEN", c.token("alice", auth.User))
	alice, bob, workers := c.open(mw.ClientConfig{}), c.login("bob", auth.User), c.login("workers", auth.Worker)
	act := mw.Define[string, string]("act")
	act.Handle(mux, func(ctx context.Context, what string) (string, error) {
		switch first := mw.FromContext(ctx).Attempt == 1; {
		case what == "fail":
			return "", mw.Permanent(errors.New("broken"))
		case what == "panic":
			panic("boom")
		case what == "large":
			return strings.Repeat("x", 100_000), nil
		case what == "join":
			parts, err := act.StepResults(ctx, "parts")
			return strings.Join(parts, "+"), err
		case what == "snooze" && first:
			return "", mw.Snooze(0)
		case what == "block" && first:
			started <- mw.FromContext(ctx).Worker
			fallthrough
		case what == "hang": // It may time out before it starts.
			<-ctx.Done()
			return "", context.Cause(ctx)
		}
		return what, nil
	})
	c.expect("requires the role worker")(mw.NewWorker(mw.WorkerConfig{Client: bob, Mux: mux}).Run(ctx))
	stop := c.work(workers, mux)
	run := func(what string, options ...mw.Option) *mw.Task[string, string] {
		return orPanic(act.Submit(ctx, alice, what, options...))
	}

	done := run("snooze", mw.Key("k"))
	c.expect("snooze <nil>")(done.Wait(ctx))
	c.expect("snooze <nil>")(done.Args(ctx))
	c.expect("snooze <nil>")(orPanic(done.Retry(ctx)).Wait(ctx))
	c.expect("true true")(run("snooze", mw.Key("k")).Found(), errors.Is(done.Cancel(ctx), mw.ErrEnded))
	c.expect("belongs to alice")(orPanic(act.Task(bob, done.ID())).Wait(ctx))
	c.expect("belongs to alice")(orPanic(act.Task(bob, done.ID())).Args(ctx))
	listed := make(map[*mw.Client]int)
	for _, client := range []*mw.Client{alice, bob} {
		for found, err := range act.Tasks(ctx, client, mw.Done) {
			c.expect("snooze <nil>")(orPanic(found, err).Args(ctx))
			listed[client]++
		}
	}
	c.expect("true 0")(listed[alice] > 0, listed[bob])
	c.expect("100000")(len(orPanic(run("large").Wait(ctx))))
	c.expect("failed: panic: boom")(run("panic").Wait(ctx))
	c.expect("timed out")(run("hang", mw.Timeout(10*time.Millisecond)).Wait(ctx))
	blocked := run("block")
	<-started
	c.expect("<nil> cancelled")(blocked.Cancel(ctx), orPanic(blocked.Status(ctx)).State)
	later := run("later", mw.In(time.Hour), mw.AtMostOnce())
	c.expect("<nil> later")(later.Edit(ctx, mw.In(0)), orPanic(later.Wait(ctx)))

	array := orPanic(act.Array(ctx, alice, orPanic(act.SubmitArray(ctx, alice, []string{"a", "fail", "b"})).ID()))
	var results []any
	for result, err := range array.Results(ctx) {
		results = append(results, result, err)
	}
	c.expect(".1: failed: broken b <nil>")(results...)
	c.expect("3 3 <nil>")(array.Progress(ctx))

	w := mw.NewWorkflow("w")
	act.StepEach(w, "parts", []string{"a", "b"})
	act.Step(w, "join", "join", mw.After("parts"))
	act.Step(w, "last", "fail", mw.After("join"))
	flow := orPanic(alice.WorkflowRun(ctx, orPanic(w.Submit(ctx, alice)).ID()))
	c.expect("last")(flow.Wait(ctx))
	c.expect("last")(orPanic(flow.Resume(ctx)).Wait(ctx))
	c.expect("a+b")(orPanic(act.Task(alice, orPanic(flow.StepID(ctx, "join")))).Wait(ctx))
	partial := mw.NewWorkflow("partial")
	act.StepEach(partial, "parts", []string{"a", "fail", "b"})
	flow = orPanic(partial.Submit(ctx, alice))
	c.expect("parts")(flow.Wait(ctx))
	results = nil
	for result, err := range orPanic(act.Array(ctx, alice, orPanic(orPanic(flow.Resume(ctx)).StepID(ctx, "parts")))).Results(ctx) {
		results = append(results, result, err)
	}
	c.expect(".2: failed: broken b <nil>")(results...)
	c.expect("<nil> <nil>")(w.Schedule(ctx, alice, "s", mw.Cron("@yearly", time.UTC)), alice.DeleteSchedule(ctx, "s"))

	interrupted := run("block")
	<-started
	stop()
	c.work(workers, mux)
	c.expect("block <nil>")(interrupted.Wait(ctx))

	lost := run("block")
	session, instance := orPanic(c.tokens.Sessions.Session(ctx)), <-started
	orPanic(session.Multi(ctx, coordinator.DeleteOp(records.LeasePath(instance), -1), coordinator.DeleteOp(task.WorkerPath(instance), -1)))
	c.expect("block <nil>")(lost.Wait(ctx)) // The worker registers again.

	never := run("never", mw.In(time.Hour))
	go alice.Close()
	c.expect("closed")(never.Wait(ctx))
}

func TestHandlersSubmitAsTheirOwner(t *testing.T) {
	for _, kind := range []string{"direct", "remote"} {
		t.Run(kind, func(t *testing.T) {
			c, mux := newAPICluster(t), mw.NewMux()
			alice, workers := c.login("alice", auth.User), c.open(mw.ClientConfig{Coordinator: c.servers})
			c.expect("<nil> <nil>")(workers.SetSecret(ctx, "DB", "shared-db"), alice.SetSecret(ctx, "DB", "private-db"))
			if kind == "remote" {
				workers = c.login("workers", auth.Worker)
			}
			nest := mw.Define[int, bool]("nest", mw.Secret("DB"))
			nest.Handle(mux, func(ctx context.Context, depth int) (bool, error) {
				if depth == 0 {
					c.stopFirst()
					return mw.SecretValue(ctx, "DB") == "private-db", nil
				}
				child, err := nest.Submit(ctx, workers, depth-1)
				if err != nil {
					return false, err
				}
				return child.Wait(ctx)
			})
			c.work(workers, mux)
			for isPrivate, err := range orPanic(nest.SubmitArray(ctx, alice, []int{2})).Results(ctx) {
				c.expect("true <nil>")(isPrivate, err)
			}
		})
	}
}

func TestLongFailedStepsHaveNoResultOverHTTP(t *testing.T) {
	c := newAPICluster(t)
	workers := c.login("workers", auth.Worker)
	testFailedStepsHaveNoResult(t, c.login("alice", auth.User), func(mux *mw.Mux) func() { return c.work(workers, mux) })
}

func TestServiceSubmitsAndWorksWithTwoTokens(t *testing.T) {
	c, mux := newAPICluster(t), mw.NewMux()
	t.Setenv("MW_TOKEN", c.token("shop", auth.User))
	t.Setenv("MW_WORKER_TOKEN", c.token("workers", auth.Worker))
	service, order := c.open(mw.ClientConfig{URL: c.url}), mw.Define[int, int]("order", mw.Durable(), mw.Retry(1, mw.Backoff{First: 1}))
	order.Handle(mux, func(ctx context.Context, _ int) (int, error) {
		if !mw.FromContext(ctx).LastAttempt {
			return 0, errOutage
		}
		return mw.FromContext(ctx).Attempt, errors.Join(mw.PublishState(ctx, "paid"), mw.Sleep(ctx, "nap", 0))
	})
	c.work(service, mux)
	submitted, state := orPanic(order.Submit(ctx, service, 0)), ""
	c.expect("2 <nil>")(submitted.Wait(ctx))
	c.expect("true paid")(orPanic(submitted.PublishedState(ctx, &state)), state)
}

func TestWorkerIgnoresTheWorkerTokenOfAnotherProgram(t *testing.T) {
	c, mux := newAPICluster(t), mw.NewMux()
	t.Setenv("MW_TOKEN", c.token("workers", auth.Worker))
	t.Setenv("MW_WORKER_TOKEN", "the-token-of-another-cluster")
	double := mw.Define[int, int]("double")
	double.Handle(mux, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	client := c.open(mw.ClientConfig{URL: c.url})
	client.Close() // A worker has its own connections.
	c.work(client, mux)
	c.expect("6 <nil>")(orPanic(double.Submit(ctx, c.login("shop", auth.User), 3)).Wait(ctx))
}
