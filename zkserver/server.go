package zkserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/gctune"
	"github.com/mwqueue/mw/zkserver/internal/tcp"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wal"
)

// A Server is a standalone ZooKeeper-compatible server, or one member of an ensemble.
type Server struct {
	cfg   Config
	rules tree.Rules    // attached to the commands that this member proposes
	start time.Time     // the zero point of Server.clock
	gc    *gctune.Tuner // nil unless Config.OwnProcess

	// The log field is not rate-limited, but the other loggers are. Each has its own limit, so that
	// a flood in one does not silence the others.
	log       zerolog.Logger
	floodLog  zerolog.Logger // for events that anyone can trigger repeatedly
	connLog   zerolog.Logger // parent of the per-connection loggers
	expiryLog zerolog.Logger // for session expiries

	listener    net.Listener    // nil with TLS.Only
	tlsListener net.Listener    // nil without a dedicated TLS port
	certs       *certs.Reloader // nil without TLS
	gate        *socket.Gate    // nil with Config.Shared or Config.HasAccessFile
	peers       net.Listener    // accepts the other members; nil on a standalone server
	endpoints   *operators.Endpoints

	// Replication and the replicated state.
	node    *ensemble.Node
	writes  proposer // the node field, unless a test or a Memory server replaces it
	member  member   // the node field, unless a test or a Memory server replaces it
	replica *replica

	transport *tcp.Transport // nil on a standalone server

	// State shared by all connections.
	connLimit    *connLimit
	syncs        *syncBatcher
	linearizable bool         // reads wait for the leader's confirmation, like syncs
	pendingBytes atomic.Int64 // total size of the pending requests
	output       atomic.Int64 // approximate total size of the buffered output
	input        inputBudget  // limits the memory for receiving large requests
	paused       atomic.Bool  // the output has exceeded Config.MaxOutput, so maintenanceLoop must wake the paused connections

	// The fields below track contact with the leader or, on the leader, with the followers.
	service       atomic.Int32      // a serviceMode
	leaderContact time.Time         // time of the last contact with a leader; owned by contactLoop
	quorumContact atomic.Int64      // server clock time at which a quorum last confirmed the leader
	confirmQuorum chan struct{}     // capacity 1; contactLoop sends, quorumLoop receives
	reporter      heartbeatReporter // owned by contactLoop
	slowConfirmed bool              // the last leadership confirmation succeeded, but slowly; owned by expireLoop

	recovering atomic.Bool   // the log has not been replayed yet
	connsDone  chan struct{} // closed when the server has stopped accepting and the last connection is closed
	nodeEnded  chan struct{} // closed when the node has stopped applying commands

	stats operators.Stats
	words *operators.Words
}

// A proposer submits commands for replication. Each caller's commands are applied in call order, or
// not at all. Enqueue retains p.Data, and blocks while the backlog is full. If it returns
// ensemble.ErrDiskFull, the command was not accepted. Commands that manage sessions set p.Reserved,
// which lets them use reserved disk space.
type proposer interface {
	Enqueue(ctx context.Context, p ensemble.Proposal) error
}

// member is the part of [ensemble.Node] that provides leadership state and communication with the
// leader.
type member interface {
	Role() ensemble.Role
	RoleChanged() <-chan struct{}
	Tell(b []byte) *ensemble.UnloggedMessage
	Heard() time.Time
	DiskHangs() time.Duration
	ReadIndex(ctx context.Context) error
}

// Addr returns the plaintext client address, or the TLS address if TLS.Only is set.
func (s *Server) Addr() net.Addr {
	if s.listener == nil {
		return s.tlsListener.Addr()
	}
	return s.listener.Addr()
}

// clock returns the monotonic time since the server was opened.
func (s *Server) clock() time.Duration { return time.Since(s.start) }

// clockAt converts a value of [Server.clock] to a time.Time.
func (s *Server) clockAt(d time.Duration) time.Time { return s.start.Add(d) }

// rateLimited returns a logger that writes at most ten lines per second. Each returned logger has
// its own limit.
func rateLimited(l zerolog.Logger) zerolog.Logger {
	return l.Sample(&lockedSampler{burst: zerolog.BurstSampler{Burst: 10, Period: time.Second}})
}

// A lockedSampler is an exact [zerolog.BurstSampler]. Without the lock, a goroutine that is delayed at the start of a
// period resets the count a second time.
type lockedSampler struct {
	mu    sync.Mutex
	burst zerolog.BurstSampler
}

func (s *lockedSampler) Sample(level zerolog.Level) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.burst.Sample(level)
}

// Open locks the data directory, opens the listeners and recovers the state. Clients are not served
// until [Server.Run] is called. Open fails if the directory is in use or damaged, or if an address
// is in use. A Server that is never run must be closed.
func Open(cfg Config) (*Server, error) {
	cfg, err := cfg.fitMemory().withDefaults()
	if err != nil {
		return nil, err
	}
	cfg = cfg.limitConnsToFiles(fileLimit())
	if !cfg.OwnProcess {
		return open(cfg, nil)
	}
	collectBelowCgroupLimit()
	gc := gctune.Pause()
	s, err := open(cfg, gc)
	if err != nil {
		gc.Stop()
		return nil, err
	}
	gc.Start()
	return s, nil
}

func open(cfg Config, gc *gctune.Tuner) (*Server, error) {
	l, err := listen(cfg)
	if err != nil {
		return nil, err
	}
	s := &Server{
		cfg:          cfg,
		rules:        cfg.rules(),
		start:        time.Now(),
		gc:           gc,
		log:          cfg.Log,
		floodLog:     rateLimited(cfg.Log),
		connLog:      rateLimited(cfg.Log),
		expiryLog:    rateLimited(cfg.Log),
		listener:     l,
		gate:         socket.NewGate(socket.Sharing{Everyone: cfg.Shared || cfg.HasAccessFile, Group: cfg.SharedGroup}, cfg.Log),
		connLimit:    newConnLimit(cfg.MaxConns, cfg.MaxConnsPerAddr),
		syncs:        newSyncBatcher(),
		linearizable: cfg.LinearizableReads && !cfg.Ensemble.standalone(),
		input:        newInputBudget(cfg.MaxInput),
		connsDone:    make(chan struct{}),
		nodeEnded:    make(chan struct{}),
		words:        operators.NewWords(cfg.Words),
	}
	s.confirmQuorum = make(chan struct{}, 1)
	s.recovering.Store(true)
	if err := s.openState(); err != nil {
		s.closeListeners()
		return nil, err
	}
	return s, nil
}

// standaloneInlineBytes is the [ensemble.Config].InlineBytes of a standalone server. It enables the
// group commit delay, which lets several synchronous clients share one disk sync. With six such
// clients and a sync of 1 ms, a write takes 1.1 ms instead of 1.9 ms (measured in virtual time by
// the tests of package ensemble). "mw bench server --only set --in-flight 1" runs this workload.
const standaloneInlineBytes = 16 << 10

// openState opens the remaining listeners and then the log, from which it recovers the state.
func (s *Server) openState() error {
	cfg := &s.cfg
	if err := s.openListeners(); err != nil {
		return err
	}
	transport, err := s.openTransport()
	if err != nil {
		return err
	}
	s.replica = newReplica(&s.pendingBytes, s.clock)
	inlineBytes := 0
	if cfg.Ensemble.standalone() {
		inlineBytes, s.replica.directSends = standaloneInlineBytes, standaloneDirectSends
	}
	s.replica.quotaLog = rateLimited(cfg.Log)
	s.replica.onExpiry = s.onExpired
	s.node, err = ensemble.Open(ensemble.Config{
		Dir:             cfg.Dir,
		Machine:         instrumentedMachine{s.replica, &s.stats, &s.recovering},
		Members:         cfg.Ensemble.list(),
		Number:          cfg.Ensemble.Number,
		Join:            cfg.Ensemble.Join,
		Predecessor:     cfg.Ensemble.Predecessor,
		Transport:       transport,
		Hear:            s.receiveReport,
		GuestAt:         cfg.Ensemble.mayAnswerGuest,
		Check:           command.Check,
		ListVersion:     s.replica.listVersion,
		Version:         cmp.Or(cfg.version, command.Latest()),
		RaiseTo:         cmp.Or(cfg.version, command.Needed(cfg.rules())),
		StepVersion:     command.ClockStepVersion,
		Now:             cfg.Now,
		Log:             cfg.Log,
		SegmentBytes:    cfg.SegmentBytes,
		SnapshotBytes:   cfg.SnapshotBytes,
		SnapshotEntries: cfg.SnapshotEntries,
		InlineBytes:     inlineBytes,
		MemoryLimit:     cfg.MemoryLimit,
		MaxCommandBytes: int64(cfg.MaxFrame + commandOverhead),
		FS:              instrumentedFS{FS: cmp.Or(cfg.FS, wal.OS), stats: &s.stats, slow: cfg.SlowSync, log: s.floodLog},
	})
	if err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	s.writes, s.member = s.node, s.node
	s.replica.memoryLimits = s.node.MemoryLimits
	s.replica.origin, s.replica.origins = s.node.Origin(), s.node.Origin
	return nil
}

// Close closes the listeners and unlocks the data directory. Run calls it before returning.
func (s *Server) Close() error {
	s.gc.Stop()
	return errors.Join(s.closeListeners(), s.node.Close())
}
