package soak

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
)

const (
	secretValue    = "correct-horse"
	schedulePeriod = 5 * time.Second
	inputFiles     = 8   // Inputs stay in the store for an hour, so the scenarios reuse a few files.
	maxConcurrent  = 100 // Further scenarios wait, so that an overloaded machine can catch up.
)

var (
	double = mw.Define[int, int]("double") // runs on the native Go worker
	triple = mw.Define[int, int]("triple") // runs on the remote Go worker
)

// A load runs scenarios against a cluster.
type load struct {
	t       *testing.T
	c       *cluster
	tokens  map[string]string // by owner
	client  *mw.Client
	webhook string // the URL of the receiver

	mu      sync.Mutex     // protects the fields below
	passed  map[string]int // by scenario name
	removed []string       // the removed tasks that had a journal
}

// newLoad configures the cluster, and starts the webhook receiver and the Go workers.
func newLoad(ctx context.Context, t *testing.T, c *cluster) *load {
	l := &load{t: t, c: c, tokens: make(map[string]string), passed: make(map[string]int)}
	receiver := httptest.NewServer(http.HandlerFunc(l.receiveWebhook))
	t.Cleanup(receiver.Close)
	l.webhook = receiver.URL

	run := func(stdin string, args ...string) string {
		out, err := c.cliUntilSuccess(ctx, stdin, args...)
		must(t, err)
		return out
	}
	run("", "store", "set", c.path("store"))
	run("", "webhook", "allow", receiver.Listener.Addr().String())
	run("", "limit", "set", "mutex", "1")
	run("", "limit", "set", "rate", "2/s")
	run("", "queue", "set", "spare", "--preemptible")
	run("", "owner", "set", "bob", "--max-running", "12")
	run(secretValue, "secret", "set", "--shared", "PASSWORD")
	run("", "cluster", "accounts", "shared")
	l.tokens["admin"] = run("", "token", "create", "admin", "--role", "admin")
	for _, owner := range []string{"alice", "bob"} {
		l.tokens[owner] = run("", "token", "create", owner)
	}
	for i := range inputFiles {
		must(t, os.WriteFile(c.path(fmt.Sprint("inputs/", i)), fmt.Append(nil, "input ", i), 0o600))
	}
	l.startGoWorkers(ctx, run("", "token", "create", "remote", "--role", "worker"))
	run("", "cron", "add", "tick", fmt.Sprintf("*/%.0f * * * * *", schedulePeriod.Seconds()),
		"echo $MW_SCHEDULED_TIME $MW_TASK_ID >> "+c.path("ticks"))
	return l
}

// startGoWorkers starts a worker with a direct connection, and a remote worker with a token.
func (l *load) startGoWorkers(ctx context.Context, token string) {
	native := mw.NewMux()
	double.Handle(native, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	order.Handle(native, handleOrder)
	l.client = l.startGoWorker(ctx, "native", native, mw.ClientConfig{
		Servers: l.c.Servers(), Access: l.c.path("worker.access"),
		Coordinator: coordinator.Config{SessionTimeout: sessionTimeout},
	})

	remote := mw.NewMux()
	triple.Handle(remote, func(_ context.Context, n int) (int, error) { return 3 * n, nil })
	l.startGoWorker(ctx, "remote", remote, mw.ClientConfig{URL: strings.Join(l.c.apis, ","), Token: token})
}

func (l *load) startGoWorker(ctx context.Context, name string, mux *mw.Mux, cfg mw.ClientConfig) *mw.Client {
	log, err := os.Create(l.c.path(name + ".log"))
	must(l.t, err)
	cfg.Log = slog.New(slog.NewTextHandler(log, nil))
	client, err := mw.Open(cfg)
	must(l.t, err)
	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 4}).Run(ctx); ctx.Err() == nil {
			l.t.Errorf("the %s Go worker stopped: %v", name, err)
		}
	})
	l.t.Cleanup(func() {
		stop()
		wg.Wait()
		client.Close()
		log.Close()
	})
	return client
}

// receiveWebhook creates the mark that the request's path names.
func (l *load) receiveWebhook(w http.ResponseWriter, r *http.Request) {
	if err := os.WriteFile(l.c.path("marks"+r.URL.Path), []byte("posted\n"), 0o600); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// run starts scenarios until the period ends, and waits for them. Each round runs every scenario
// once, in random order, which keeps the load steady.
func (l *load) run(ctx, period context.Context, r *rand.Rand) {
	var wg sync.WaitGroup
	defer wg.Wait()
	running := make(chan struct{}, maxConcurrent)
	names := slices.Sorted(maps.Keys(scenarios))
	for n := 0; sleep(period, *interval); n++ {
		if n%len(names) == 0 {
			r.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		}
		name, owner := names[n%len(names)], []string{"alice", "bob"}[r.IntN(2)]
		running <- struct{}{}
		wg.Go(func() {
			defer func() { <-running }()
			l.play(ctx, name, owner, n)
		})
	}
}

func (l *load) play(ctx context.Context, name, owner string, n int) {
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	u := &user{load: l, ctx: limited, owner: owner, n: n, key: fmt.Sprint(name, "-", n)}
	began := clock()
	scenarios[name](u)
	if u.err != nil && ctx.Err() == nil {
		l.t.Errorf("%s scenario %s, started at %s: %v", clock(), u.key, began, u.err)
	}
	if u.err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.passed[name]++
	}
}

// check verifies that the queue drains, and that the schedule ran once per due time.
func (l *load) check(ctx context.Context) {
	l.t.Logf("passed scenarios: %v", l.passed)
	for name := range scenarios {
		if l.passed[name] == 0 {
			l.t.Errorf("the scenario %s never passed", name)
		}
	}
	_, err := l.c.cliUntilSuccess(ctx, "", "cron", "pause", "tick")
	must(l.t, err)
	end := time.Now()
	must(l.t, retry(ctx, func() error {
		out, err := l.c.cli(ctx, "", "ps", "--state", "waiting,assigned,held", "-o", "id")
		if err == nil && out != "" {
			err = fmt.Errorf("unfinished tasks: %s", out)
		}
		return err
	}))
	l.checkSchedule(end)
	l.checkJournals(ctx)
}

func (l *load) checkSchedule(end time.Time) {
	text, err := os.ReadFile(l.c.path("ticks"))
	must(l.t, err)
	tasks := make(map[int64]string) // by due time
	for line := range strings.Lines(string(text)) {
		stamp, id, _ := strings.Cut(strings.TrimSpace(line), " ")
		due, err := time.Parse(time.RFC3339, stamp)
		must(l.t, err)
		if other, ok := tasks[due.Unix()]; ok && other != id {
			l.t.Errorf("the schedule submitted %s and %s for %s", other, id, stamp)
		}
		tasks[due.Unix()] = id
	}
	first := time.Unix(slices.Min(slices.Collect(maps.Keys(tasks))), 0)
	for due := first; due.Before(end.Add(-time.Minute)); due = due.Add(schedulePeriod) {
		if tasks[due.Unix()] == "" {
			l.t.Errorf("the schedule missed %v", due)
		}
	}
	l.t.Logf("%d scheduled runs", len(tasks))
}
