package mw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/mwqueue/mw/worker"
)

// WorkerConfig configures a [Worker]. The zero value of a field selects its default.
type WorkerConfig struct {
	// Client supplies the connection settings. The worker opens its own connection. If the client has a
	// URL, its token needs the role worker. Required.
	Client *Client

	// Mux holds the worker's handlers. Required.
	Mux *Mux

	// Slots is the maximum number of tasks that run concurrently. Default: runtime.GOMAXPROCS(0).
	Slots int

	// Queues limits the worker to tasks from these queues. Default: all queues.
	Queues []string

	// Grace is the graceful shutdown period: how long running tasks may continue after the context
	// of [Worker.Run] is done. After that, their contexts are cancelled with [ErrStopping], and the
	// tasks run again on another worker. Default: 30 seconds.
	Grace time.Duration

	// Log receives the worker's log messages. Default: the Client's logger.
	Log *slog.Logger

	// Worker holds advanced settings, such as the worker's name, labels and resources. The other
	// fields of WorkerConfig take precedence over it. Worker.Dir defaults to a directory in the
	// user's cache directory.
	Worker worker.Config
}

// A Worker receives tasks from the master and runs their handlers.
type Worker struct{ cfg WorkerConfig }

// NewWorker returns a worker. Start it with [Worker.Run].
func NewWorker(cfg WorkerConfig) *Worker { return &Worker{cfg} }

// Run runs tasks until ctx is done, and then shuts down gracefully. It stops accepting tasks, and
// returns nil when the running tasks have finished and are recorded, or have been interrupted at
// the end of the grace period.
//
// Run keeps waiting through server outages. It returns an error only if the worker cannot run.
func (w *Worker) Run(ctx context.Context) error {
	cfg, err := w.config()
	if err != nil {
		return err
	}
	handlers, err := w.cfg.Mux.wrapped()
	if err != nil {
		return err
	}
	if w.cfg.Client.isRemote {
		return w.runRemote(ctx, cfg, handlers)
	}
	cfg.Handlers = make(map[string]worker.Handler, len(handlers))
	for kind, handle := range handlers {
		cfg.Handlers[kind] = nativeHandler(kind, handle)
	}
	inner, remove, err := openWorker(cfg)
	if err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	defer remove()
	return w.runGracefully(ctx, inner.Run)
}

// runGracefully drains a worker when ctx is done, and stops it after the grace period.
func (w *Worker) runGracefully(ctx context.Context, run func(ctx context.Context, drain <-chan struct{}) error) error {
	drain := make(chan struct{})
	working, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	done := make(chan struct{})
	defer close(done)
	wg.Go(func() {
		select {
		case <-ctx.Done():
		case <-done:
			return
		}
		close(drain)
		select {
		case <-time.After(cmp.Or(w.cfg.Grace, 30*time.Second)):
			stop(ErrStopping)
		case <-done:
		}
	})
	if err := run(working, drain); err != nil && !errors.Is(err, ErrStopping) {
		return fmt.Errorf("mw: %w", err)
	}
	return nil
}

// openWorker creates the underlying worker. If cfg.Dir is empty, it uses the first unlocked
// directory named mw/worker-N in the user's cache directory, so that a restarted worker finds its
// earlier data. If no such directory can be used, it falls back to a temporary directory, which the
// returned remove function deletes.
func openWorker(cfg worker.Config) (inner *worker.Worker, remove func(), err error) {
	remove = func() {}
	if cfg.Dir != "" {
		inner, err = worker.New(cfg)
		return inner, remove, err
	}
	if cache, err := os.UserCacheDir(); err == nil {
		const maxWorkers = 1000 // per machine and user
		for n := range maxWorkers {
			cfg.Dir = filepath.Join(cache, "mw", "worker-"+strconv.Itoa(n+1))
			inner, err := worker.New(cfg)
			if err == nil {
				return inner, remove, nil
			}
			if !errors.Is(err, worker.ErrInUse) {
				break
			}
		}
	}
	if cfg.Dir, err = os.MkdirTemp("", "mw-worker-"); err != nil {
		return nil, remove, err
	}
	remove = func() { _ = os.RemoveAll(cfg.Dir) }
	if inner, err = worker.New(cfg); err != nil {
		remove()
	}
	return inner, remove, err
}

// config returns the configuration of the underlying worker.
func (w *Worker) config() (worker.Config, error) {
	cfg := w.cfg.Worker
	if w.cfg.Client == nil {
		return cfg, errors.New("mw: the worker has no Client")
	}
	if err := w.cfg.Client.workerErr; err != nil {
		return cfg, err
	}
	// Set Leave: results are stored on the server, so a stopping worker need not keep running to
	// serve them.
	cfg.Coordinator, cfg.Leave = w.cfg.Client.coordinator, true
	if w.cfg.Log != nil {
		cfg.Coordinator.Log = toSlog(w.cfg.Log)
	}
	cfg.Log = cfg.Coordinator.Log
	// The role field distinguishes log lines about the worker's connection from those about the
	// client's.
	cfg.Coordinator.Log = cfg.Log.With().Str("role", "worker").Logger()
	cfg.Slots = cmp.Or(w.cfg.Slots, cfg.Slots)
	if w.cfg.Queues != nil {
		cfg.Queues = w.cfg.Queues
	}
	return cfg, nil
}
