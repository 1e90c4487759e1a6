// Package local runs a complete queue in one process: a coordination server, masters and workers.
// Each has its own session and connects over loopback TCP, as it would across machines. The server
// writes its log to disk.
//
//	q, err := local.Open(local.Config{Dir: dir, Workers: 3})
//	go q.Run(ctx)
//	c, err := submit.Open(submit.Config{Coordinator: q.Coordinator()})
//
// "mw dev" and "mw bench queue" use this package, and it is convenient for trying out handlers. It
// cannot show what happens when a single process dies; use package mwtest for that.
package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/store/taskmetrics"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
	"github.com/rs/zerolog"
)

// Config configures a [Queue]. The zero value of a field selects its default.
type Config struct {
	// Dir is the directory for the server's log, the blob store and the workers' output. It is required.
	Dir string

	// Listen is the server's address. Default: 127.0.0.1:0, which picks a free port.
	Listen string

	// Shared lets every account on this machine connect; see zkserver.Config.
	Shared bool

	// Masters and Workers are the numbers of masters and workers; both default to 1. Slots is the
	// number of slots per worker; its default comes from worker.Config.
	Masters, Workers, Slots int

	// Handlers and Guard are passed to each worker; see worker.Config. The commands of all owners
	// run in this process's Unix account.
	Handlers map[string]worker.Handler
	Guard    []string

	// Store is the directory of the blob store. If the store has been deleted, [Queue.Run] creates an empty store.
	// Default: "blobs" in Dir.
	Store string

	// ContainerRuntime is passed to each worker; see worker.Config.
	ContainerRuntime string

	// RetainTasks is passed to each master; see master.Config.
	RetainTasks int

	// SessionTimeout is the session timeout of masters, workers and clients. Default: 5s. All
	// components stop together, so a longer timeout would only delay the restart after a crash.
	SessionTimeout time.Duration

	// Log receives operational messages. The zero Logger discards them.
	Log zerolog.Logger
}

func (c Config) withDefaults() (Config, error) {
	if c.Dir == "" {
		return c, errors.New("local: Config.Dir is empty")
	}
	if c.Masters < 0 || c.Workers < 0 || c.Slots < 0 {
		return c, fmt.Errorf("local: %d masters, %d workers, %d slots: none may be negative", c.Masters, c.Workers, c.Slots)
	}
	c.Listen = cmp.Or(c.Listen, "127.0.0.1:0")
	c.Masters = cmp.Or(c.Masters, 1)
	c.Workers = cmp.Or(c.Workers, 1)
	c.SessionTimeout = cmp.Or(c.SessionTimeout, 5*time.Second)
	store, err := filepath.Abs(cmp.Or(c.Store, filepath.Join(c.Dir, "blobs")))
	c.Store = store
	return c, err
}

// A Queue is a server, masters and workers in one process. They hold their directories and ports
// from [Open] until [Queue.Run] returns.
type Queue struct {
	cfg     Config
	server  *zkserver.Server
	masters []*master.Master
	workers []*worker.Worker
}

// Open locks the directories and binds the ports. The caller must call Run, which releases them.
func Open(cfg Config) (*Queue, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	q := &Queue{cfg: cfg}
	q.server, err = zkserver.Open(zkserver.Config{
		Listen: cfg.Listen,
		Shared: cfg.Shared,
		Dir:    filepath.Join(cfg.Dir, "server"),
		Words:  []string{"srvr", "mntr"}, // used by the web UI and by "mw server status"
		Log:    cfg.Log.With().Str("role", "server").Logger(),

		MemoryLimit: hostinfo.MemoryLimit() / 2, // The masters and workers need the other half.
	})
	if err != nil {
		return nil, err
	}
	if err := q.openRoles(); err != nil {
		return nil, errors.Join(err, q.abandon())
	}
	return q, nil
}

// TaskMetrics returns the task counters that the first master serves. It is for mw's own packages.
func (q *Queue) TaskMetrics() *taskmetrics.Counters { return q.masters[0].TaskMetrics() }

// shareAccount lets all owners run commands in this process's account, unless the queue has an account mode.
func (q *Queue) shareAccount(ctx context.Context) error {
	if len(q.cfg.Guard) == 0 || ctx.Err() != nil {
		return nil
	}
	sessions := coordinator.NewClient(q.Coordinator())
	defer sessions.Close()
	return zkretry.Reconnecting(sessions.Session).Do(ctx, func(s *coordinator.Session) error {
		if mode, err := inventory.ReadAccountMode(ctx, s); err != nil || mode != inventory.AccountsUnset {
			return err
		}
		return inventory.WriteAccounts(ctx, s, inventory.AccountSettings{Mode: inventory.AccountsShared})
	})
}

func (q *Queue) openRoles() error {
	for i := range q.cfg.Masters {
		name := fmt.Sprintf("m%d", i+1)
		log := q.cfg.Log.With().Str("role", "master").Str("member", name).Logger()
		m, err := master.New(master.Config{Shared: q.cfg.Shared, Coordinator: q.coordinator(log), RetainTasks: q.cfg.RetainTasks, DefaultStore: q.cfg.Store, Log: log})
		if err != nil {
			return err
		}
		q.masters = append(q.masters, m)
	}
	for i := range q.cfg.Workers {
		name := fmt.Sprintf("w%d", i+1)
		log := q.cfg.Log.With().Str("role", "worker").Str("member", name).Logger()
		w, err := worker.New(worker.Config{
			Shared:           q.cfg.Shared,
			Coordinator:      q.coordinator(log),
			Name:             name,
			Slots:            q.cfg.Slots,
			Dir:              filepath.Join(q.cfg.Dir, name),
			Handlers:         q.cfg.Handlers,
			Guard:            q.cfg.Guard,
			ContainerRuntime: q.cfg.ContainerRuntime,
			HookEnv:          []string{"MW_SERVERS=" + q.server.Addr().String(), "MW_ACCESS=none"},
			Log:              log,
		})
		if err != nil {
			return err
		}
		q.workers = append(q.workers, w)
	}
	return nil
}

// abandon releases directories and ports by calling Run with a cancelled context.
func (q *Queue) abandon() error {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return q.Run(ctx)
}

// Coordinator returns the configuration that a client or an additional worker needs to connect to
// the server.
func (q *Queue) Coordinator() coordinator.Config { return q.coordinator(q.cfg.Log) }

func (q *Queue) coordinator(log zerolog.Logger) coordinator.Config {
	return coordinator.Config{
		Servers:        []string{q.server.Addr().String()},
		SessionTimeout: q.cfg.SessionTimeout,
		Log:            log,
	}
}

// Run runs the queue until ctx is done or a component fails. It then shuts down in dependency
// order: the workers stop their tasks and hand them back, the masters resign, and the server stops
// last.
func (q *Queue) Run(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	server := newComponentGroup(fail)
	server.run(q.server.Run)
	if err := q.replaceMissingStore(ctx); err != nil && ctx.Err() == nil {
		q.cfg.Log.Warn().Err(err).Msg("cannot create the blob store")
	}
	if err := q.shareAccount(ctx); err != nil {
		fail(fmt.Errorf("local: store the account mode: %w", err))
	}
	masters := newComponentGroup(fail)
	for _, m := range q.masters {
		masters.run(m.Run)
	}
	workers := newComponentGroup(fail)
	for _, w := range q.workers {
		workers.run(func(ctx context.Context) error { return w.Run(ctx, nil) })
	}
	<-ctx.Done()
	workers.stopAndWait()
	masters.stopAndWait()
	server.stopAndWait()
	return context.Cause(ctx)
}

// replaceMissingStore keeps tasks from waiting for a deleted store. No other machine can have it.
func (q *Queue) replaceMissingStore(ctx context.Context) error {
	if ctx.Err() != nil {
		return nil
	}
	s, err := coordinator.Connect(ctx, q.Coordinator())
	if err != nil {
		return err
	}
	defer s.Close()
	replaced, err := blobstore.ReplaceMissingDefault(ctx, s, q.cfg.Store)
	if replaced {
		q.cfg.Log.Warn().Str("store", q.cfg.Store).Msg(`replaced the missing blob store; "mw store verify" lists the lost blobs`)
	}
	return err
}

// A componentGroup is a set of components that are stopped together.
type componentGroup struct {
	ctx  context.Context // cancelled to stop the components
	stop context.CancelFunc
	fail context.CancelCauseFunc // called if a component stops on its own
	wg   sync.WaitGroup
}

func newComponentGroup(fail context.CancelCauseFunc) *componentGroup {
	l := &componentGroup{fail: fail}
	l.ctx, l.stop = context.WithCancel(context.Background())
	return l
}

func (l *componentGroup) run(part func(context.Context) error) {
	l.wg.Go(func() {
		if err := part(l.ctx); l.ctx.Err() == nil {
			l.fail(cmp.Or(err, errStopped))
		}
	})
}

// errStopped reports a component that returned nil without being asked to stop.
var errStopped = errors.New("local: a component stopped unexpectedly")

func (l *componentGroup) stopAndWait() {
	l.stop()
	l.wg.Wait()
}
