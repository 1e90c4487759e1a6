package zkserver

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/sys/certexpiry"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
)

// Run serves clients until ctx ends, and then returns nil. It returns an error if the disk fails,
// even during shutdown. Before returning, it stops all of its goroutines, closes the listeners and
// unlocks the data directory. The exception is a goroutine that is blocked on a hung disk: it is
// abandoned and keeps the directory locked. Sessions survive, so clients can reconnect to the next
// Server on the same directory.
//
// Run starts these goroutines:
//
//	runNode          replicates and applies commands
//	inventory.Serve  serves the HTTP monitoring endpoints
//	acceptLoop       starts two goroutines per connection
//	contactLoop      sends heartbeat reports; disconnects clients without a leader
//	quorumLoop       confirms the contact with a quorum, if there is a SyncLimit
//	watchRole        measures periods without a leader
//	expireLoop       expires sessions
//	expireNodesLoop  removes containers and TTL znodes
//	maintenanceLoop  disconnects stalled clients and frees buffers
//	certCheckLoop    disconnects clients that a changed CA rejects
//	runSyncs         confirms syncs and linearizable reads with the leader
//	serveControl     serves the control socket
//
// A standalone server accepts connections only after recovery. A member's recovery may have to wait
// for a quorum, so it accepts connections immediately, answers four-letter words and rejects
// sessions until it is ready.
func (s *Server) Run(ctx context.Context) error {
	defer s.Close()
	g, running := errgroup.WithContext(ctx)
	start := func(loop func(context.Context) error) { g.Go(func() error { return loop(running) }) }
	start(s.runNode)
	start(func(ctx context.Context) error { s.endpoints.Serve(ctx); return nil })
	start(func(ctx context.Context) error {
		certexpiry.Watch(ctx, s.log, s.cfg.TLS.Cert, s.cfg.Ensemble.TLS.Cert, s.cfg.TLS.CA, s.cfg.Ensemble.TLS.CA)
		return nil
	})
	standalone := s.cfg.Ensemble.standalone()
	if !standalone {
		start(s.watchRole)
		start(s.acceptLoop)
		start(s.contactLoop)
		start(s.serveControl)
	}
	if s.hasSyncLimit() {
		start(s.quorumLoop)
	}
	start(func(ctx context.Context) error {
		if err := s.awaitRecovery(ctx); err != nil {
			return stopCause(ctx, err)
		}
		s.warnIfMembersDiffer(s.members(), s.node.ListIsNew(ctx))
		s.recovering.Store(false)
		s.log.Info().Stringer("addr", s.Addr()).Msg("serving clients")
		start(func(ctx context.Context) error { return stopCause(ctx, ignoreIfDone(ctx, s.expireLoop(ctx))) })
		start(s.maintenanceLoop)
		start(s.certCheckLoop)
		start(func(ctx context.Context) error { return ignoreIfDone(ctx, s.expireNodesLoop(ctx)) })
		start(s.runSyncs)
		if standalone {
			start(s.serveControl)
			start(s.acceptLoop)
		}
		return nil
	})
	if err := g.Wait(); err != nil && (ctx.Err() == nil || errors.Is(err, ensemble.ErrDisk) || errors.Is(err, ensemble.ErrHangs)) {
		return fmt.Errorf("zkserver: %w", err)
	}
	return nil
}

// awaitRecovery blocks until every write acknowledged before the last shutdown is applied, and the
// secret for session passwords exists.
func (s *Server) awaitRecovery(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.node.Ready():
	}
	if !s.replica.hasSecret() {
		secret := make([]byte, 32)
		rand.Read(secret)
		// If several members propose a secret, the first one wins.
		cmd := command.Command{Kind: command.SetSecret, Secret: secret}
		if err := s.writes.Enqueue(ctx, ensemble.Proposal{Data: cmd.Append(nil), Reserved: true}); err != nil {
			return err
		}
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.replica.secretReady:
		return nil
	}
}

// stopCause returns err, unless err is ensemble.ErrStopped. In that case it waits until ctx ends
// and returns the reason why the node stopped.
func stopCause(ctx context.Context, err error) error {
	if !errors.Is(err, ensemble.ErrStopped) {
		return err
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

// shutdownTimeout is how long the ensemble.Node may keep running after the context of [Server.Run]
// has ended.
const shutdownTimeout = 5 * time.Second

// runNode runs the server's [ensemble.Node] until ctx ends. It then keeps the node running long
// enough to transfer leadership, answer pending requests and write a snapshot. The snapshot is
// optional; it speeds up the next start.
func (s *Server) runNode(ctx context.Context) error {
	longer, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer close(s.nodeEnded)
	defer context.AfterFunc(ctx, func() {
		limit, cancel := context.WithTimeout(longer, shutdownTimeout)
		defer cancel()
		if !s.cfg.Ensemble.standalone() {
			s.transferLeadership(limit)
		}
		s.awaitConns(limit)
		s.checkpoint(limit)
		end(context.Cause(ctx))
	})()
	return s.node.Run(longer)
}

// checkpoint writes a snapshot. During recovery it does nothing, because waiting for the recovery
// could delay shutdown for a long time.
func (s *Server) checkpoint(ctx context.Context) {
	if s.recovering.Load() {
		return
	}
	if err := s.node.Checkpoint(ctx); err != nil {
		s.log.Debug().Err(err).Msg("no snapshot written at shutdown")
	}
}

// transferTimeout limits the wait for a leadership transfer.
const transferTimeout = time.Second

// transferLeadership makes another member the leader, so that the other members' clients need not
// wait for an election.
func (s *Server) transferLeadership(ctx context.Context) {
	if !s.node.Role().Leading {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := s.node.HandOver(ctx); err != nil {
		s.log.Warn().Err(err).Msg("leadership transfer failed, the other members will hold an election")
	}
}

// awaitConns blocks until all connections have drained and closed, or for drainTimeout. See
// conn.drain.
func (s *Server) awaitConns(ctx context.Context) {
	if s.recovering.Load() {
		return // no client has a session yet
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	select {
	case <-s.connsDone:
	case <-ctx.Done():
	}
}

// runSyncs confirms syncs. It returns when the node has stopped, or when ctx has ended and the last
// connection is closed.
func (s *Server) runSyncs(ctx context.Context) error {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		select {
		case <-s.connsDone:
		case <-s.nodeEnded:
		}
		cancel()
	})()
	err := ignoreIfDone(longer, s.syncs.run(longer, s.confirm))
	if errors.Is(err, ensemble.ErrStopped) {
		return nil // runNode returns the cause
	}
	return err
}

// ignoreIfDone returns err, or nil if ctx has ended.
func ignoreIfDone(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}
