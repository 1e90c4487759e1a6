package zkserver

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/zkserver/command"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/gctune"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/wal"
)

// Open takes the data directory and the port and recovers the state. No client
// is served before [Server.Run]. The error says in one line what is wrong: a
// directory in use or damaged, an address in use. A Server that is never run
// must be closed.
func Open(cfg Config) (*Server, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	cfg = cfg.withinFiles(fileLimit())
	if !cfg.OwnProcess {
		return open(cfg, nil)
	}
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
		noisy:        inBursts(cfg.Log),
		clients:      inBursts(cfg.Log),
		expiries:     inBursts(cfg.Log),
		listener:     l,
		connLimit:    newConnLimit(cfg.MaxConns, cfg.MaxConnsPerAddr),
		syncs:        newSyncs(),
		linearizable: cfg.LinearizableReads && !cfg.Ensemble.alone(),
		input:        newInput(cfg.MaxInput),
		connsDone:    make(chan struct{}),
		nodeEnded:    make(chan struct{}),
		words:        operators.NewWords(cfg.Words),
	}
	s.recovering.Store(true)
	if err := s.openState(); err != nil {
		s.closeListeners()
		return nil, err
	}
	return s, nil
}

// standaloneInlineBytes is the [ensemble.Config].InlineBytes of a standalone server. It enables the group commit
// delay, which lets clients that each wait for a reply share one sync. With six such clients and a sync of 1 ms, a
// write takes 1.1 ms instead of 1.9 ms (measured in virtual time by the tests of package ensemble).
// "mw bench server --only set --in-flight 1" runs this workload.
const standaloneInlineBytes = 16 << 10

// openState opens the other listeners, and then the log, from which it recovers the
// state.
func (s *Server) openState() error {
	cfg := &s.cfg
	if err := s.openListeners(); err != nil {
		return err
	}
	transport, err := s.openTransport()
	if err != nil {
		return err
	}
	s.replica = newReplica(cfg.MaxWatchesPerConn, &s.held, s.clock)
	inlineBytes := 0
	if cfg.Ensemble.alone() {
		inlineBytes, s.replica.directSends = standaloneInlineBytes, standaloneDirectSends
	}
	s.replica.allWatches = cfg.MaxWatches
	s.replica.quotaLog = inBursts(cfg.Log)
	s.replica.onExpiry = s.onExpired
	s.node, err = ensemble.Open(ensemble.Config{
		Dir:             cfg.Dir,
		Machine:         instrumentedMachine{s.replica, &s.stats, &s.recovering},
		Members:         cfg.Ensemble.list(),
		Number:          cfg.Ensemble.Number,
		Join:            cfg.Ensemble.Join,
		Transport:       transport,
		Hear:            s.receiveReport,
		GuestAt:         cfg.Ensemble.mayAnswer,
		Check:           command.Check,
		ListVersion:     s.replica.listVersion,
		Version:         cmp.Or(cfg.version, command.Version),
		RaiseTo:         cmp.Or(cfg.version, command.Needed(cfg.rules())),
		Log:             cfg.Log,
		SegmentBytes:    cfg.SegmentBytes,
		SnapshotBytes:   cfg.SnapshotBytes,
		SnapshotEntries: cfg.SnapshotEntries,
		InlineBytes:     inlineBytes,
		MaxCommandBytes: int64(cfg.MaxFrame + commandRoom),
		FS:              instrumentedFS{FS: cmp.Or(cfg.FS, wal.OS), stats: &s.stats, slow: cfg.SlowSync, log: s.noisy},
	})
	if err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	s.writes, s.member = s.node, s.node
	s.replica.origin, s.replica.origins = s.node.Origin(), s.node.Origin
	return nil
}

// Close releases the port and the data directory. Run does it by itself.
func (s *Server) Close() error {
	s.gc.Stop()
	return errors.Join(s.closeListeners(), s.node.Close())
}
