package master_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A cluster is a ZooKeeper server with real masters. The test acts as the workers and clients.
type cluster struct {
	t   testing.TB
	cfg coordinator.Config
	s   *coordinator.Session // the test's own session, for submitting and observing

	listener *zktest.Listener // the in-memory server's listener; set only by inBubble
	server   *zktest.Server   // set only by inBubble
}

// newCluster starts an in-process server. If MW_TEST_ZK is set to "host:port", it uses a new chroot
// on that server instead. Sessions have long timeouts, so that a busy machine does not expire them;
// tests of session expiry use virtual time.
func newCluster(t testing.TB) *cluster {
	t.Helper()
	q := &cluster{t: t, cfg: coordinator.Config{SessionTimeout: coordinator.LongTimeout}}
	if addr := os.Getenv("MW_TEST_ZK"); addr != "" {
		q.cfg.Servers = []string{addr}
		root := q.connect(q.cfg)
		path, err := root.Create(t.Context(), "/master-test-", nil, coordinator.Sequential)
		q.must(err)
		q.cfg.Chroot = path
	} else {
		q.cfg.Servers = []string{zktest.NewServer(t).Addr()}
	}
	q.s = q.connect(q.cfg)
	q.must(q.s.EnsureTree(t.Context()))
	return q
}

func (q *cluster) must(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *cluster) connect(cfg coordinator.Config) *coordinator.Session {
	q.t.Helper()
	ctx, cancel := context.WithTimeout(q.t.Context(), waitTimeout)
	defer cancel()
	s, err := coordinator.Connect(ctx, cfg)
	q.must(err)
	q.t.Cleanup(func() { s.Close() })
	return s
}

// candidate is a running master.
type candidate struct {
	*master.Master
	stop func() // stops the master and waits for it to exit
}

func (q *cluster) master(change ...func(*master.Config)) *candidate {
	q.t.Helper()
	cfg := master.Config{Coordinator: q.cfg, Log: zerolog.New(io.Discard).Level(zerolog.ErrorLevel)}
	if testing.Verbose() {
		cfg.Log = zerolog.New(zerolog.NewTestWriter(q.t)).Level(zerolog.DebugLevel)
	}
	for _, c := range change {
		c(&cfg)
	}
	cfg.Log = cfg.Log.Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
		if strings.HasPrefix(message, "unexpected state transition") {
			q.t.Errorf("master: %s (-v shows the states)", message)
		}
	}))
	m, err := master.New(cfg)
	q.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- m.Run(ctx) }()
	stop := sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			q.t.Errorf("master: %v", err)
		}
	})
	q.t.Cleanup(stop)
	return &candidate{m, stop}
}

// leads waits until m is the leader.
func (q *cluster) leads(m *candidate) {
	q.t.Helper()
	q.await("master "+m.Addr().String(), func(ctx context.Context) bool {
		for d := range q.s.FollowData(ctx, task.MasterPath) {
			if string(d.Bytes) == m.Addr().String() {
				return true
			}
		}
		return false
	})
}

// waitTimeout is how long a test waits for a quick event. It is long because the machine may be
// busy.
const waitTimeout = time.Minute

// await fails the test unless f returns true within waitTimeout. f must return when its context is
// done.
func (q *cluster) await(what string, f func(context.Context) bool) {
	q.t.Helper()
	ctx, cancel := context.WithTimeout(q.t.Context(), waitTimeout)
	defer cancel()
	if !f(ctx) {
		q.t.Fatalf("timed out waiting for %s", what)
	}
}

// A fakeWorker is a registered worker that does only what the test makes it do.
type fakeWorker struct {
	q    *cluster
	s    *coordinator.Session
	name string
}

// worker registers a fake worker with its own session.
func (q *cluster) worker(name string, slots int) *fakeWorker {
	q.t.Helper()
	return q.registered(name, string(task.Registration{Name: name, Slots: slots}.Encode()))
}

func (q *cluster) registered(name, data string) *fakeWorker {
	q.t.Helper()
	w := &fakeWorker{q: q, s: q.connect(q.cfg), name: task.NewInstance(name)}
	_, err := w.s.Multi(q.t.Context(),
		coordinator.CreateOp(task.WorkerPath(w.name), []byte(data), coordinator.Ephemeral),
		coordinator.CreateOp(task.AssignmentsPath(w.name), nil, coordinator.Persistent))
	q.must(err)
	return w
}

// die closes the worker's session, which has the same effect as its expiry.
func (w *fakeWorker) die() { w.s.Close() }

// has waits until the worker has exactly n assignments, and returns their names.
func (w *fakeWorker) has(n int) []string {
	w.q.t.Helper()
	return w.assigned(fmt.Sprintf("%d tasks", n), func(names []string) bool { return len(names) == n })
}

// hasOnly waits until the given task is the worker's only assignment.
func (w *fakeWorker) hasOnly(id task.ID) {
	w.q.t.Helper()
	w.assigned(string(id), func(names []string) bool { return len(names) == 1 && names[0] == string(id) })
}

func (w *fakeWorker) assigned(what string, is func([]string) bool) (names []string) {
	w.q.t.Helper()
	w.q.await(what+" of "+w.name, func(ctx context.Context) bool {
		for c := range w.q.s.FollowChildren(ctx, task.AssignmentsPath(w.name)) {
			if names = c.Names; is(names) {
				return true
			}
		}
		return false
	})
	return names
}

// report writes the worker's report transaction. With an empty status, the task runs again.
func (w *fakeWorker) report(ctx context.Context, id task.ID, o task.Outcome, s task.Status) error {
	data, _, err := w.s.Get(ctx, task.AssignmentPath(w.name, id))
	if err != nil {
		return err
	}
	n := task.ParseAssignment(data).Attempt
	ops := []coordinator.Op{
		coordinator.DeleteOp(task.AssignmentPath(w.name, id), coordinator.AnyVersion),
		coordinator.CreateOp(task.AttemptPath(id, n), task.Attempt{Worker: w.name, Outcome: o}.Encode(), coordinator.Persistent),
	}
	if s != "" {
		ops = append(ops, coordinator.CreateOp(task.StatusPath(id), []byte(s), coordinator.Persistent))
	}
	_, err = w.s.Multi(ctx, ops...)
	return err
}

// work reports every assigned task as done, in the background. It returns a counter of the reports.
func (w *fakeWorker) work() *atomic.Int64 {
	var reports atomic.Int64
	w.q.background(func(ctx context.Context) {
		begun := make(map[string]bool)
		busy := make(chan struct{}, 64)
		for c := range w.s.FollowChildren(ctx, task.AssignmentsPath(w.name)) {
			for _, name := range c.Names {
				if begun[name] {
					continue
				}
				begun[name] = true
				busy <- struct{}{}
				w.q.background(func(ctx context.Context) {
					defer func() { <-busy }()
					for {
						err := w.report(ctx, task.ID(name), task.OutcomeDone, task.StatusDone)
						if err == nil {
							reports.Add(1)
						}
						if !errors.Is(err, coordinator.ErrUnknownOutcome) { // retry only if the outcome is unknown
							return
						}
					}
				})
			}
		}
	})
	return &reports
}

// background runs f in a goroutine that is cancelled and awaited when the test ends.
func (q *cluster) background(f func(context.Context)) {
	ctx, cancel := context.WithCancel(q.t.Context())
	done := make(chan struct{})
	go func() { defer close(done); f(ctx) }()
	q.t.Cleanup(func() { cancel(); <-done })
}

// submit creates tasks and returns their IDs, oldest first.
func (q *cluster) submit(n int, data string) []task.ID {
	q.t.Helper()
	ids := make([]task.ID, 0, n)
	for len(ids) < n {
		var ops []coordinator.Op
		for range min(n-len(ids), 400) {
			ops = append(ops, coordinator.CreateOp(task.PathPrefix, []byte(data), coordinator.Sequential))
		}
		results, err := q.s.Multi(q.t.Context(), ops...)
		q.must(err)
		for _, r := range results {
			ids = append(ids, task.ID(strings.TrimPrefix(r.Path, task.TasksPath+"/")))
		}
	}
	return ids
}

func (q *cluster) cancel(id task.ID) task.ID {
	q.t.Helper()
	return q.submit(1, fmt.Sprintf(`{"control":"cancel","task":%q}`, id))[0]
}

// ends waits for a task's final status and checks it.
func (q *cluster) ends(id task.ID, want task.Status) {
	q.t.Helper()
	var got task.Status
	q.await("the status of "+string(id), func(ctx context.Context) bool {
		for d := range q.s.FollowData(ctx, task.StatusPath(id)) {
			if got = task.ParseStatus(d.Bytes); d.Exists {
				return true
			}
		}
		return false
	})
	if got != want {
		q.t.Errorf("status of %s = %q, want %q", id, got, want)
	}
}

// outcomes reads the attempts of a task.
func (q *cluster) outcomes(id task.ID) (out []task.Outcome) {
	q.t.Helper()
	for n := 1; ; n++ {
		data, _, err := q.s.Get(q.t.Context(), task.AttemptPath(id, n))
		if errors.Is(err, coordinator.ErrNoNode) {
			return out
		}
		q.must(err)
		out = append(out, task.ParseAttempt(data).Outcome)
	}
}

// children waits until a znode has that many children.
func (q *cluster) children(path string, n int) {
	q.t.Helper()
	q.await(fmt.Sprintf("%d children of %s", n, path), func(ctx context.Context) bool {
		for c := range q.s.FollowChildren(ctx, path) {
			if len(c.Names) == n {
				return true
			}
		}
		return false
	})
}

// inBubble runs a test in virtual time with an in-memory server. Processes that are started through
// the [faultyLink] can be partitioned from the server.
func inBubble(t *testing.T, test func(q *cluster, link *faultyLink), options ...func(*zkserver.Config)) {
	synctest.Test(t, func(t *testing.T) {
		server := zktest.NewServer(t, append(options, zktest.InMemory)...)
		front := zktest.NewListener()
		q := &cluster{t: t, listener: server.Listener(), server: server, cfg: coordinator.Config{
			Servers: []string{server.Addr()}, Dial: server.Dial, SessionTimeout: virtualTimeout,
		}}
		link := &faultyLink{zktest.NewMemoryProxy(t, front, server.Listener()), *q}
		link.cfg.Dial = front.Dial
		q.s = q.connect(q.cfg)
		link.s = q.s
		q.must(q.s.EnsureTree(t.Context()))
		test(q, link)
	})
}

// A faultyLink is a cluster whose new sessions connect through a proxy that can drop traffic.
type faultyLink struct {
	*zktest.Proxy
	cluster
}

// inMemory makes a master's HTTP server listen in memory. A real socket would keep virtual time
// from advancing.
func inMemory(c *master.Config) { c.Listener = zktest.NewListener() }

const virtualTimeout = 5 * time.Second

// logLines is a log writer that sends each line to a channel.
type logLines chan string

func (l logLines) Write(p []byte) (int, error) {
	select {
	case l <- string(p):
	default: // drop the line if the channel is full
	}
	return len(p), nil
}
