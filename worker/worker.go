package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/launch/container"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/boottime"
	"github.com/mwqueue/mw/internal/sys/certexpiry"
	"github.com/mwqueue/mw/internal/sys/handover"
	"github.com/mwqueue/mw/internal/sys/machine"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/mwqueue/mw/worker/internal/gpu"
	"github.com/mwqueue/mw/worker/internal/progress"
	"github.com/mwqueue/mw/worker/internal/turns"
	"github.com/mwqueue/mw/worker/output"
	"github.com/mwqueue/mw/worker/trace"
)

// Worker runs tasks. Create it with [New], then call [Worker.Run] once.
type Worker struct {
	loans     loanTable
	turnWatch durable.TurnWatch

	cfg        Config
	dir        *directory
	launcher   *guard.Launcher
	cgroups    commandCgroups
	containers *container.Runtime // nil if the worker has no container runtime
	listener   net.Listener
	gate       *socket.Gate
	advertised string // the listener's address as published to clients

	// direct is the port for direct connections. Masters use it to detect the worker's death, and
	// clients with read access to ZooKeeper use it to fetch output. It is set by runSessions, and
	// is nil if the port could not be opened.
	direct     *direct.Listener
	directPort *os.File // a duplicate of its socket, which the launcher owns
	directIP   string   // the address on which that port and the agents of jobs listen

	linking sync.Mutex // held by linkJobCommands

	// ended carries finished attempts from their goroutines to the event loop of the current
	// instance.
	ended *async.Inbox[*attemptEnd]
	pool  async.Pool // runs attempts and report writers

	turns    *turns.Turns // runs ranges of array elements
	blobs    *blobAccess
	progress *progress.Board
	users    *userTable
	sole     *soleAccount
	sealKey  seal.KeyCache
	streams  *stream.Sender[streamSource]

	endpoints inventory.EndpointCache

	commands commandTable
	handling atomic.Int32 // number of running array units that use a Go handler

	lifetime      lifetime
	healthTracker healthTracker
	retries       lookup.Finder // finds the retries of dependencies

	guardDeaths    elementCounter
	containerStops elementCounter // see maxContainerStops
	unitSlots      elementSlots
	stats          stats
	outOfMemory    atomic.Int64 // the number of commands that have run out of memory
	failures       attempts.FailureLog
	traces         *trace.Exporter // nil if tracing is disabled

	origin             origin // zero if the worker runs no commands
	hasReleasedEarlier atomic.Bool
	lateResults        lateResults

	current      sessionFeed
	disconnected atomic.Int32  // the commands that run on their tolerance
	reloads      chan struct{} // from Reload to the event loop; capacity 1
	reloadArgs   atomic.Pointer[[]string]

	shuttingDown atomic.Bool  // see watchShutdown
	registered   atomic.Int64 // boottime.Now at the last registration; 0 before the first

	// The fields below are owned by Worker.Run.
	sessions   uint64    // number of sessions so far, which is also the guard's lease number
	busy       int       // number of slots that were occupied when the last instance ended
	unreported []*report // oldest first
	drain      []byte    // the encoded task.Drain request, carried over to the next registration
	former     []string  // instances that lost their sessions, and may still be registered
	backoff    startBackoff
	gpus       *gpu.Pool // allocates GPUs to attempts
	gpuLocks   gpuLocks

	suspended   *instance     // the instance that continues in the next session, if any
	goneTurns   []*turns.Turn // units whose end the previous event loop has missed
	reloadSince time.Time     // when a pending reload was requested
}

// New validates cfg, locks the directory and opens the HTTP port. It returns a one-line error if
// the configuration is invalid or another worker uses the directory. Run releases the directory and
// the port; call Close if the Worker is never run.
func New(cfg Config) (*Worker, error) {
	previous, err := previousProgram()
	if previous != nil {
		cfg.previous, cfg.Name, cfg.Dir, cfg.Coordinator.ConnectTimeout = previous, previous.Name, previous.Dir, 0
		cfg.Listener, err = handover.Convert(previous.Listener, net.FileListener)
	}
	if err == nil {
		cfg, err = cfg.withDefaults()
	}
	if err != nil {
		return nil, err
	}
	warnAboutLimits := cfg.fitToLimits(machine.Here(""))
	var traces *trace.Exporter
	if cfg.Traces != "" {
		if traces, err = trace.New(cfg.Traces, cfg.Log); err != nil {
			return nil, err
		}
	}
	gpus, err := cfg.findGPUs()
	if err != nil {
		return nil, err
	}
	runAs, err := cfg.findAccount()
	if err != nil {
		return nil, err
	}
	containers, err := cfg.findRuntime()
	if err != nil {
		return nil, err
	}
	dir, err := openDirectory(cfg, runAs)
	if err != nil {
		return nil, err
	}
	blobs, err := newBlobAccess(&cfg, dir.outputs)
	if err != nil {
		dir.close()
		return nil, fmt.Errorf("worker: %w", err)
	}
	listener := cfg.Listener
	if listener == nil {
		if listener, err = socket.ListenInRange(cfg.Listen, cfg.Ports); err != nil {
			dir.close()
			return nil, fmt.Errorf("worker: %w", err)
		}
	}
	gate := socket.NewGate(socket.Sharing{Everyone: cfg.Shared, Group: cfg.SharedGroup, HasAccessFile: cfg.Coordinator.Identities != nil}, cfg.Log)
	if err := gate.Check(listener.Addr()); err != nil {
		listener.Close()
		dir.close()
		return nil, err
	}
	cgroups, err := cfg.openCgroups()
	if err != nil {
		listener.Close()
		dir.close()
		return nil, err
	}
	warnAboutLimits()
	cfg.warnIfKeyReadable(runAs) // logged last, because callers retry New while the directory or port is in use
	w := &Worker{
		loans: loanTable{changed: make(chan struct{}, 1)},

		cfg: cfg, dir: dir, cgroups: cgroups, listener: listener, gate: gate, advertised: coordinator.Advertise(listener.Addr()),
		launcher: guard.NewLauncher(cfg.Guard, cfg.Log), ended: async.NewInbox[*attemptEnd](), gpus: gpus, traces: traces,
		progress: progress.New(), containers: containers, pool: async.NewPool(), streams: newStreamSender(),
	}
	w.failures.Log, w.failures.Unlimited = cfg.Log, cfg.LogEveryFailure
	w.healthTracker.changed = make(chan struct{}, 1)
	w.lifetime.begin(&cfg)
	w.reloads, w.commands.workerDeadline = make(chan struct{}, 1), w.lifetime.deadline
	w.commands.defaultGrace = cfg.StopGrace
	w.users, w.sole = newUserTable(&w.cfg, dir), newSoleAccount(&w.cfg, runAs)
	w.turns, w.blobs = turns.New(cfg.Log, w.keepElements), blobs
	w.turns.Upload, w.turns.Recorded = w.blobs.uploadElements, w.lateResults.elementsRecorded
	w.gpuLocks.node, w.gpuLocks.isNamed = cfg.declaredNode(), cfg.hasOwnName()
	w.gpus.SetLocker(&w.gpuLocks)
	if len(cfg.Guard) > 0 {
		w.origin = readOrigin(dir)
	}
	return w, nil
}

// Close releases the directory and the port. It is not needed after Run.
func (w *Worker) Close() error {
	err := w.listener.Close()
	w.cgroups.pool.Close()
	w.dir.close()
	return err
}

// Addr returns the address of the worker's HTTP server.
func (w *Worker) Addr() net.Addr { return w.listener.Addr() }

// Run registers the worker and runs its assignments, reconnecting as necessary.
//
// When drain is closed, the worker stops accepting tasks and hands back unstarted ones. Run returns
// nil after the running tasks have finished and been recorded.
//
// When ctx is done, commands receive SIGTERM, and SIGKILL after StopGrace, and handlers' contexts
// are cancelled. The attempts are recorded as interrupted, so their tasks run elsewhere. Run then
// returns context.Cause(ctx).
//
// If the session is lost, or may be lost, the worker kills its commands before their tasks can be
// reassigned, and registers again. A command with a disconnection tolerance keeps running in the
// meantime. No command is alive when Run returns.
func (w *Worker) Run(ctx context.Context, drain <-chan struct{}) error {
	return w.lifetime.limit(ctx, drain, w.runUntilStopped)
}

func (w *Worker) runUntilStopped(ctx context.Context, drain <-chan struct{}) error {
	defer w.dir.close()
	defer w.warnAboutSpool()
	defer w.failures.Flush()
	defer w.users.close()
	defer w.gpuLocks.UnlockAll()
	defer w.cgroups.pool.Close()
	defer w.launcher.Close()
	if w.cfg.previous != nil {
		if err := w.adopt(w.cfg.previous); err != nil {
			return fmt.Errorf("worker: reload: %w", err)
		}
	}
	background, end := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { w.watchShutdown(background, drain, ctx.Done()) })
	if w.cfg.previous == nil {
		wg.Go(w.leftoverContainers(background))
	}
	defer w.containers.Close()
	wg.Go(func() { w.dir.outputs.Prune(background) })
	wg.Go(func() {
		w.dir.outputs.Serve(background, w.gate.Restrict(w.listener), false, w.routes(), w.advertised, w.cfg.Listen)
	})
	wg.Go(func() { certexpiry.Watch(background, w.cfg.Log, w.cfg.KeyFile, w.cfg.CertFile, w.cfg.CAFile) })
	if w.traces != nil {
		wg.Go(func() { w.traces.Run(background) })
	}
	defer wg.Wait()
	defer end()
	if w.cfg.HealthCheck != "" {
		if w.cfg.previous == nil && !w.checkHealthAtStart(ctx, drain) {
			return context.Cause(ctx)
		}
		wg.Go(func() { w.repeatHealthCheck(background) })
	}
	return w.runSessions(ctx, drain)
}

// runSessions runs one instance per session until the worker drains or stops.
func (w *Worker) runSessions(ctx context.Context, drain <-chan struct{}) error {
	defer w.pool.Close()
	defer w.lateResults.stopDetached()
	defer w.stopSuspended()
	cfg := w.cfg.Coordinator
	pause := coordinator.Backoff{First: minBackoff, Most: maxBackoff}
	for isFirst := true; ; isFirst = false {
		s, err := w.connect(ctx, cfg, drain)
		if errors.Is(err, errDrained) {
			return nil
		}
		if err != nil {
			return err
		}
		cfg.ConnectTimeout = 0 // after the first connection, retry forever
		if isFirst {
			s.WarnIfShort()
			if w.cfg.previous == nil {
				w.holdDirect(direct.ListenAs(w.cfg.Advertise, s.LocalAddr(), s.ServerAddr(), w.cfg.Ports))
			}
			if w.direct != nil {
				defer w.direct.Close()
				defer w.serveDirect(ctx)()
			}
			if err := w.startGuard(); err != nil {
				return errors.Join(err, s.Close())
			}
		}
		began := time.Now()
		var following sync.WaitGroup
		if w.direct != nil && w.cfg.Advertise == "" {
			following.Go(func() { w.direct.FollowServer(s.Context(), s) })
		}
		err = w.serve(ctx, drain, s)
		_ = s.Close()
		following.Wait()
		switch {
		case errors.Is(err, errDrained) || ctx.Err() != nil:
			return context.Cause(ctx)
		case !errors.Is(err, coordinator.ErrSessionLost):
			return err
		}
		w.cfg.Log.Warn().Err(err).Msg("registration lost, registering again")
		if time.Since(began) > 2*s.Timeout() || w.suspended != nil {
			pause.Reset()
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

// holdDirect keeps the port through which masters detect the worker's death. The guard and the sentinel
// hold the port too, so it refuses connections only after all three processes have exited.
func (w *Worker) holdDirect(l *direct.Listener, err error) {
	if err == nil {
		if w.directPort, err = l.File(); err == nil {
			w.launcher.Hold(w.directPort)
			w.direct = l
			return
		}
		l.Close()
	}
	w.cfg.Log.Info().Err(err).Msg("cannot listen for direct connections; masters will detect this worker's death only by session expiry, and other machines cannot read its output")
}

// serveDirect serves task output on the port for direct connections, until the returned stop
// function is called.
func (w *Worker) serveDirect(ctx context.Context) (stop func()) {
	ctx, end := context.WithCancel(context.WithoutCancel(ctx))
	listener := w.direct.HTTP()
	w.directIP, _, _ = net.SplitHostPort(listener.Addr().String())
	var wg sync.WaitGroup
	routes := w.routes()
	routes[blobstore.SpoolURLPath] = w.blobs.spool
	routes[machine.Path] = output.JSON(w.describe)
	wg.Go(func() { w.dir.outputs.Serve(ctx, listener, true, routes) })
	return func() {
		end()
		wg.Wait()
	}
}

// startGuard starts the guard process early, so that a worker that cannot run commands fails at
// start-up.
func (w *Worker) startGuard() error {
	if len(w.cfg.Guard) == 0 {
		return nil
	}
	if err := w.launcher.Ready(); err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	return nil
}

// connect opens a session. It returns errDrained if the drain channel is closed and nothing is left
// to report.
func (w *Worker) connect(ctx context.Context, cfg coordinator.Config, drain <-chan struct{}) (*coordinator.Session, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if w.busy == 0 && len(w.unreported) == 0 && !w.turns.Any("") {
		go onDrain(ctx, drain, func() { cancel(errDrained) }) // exits when connect returns
	}
	s, err := coordinator.Connect(ctx, cfg)
	if err != nil && errors.Is(context.Cause(ctx), errDrained) {
		return nil, errDrained
	}
	return s, err
}

// routes returns the worker's HTTP handlers other than task output, keyed by path.
func (w *Worker) routes() map[string]http.Handler {
	return map[string]http.Handler{
		"/healthz": output.JSON(w.health), "/progress": output.JSON(func() any { return w.progress.All() }), "/metrics": w.Metrics(),
	}
}

// health returns the body of GET /healthz.
func (w *Worker) health() any {
	return map[string]any{
		"name": w.cfg.Name, "slots": w.cfg.Slots, "running": w.dir.outputs.Running() + int(w.handling.Load()), "version": w.cfg.Version,
	}
}

// describe returns a description of the worker and its machine. It is served over direct
// connections.
func (w *Worker) describe() any {
	r := machine.Report{Machine: machine.Here(w.cfg.Dir), Version: w.cfg.Version, Key: machine.KeyFileOf(w.cfg.KeyFile), RunAs: w.cfg.runAsText(), Lang: "C", Watchers: new(w.direct.Watchers())}
	r.FollowsAccountMode = w.cfg.RunAs != "" && !w.cfg.RunAsOwner
	r.LacksPrivateUmask = w.launcher.IgnoresPrivate()
	r.Certificate, r.CA = machine.KeyFileOf(w.cfg.CertFile), machine.KeyFileOf(w.cfg.CAFile)
	for _, variable := range w.cfg.Env {
		if lang, ok := strings.CutPrefix(variable, "LANG="); ok && lang != "" {
			r.Lang = lang
		}
	}
	if at := w.registered.Load(); at != 0 {
		r.Registered = time.Duration(boottime.Now() - at).Seconds()
	}
	return r
}

// RunGuard runs the guard process. The program in [Config.Guard] must call it. See [guard.Run].
// The same program is the first process of each container, deletes the containers after a crash, and is
// the agent of multi-node and interactive tasks.
func RunGuard(in io.Reader, out io.Writer) int {
	if container.IsInit() {
		return container.RunInit(startInContainer)
	}
	if step.IsAgent() {
		return step.RunAgent()
	}
	if container.IsJanitor() {
		return container.RunJanitor(in)
	}
	return guard.Run(in, out)
}

// The worker and its guard are separate processes with the same limit on open files. For a running
// command, the guard holds two pipes and two output files. The worker holds two directories and a
// socket, and more while a client follows the output.
const (
	baseOpenFiles    = 64
	openFilesPerSlot = 6
)

// fitToLimits lowers the number of slots to what the machine's limit on open files supports. It
// returns a function that logs a warning about each limit that is too low.
func (c *Config) fitToLimits(m machine.Machine) (warn func()) {
	wanted := c.Slots
	if len(c.Guard) == 0 { // Go handlers need neither descriptors nor processes
		return func() {}
	}
	if m.OpenFiles > 0 {
		c.Slots = int(min(int64(wanted), max(1, (m.OpenFiles-baseOpenFiles)/openFilesPerSlot)))
	}
	return func() {
		if c.Slots < wanted {
			c.Log.Warn().Int64("limit", m.OpenFiles).Int("needed", baseOpenFiles+openFilesPerSlot*wanted).Int("slots", c.Slots).
				Msg("using fewer slots, because the limit on open files is too low; raise ulimit -n, or LimitNOFILE in the systemd unit")
		}
		if 0 < m.Processes && m.Processes < int64(c.Slots) {
			c.Log.Warn().Int64("limit", m.Processes).Int("slots", c.Slots).
				Msg("the limit on processes is below the number of slots; raise ulimit -u, or TasksMax in the systemd unit")
		}
	}
}
