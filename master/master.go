package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/sys/certexpiry"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/master/internal/history"
)

// Master is one candidate in the leader election. Run several for high availability: one leads, and
// the others stand by.
type Master struct {
	cfg      Config
	log      zerolog.Logger
	listener net.Listener

	// advertised is the listener's externally reachable address, which is published in /master.
	advertised string

	page    http.Handler // see ServePage; may be nil
	api     string       // see AdvertiseAPI
	created time.Time

	// The views channel carries requests for a [View] from the HTTP server to the event loop that
	// owns the scheduler. It is unbuffered; each reply channel has room for one reply.
	views chan chan<- View

	gate *socket.Gate // guards the paths that reveal names; nil if the listener is guarded

	// The loads channel works like the views channel, but carries requests for metrics. Only a
	// leader replies.
	loads    chan chan<- load
	counters counters
	blobs    atomic.Pointer[blobstore.Service] // of the latest session; set before the first term

	briefTerms atomic.Int32 // see silenceDetector

	// Each of these fields ensures that a warning is logged only once. The warnings are: ZooKeeper
	// allows only short sessions, a worker cannot be reached directly, and the active master cannot
	// be reached directly.
	firstSession, workerUnreachable, masterUnreachable sync.Once
}

// New validates the configuration and opens the HTTP port. The caller must call Run, which closes
// the port.
func New(cfg Config) (*Master, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	l := cfg.Listener
	if l == nil {
		if l, err = socket.ListenInRange(cfg.Listen, cfg.Ports); err != nil {
			return nil, fmt.Errorf("master: %w", err)
		}
	}
	sharing := socket.Sharing{Everyone: cfg.Shared, Group: cfg.SharedGroup, HasAccessFile: cfg.Coordinator.Identities != nil}
	gate := socket.NewGate(sharing, cfg.Log)
	if err := gate.Check(l.Addr()); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if !sharing.HasAccessFile { // The gate then guards the whole port, because the sign-in link grants more.
		l, gate = gate.Restrict(l), nil
	}
	return &Master{
		gate:       gate,
		cfg:        cfg,
		log:        cfg.Log.With().Str("role", "master").Logger(),
		listener:   l,
		created:    time.Now().UTC().Truncate(time.Second),
		advertised: coordinator.Advertise(l.Addr()),
		views:      make(chan chan<- View),
		loads:      make(chan chan<- load),
	}, nil
}

// Addr returns the address of the HTTP server.
func (m *Master) Addr() net.Addr { return m.listener.Addr() }

// Run takes part in leader elections until ctx is done, and reconnects whenever its session is
// lost. When ctx is done, it finishes the writes in flight, resigns so that a standby takes over
// immediately, and returns nil. Any error that it returns is permanent. Run may be called only
// once.
func (m *Master) Run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	server := m.serve(&wg, stop)
	defer server.Close()
	watching, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	wg.Go(func() {
		certexpiry.Watch(watching, m.cfg.Log, m.cfg.KeyFile, m.cfg.CertFile, m.cfg.CAFile, m.cfg.APICertFile)
	})

	var pause coordinator.Backoff
	for {
		began := time.Now()
		s, err := coordinator.Connect(ctx, m.cfg.Coordinator)
		if err == nil {
			err = m.runSession(ctx, s)
		}
		switch {
		case errors.Is(context.Cause(ctx), errServe):
			return context.Cause(ctx)
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return fmt.Errorf("master: %w", err)
		}
		if time.Since(began) > shortSession {
			pause.Reset()
		}
		_ = pause.Wait(ctx) // if ctx is done, the next Connect fails
	}
}

// shortSession is how long a session must last to reset the reconnect backoff.
const shortSession = 10 * time.Second

// runSession runs the master on one session, and then closes the session. It returns nil unless the
// error is permanent.
func (m *Master) runSession(ctx context.Context, s *coordinator.Session) error {
	m.firstSession.Do(s.WarnIfShort)
	err := m.campaign(ctx, s)
	lost := s.Context().Err()
	if closing := s.Close(); closing != nil {
		m.log.Debug().Err(closing).Msg("cannot close the session")
	}
	switch {
	case ctx.Err() != nil:
		return nil
	case lost != nil, errors.Is(err, errNewSession), errors.Is(err, coordinator.ErrTryLater):
		m.log.Warn().Str("session", s.Name()).Err(err).Msg("session over, reconnecting")
		return nil
	}
	return err
}

// errNewSession makes the master open a new session, because the state of the current session is
// uncertain.
var errNewSession = errors.New("master: session given up")

// Config configures a master. The zero value of a field selects its default.
type Config struct {
	// Coordinator configures the connection to ZooKeeper. Its SessionTimeout defaults to
	// [coordinator.LongTimeout].
	Coordinator coordinator.Config

	// Listen is the address of the HTTP server. The active master publishes it in /master. Default:
	// 127.0.0.1:0, a free port.
	Listen string

	// Shared lets every account on this machine connect to the HTTP server. By default, a port on loopback admits only
	// this process's account, root and the members of the Unix group SharedGroup. An access file adds service accounts.
	Shared      bool
	SharedGroup string

	// Advertise is the host name or IP address at which other machines reach the port for direct
	// connections. Default: the local address of the connection to ZooKeeper.
	Advertise string

	// Ports is a range such as "7200-7299". Listeners without a fixed port use a port from this range.
	// Default: any free port.
	Ports string

	// Listener, if not nil, is used instead of listening on the Listen address. The Master closes
	// it.
	Listener net.Listener

	// Retention is how long a finished task keeps its own znodes before it moves to the history.
	// Default: 1 h.
	Retention time.Duration

	// RetainTasks is how many finished tasks keep their own znodes. Beyond this number, the oldest
	// tasks move to the history early. There are two exceptions. Every task keeps its znodes for a
	// few seconds, so that clients that do not read the history can see its status. During a burst,
	// up to 10,000 extra tasks keep their znodes. Default: 10,000.
	RetainTasks int

	// MemoryBudget limits everything that the servers hold, in bytes. Clients reject submits that would exceed it. It
	// can only lower the default of mw's servers, which is a quarter of the smallest server's memory limit. Default on
	// other servers: 2 GiB.
	MemoryBudget int64

	// History is how long finished tasks stay in the history. A negative value disables the
	// history, so that finished tasks are deleted instead. Default: 30 days.
	History time.Duration

	// HistoryTasks and HistoryBytes limit the size of the history. Beyond either limit, the tasks
	// with the lowest numbers are deleted, 256 at a time. Failures without a retry stay, and
	// can add half to each limit. Default: 100,000 tasks and 64 MiB of stored data.
	HistoryTasks int
	HistoryBytes int

	// MaxWaiting and MaxWaitingBytes limit the number and the total size of the waiting tasks in the
	// cluster. Clients reject submits that would exceed them. Default: 2,000,000 tasks of any size.
	MaxWaiting      int64
	MaxWaitingBytes int64

	// MaxLost is how many workers may die with a task before the task's status becomes "dead". The
	// first death counts even if the task has not started, so a value of 1 disables prefetching.
	// Default: 5.
	MaxLost int

	// KeyFile is the path of this process's private key, if it has one. "mw doctor" checks the
	// file's expiry and permissions.
	KeyFile string

	// CertFile is the path of this process's certificate, if it is not in KeyFile. The
	// certificate's expiry is logged and exported as a metric.
	CertFile string

	// CAFile is the path of the trusted CAs, if they are not in KeyFile. Their expiry is reported too.
	CAFile string

	// APICertFile is the path of the HTTP API's certificate, if it has its own. The master reports its
	// expiry like that of CertFile.
	APICertFile string

	// DefaultStore is a directory, as an absolute path, in which the master creates the cluster's blob store, unless
	// the cluster has ever had a store. Default: none.
	DefaultStore string

	// PassiveStore turns off the periodic probes and the garbage collection of the blob store. It is for tests in virtual
	// time, in which a simulated month would otherwise take a million file operations.
	PassiveStore bool

	// Version is the program version to display. Default: none.
	Version string

	// Log receives the master's log messages. The zero Logger is silent.
	Log zerolog.Logger
}

func (c Config) withDefaults() (Config, error) {
	switch {
	case c.Retention < 0:
		return Config{}, fmt.Errorf("master: retention is %v, must not be negative", c.Retention)
	case c.RetainTasks < 0:
		return Config{}, fmt.Errorf("master: Config.RetainTasks is %d, must not be negative", c.RetainTasks)
	case c.MemoryBudget < 0:
		return Config{}, fmt.Errorf("master: Config.MemoryBudget is %d, must not be negative", c.MemoryBudget)
	case c.HistoryTasks < 0:
		return Config{}, fmt.Errorf("master: Config.HistoryTasks is %d, must not be negative", c.HistoryTasks)
	case c.HistoryBytes < 0:
		return Config{}, fmt.Errorf("master: Config.HistoryBytes is %d, must not be negative", c.HistoryBytes)
	case c.MaxWaiting < 0:
		return Config{}, fmt.Errorf("master: Config.MaxWaiting is %d, must not be negative", c.MaxWaiting)
	case c.MaxWaitingBytes < 0:
		return Config{}, fmt.Errorf("master: Config.MaxWaitingBytes is %d, must not be negative", c.MaxWaitingBytes)
	case c.MaxLost < 0:
		return Config{}, fmt.Errorf("master: Config.MaxLost is %d, must not be negative", c.MaxLost)
	}
	c.Coordinator.SessionTimeout = cmp.Or(c.Coordinator.SessionTimeout, coordinator.LongTimeout)
	c.Listen = cmp.Or(c.Listen, "127.0.0.1:0")
	c.Retention = cmp.Or(c.Retention, time.Hour)
	c.RetainTasks = cmp.Or(c.RetainTasks, 10_000)
	c.History = cmp.Or(c.History, 30*24*time.Hour)
	c.HistoryTasks = cmp.Or(c.HistoryTasks, 100_000)
	c.HistoryBytes = cmp.Or(c.HistoryBytes, 64<<20)
	c.MaxWaiting = cmp.Or(c.MaxWaiting, limits.DefaultBacklogTasks)
	c.MaxLost = cmp.Or(c.MaxLost, 5)
	return c, nil
}

func (c Config) history() history.Limits {
	return history.Limits{Age: max(0, c.History), Tasks: c.HistoryTasks, Bytes: c.HistoryBytes}
}
