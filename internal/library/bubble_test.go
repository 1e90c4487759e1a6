package library_test

import (
	"context"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/server"
	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/mwtest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A bubble is an in-memory queue that runs in virtual time (a synctest bubble), with a server, a
// master and a client.
type bubble struct {
	*testing.T
	server         *zktest.Server
	api            *zktest.Listener // nil with direct connections
	sessionTimeout time.Duration
	session        *coordinator.Session // lets the test read and change znodes
	admin          *submit.Client       // always connects directly
	client         *mw.Client
	ctx            context.Context // cancelled at the end of the test, which stops the workers
	wg             *sync.WaitGroup // counts running workers
}

// inBubble runs a test on both connections, as the subtests "direct" and "token".
func inBubble(t *testing.T, test func(b bubble)) {
	withoutTokens(t, test)
	withTokens(t, test)
}

// withoutTokens runs only the subtest "direct".
func withoutTokens(t *testing.T, test func(b bubble)) {
	runSubtest(t, "direct", func(t *testing.T) { test(startBubble(t, false, 10*time.Second)) })
}

// withTokens runs only the subtest "token".
func withTokens(t *testing.T, test func(b bubble)) {
	runSubtest(t, "token", func(t *testing.T) { test(startBubble(t, true, 10*time.Second)) })
}

func runSubtest(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func startBubble(t *testing.T, hasTokens bool, sessionTimeout time.Duration) bubble {
	t.TempDir() // The first call registers the removal of all directories, which must follow the workers' shutdown.
	b := bubble{T: t, server: zktest.NewServer(t, zktest.InMemory), sessionTimeout: sessionTimeout, ctx: t.Context(), wg: new(sync.WaitGroup)}
	service := b.coordinatorConfig(b.server.Dial)
	b.runUntilCleanup(orPanic(master.New(master.Config{Coordinator: service, Listener: zktest.NewListener()})).Run)
	sessions := coordinator.NewClient(service)
	t.Cleanup(func() { sessions.Close() })
	b.session = orPanic(sessions.Session(b.ctx))
	b.admin = orPanic(submit.Open(submit.Config{Coordinator: service, HTTP: offlineClient()}))
	t.Cleanup(func() { b.admin.Close() })
	if hasTokens {
		b.api = zktest.NewListener()
		b.runUntilCleanup(orPanic(server.New(server.Config{Coordinator: service, Listener: b.api, WorkerHTTP: offlineClient()})).Run)
		synctest.Wait() // The master creates the queue's znodes.
		tokens := auth.Store{Sessions: sessions}
		t.Setenv("MW_TOKEN", orPanic(tokens.CreateToken(b.ctx, auth.Token{Name: "alice", Role: auth.User})))
		t.Setenv("MW_WORKER_TOKEN", orPanic(tokens.CreateToken(b.ctx, auth.Token{Name: "workers", Role: auth.Worker})))
	}
	b.client = b.open(b.listener().Dial)
	t.Cleanup(b.wg.Wait)
	return b
}

func (b bubble) hasTokens() bool { return b.api != nil }

// listener returns the listener to which clients and workers connect.
func (b bubble) listener() *zktest.Listener {
	if b.hasTokens() {
		return b.api
	}
	return b.server.Listener()
}

func (b bubble) runUntilCleanup(run func(context.Context) error) {
	b.Cleanup(inBackground(func(ctx context.Context) error {
		if err := run(ctx); ctx.Err() == nil {
			b.Errorf("a component stopped early: %v", err)
		}
		return nil
	}))
}

// offlineClient returns a client that reaches nothing. A worker's address is only a label, which must not be dialed
// on the real network.
func offlineClient() *http.Client {
	closed := zktest.NewListener()
	closed.Close()
	return &http.Client{Transport: &http.Transport{DialContext: closed.Dial}}
}

type dial = func(ctx context.Context, network, addr string) (net.Conn, error)

func (b bubble) coordinatorConfig(dial dial) coordinator.Config {
	return coordinator.Config{Servers: []string{b.server.Addr()}, Dial: dial, SessionTimeout: b.sessionTimeout}
}

// open returns a client. The dial function must lead to [bubble.listener].
func (b bubble) open(dial dial) *mw.Client {
	cfg := mw.ClientConfig{Coordinator: b.coordinatorConfig(dial), HTTP: offlineClient()}
	if b.hasTokens() {
		cfg = mw.ClientConfig{
			URL:         "http://api.invalid",
			HTTP:        &http.Client{Transport: library.MemoryTransport{Transport: &http.Transport{DialContext: dial}}},
			Coordinator: coordinator.Config{SessionTimeout: b.sessionTimeout},
		}
	}
	c := orPanic(mw.Open(cfg))
	b.Cleanup(func() { c.Close() })
	return c
}

// openThroughProxy returns a client, and a proxy that injects faults into its connections and those of its workers.
func (b bubble) openThroughProxy() (*mw.Client, *zktest.Proxy) {
	front := zktest.NewListener()
	link := zktest.NewMemoryProxy(b, front, b.listener())
	b.Cleanup(b.wg.Wait) // The workers leave before the proxy closes.
	return b.open(front.Dial), link
}

// runWorker runs a worker in the background until ctx is done.
func (b bubble) runWorker(ctx context.Context, cfg mw.WorkerConfig) {
	if !b.hasTokens() {
		cfg.Worker.Listener, cfg.Worker.Dir = zktest.NewListener(), b.TempDir()
	}
	if cfg.Client == nil {
		cfg.Client = b.client
	}
	b.wg.Go(func() {
		if err := mw.NewWorker(cfg).Run(ctx); err != nil {
			b.Error(err)
		}
	})
}

func (b bubble) submit(options ...mw.Option) *mw.Task[int, int] {
	b.Helper()
	t, err := count.Submit(b.ctx, b.client, 1, options...)
	if err != nil {
		b.Fatal(err)
	}
	return t
}

// A testQueue is an [mwtest.Queue] or a [tokenQueue].
type testQueue interface {
	Client() *mw.Client
	StartWorker(*mw.Mux, ...func(*mw.WorkerConfig))
	KillWorker()
	Advance(time.Duration)
	Drain()
	SkipSleep(id string)
}

// withQueue is like inBubble, for tests that let hours pass.
func withQueue(t *testing.T, test func(*testing.T, testQueue)) {
	runSubtest(t, "direct", func(t *testing.T) { test(t, mwtest.New(t, nil)) })
	runSubtest(t, "token", func(t *testing.T) { test(t, &tokenQueue{bubble: startBubble(t, true, 10*time.Minute)}) })
}

// A tokenQueue is like an [mwtest.Queue], but its client and its workers use the HTTP API.
type tokenQueue struct {
	bubble
	workers []tokenWorker
}

type tokenWorker struct {
	cfg  mw.WorkerConfig
	stop func()
}

func (q *tokenQueue) Client() *mw.Client { return q.client }

func (q *tokenQueue) StartWorker(mux *mw.Mux, options ...func(*mw.WorkerConfig)) {
	cfg := mw.WorkerConfig{Mux: mux, Slots: 10}
	for _, change := range options {
		change(&cfg)
	}
	q.start(cfg)
}

func (q *tokenQueue) start(cfg mw.WorkerConfig) {
	ctx, stop := context.WithCancel(q.ctx)
	q.workers = append(q.workers, tokenWorker{cfg, stop})
	q.runWorker(ctx, cfg)
	synctest.Wait()
}

// KillWorker ends the leases of all workers, and replaces the workers.
func (q *tokenQueue) KillWorker() {
	instances, _, err := q.session.Children(q.ctx, task.WorkersPath)
	for _, name := range orPanic(instances, err) {
		orPanic(q.session.Multi(q.ctx, coordinator.DeleteOp(records.LeasePath(name), -1), coordinator.DeleteOp(task.WorkerPath(name), -1)))
	}
	killed := q.workers
	q.workers = nil
	for _, w := range killed {
		w.stop()
	}
	q.Advance(time.Second)
	for _, w := range killed {
		q.start(w.cfg)
	}
}

func (q *tokenQueue) Advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// Drain waits for the tasks that exist when it is called.
func (q *tokenQueue) Drain() {
	synctest.Wait()
	ctx, cancel := context.WithTimeout(q.ctx, time.Hour)
	defer cancel()
	for t, err := range q.admin.All(ctx, submit.Query{NoControl: true}) {
		orPanic(q.admin.Handle(orPanic(t, err).ID).Wait(ctx))
	}
}

// SkipSleep requires that the task is already suspended.
func (q *tokenQueue) SkipSleep(id string) {
	orPanic(0, ops.Wrap(q.admin).Wake(q.ctx, orPanic(task.ParseID(id))))
	q.Advance(time.Second)
}
