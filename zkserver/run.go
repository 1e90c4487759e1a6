package zkserver

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/zkserver/command"
	"github.com/mwqueue/mw/zkserver/ensemble"
)

// Run serves clients until ctx ends, and then returns nil, or until the disk
// fails, even while it shuts down. It returns when everything it started has ended
// and the port and the data directory are released. Sessions live on: their clients
// may come back to the next Server on the same directory. A goroutine that hangs with
// the disk is left behind, and keeps the directory.
//
//	node    applies what is committed              ensemble.Node.Run
//	http    answers operators                      package operators
//	accept  two goroutines per connection          listen.go, serve.go
//	contact disconnects clients without a leader;  leader_contact.go, liveness.go
//	        reports to it whom this member heard
//	role    measures how long there is no leader   operators_ensemble.go
//	expire  closes sessions of silent clients      session_expiry.go
//	nodes   removes containers and TTL znodes      node_expiry.go
//	upkeep  cuts off clients that take nothing     pressure.go
//	trust   cuts off clients that new CAs refuse   tls.go
//	syncs   asks the leader for syncs, or reads    sync.go
//	control answers the programs of this user      control.go
//
// A server alone accepts no client before its state is complete. In an ensemble that
// may wait for a quorum, so a member accepts at once, to answer four-letter words and
// to turn clients away.
func (s *Server) Run(ctx context.Context) error {
	defer s.Close()
	g, running := errgroup.WithContext(ctx)
	start := func(loop func(context.Context) error) { g.Go(func() error { return loop(running) }) }
	start(s.runNode)
	start(func(ctx context.Context) error { s.endpoints.Serve(ctx); return nil })
	alone := s.cfg.Ensemble.alone()
	if !alone {
		start(s.watchRole)
		start(s.acceptLoop)
		start(s.contactLoop)
		start(s.serveControl)
	}
	start(func(ctx context.Context) error {
		if err := s.awaitState(ctx); err != nil {
			return whyStopped(ctx, err)
		}
		s.compareMembers(s.members(), s.node.ListIsNew(ctx))
		s.recovering.Store(false)
		s.log.Info().Stringer("addr", s.Addr()).Msg("serving clients")
		start(func(ctx context.Context) error { return whyStopped(ctx, ended(ctx, s.expireLoop(ctx))) })
		start(s.upkeepLoop)
		start(s.trustLoop)
		start(func(ctx context.Context) error { return ended(ctx, s.expireNodesLoop(ctx)) })
		start(s.runSyncs)
		if alone {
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

// awaitState returns when the state is complete: all that was acknowledged before
// the last stop is applied, and there is a secret for the passwords of sessions.
func (s *Server) awaitState(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.node.Ready():
	}
	if !s.replica.hasKey() {
		secret := make([]byte, 32)
		rand.Read(secret)
		cmd := command.Command{Kind: command.SetSecret, Secret: secret} // the first one counts
		if err := s.writes.Enqueue(ctx, ensemble.Proposal{Data: cmd.Append(nil), Reserved: true}); err != nil {
			return err
		}
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.replica.haveKey:
		return nil
	}
}

// whyStopped replaces the error of a loop that only noticed that the node has ended
// by the cause, for which it waits until ctx ends.
func whyStopped(ctx context.Context, err error) error {
	if !errors.Is(err, ensemble.ErrStopped) {
		return err
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

// shutdownTime bounds what the node does after ctx has ended.
const shutdownTime = 5 * time.Second

// runNode runs the node until ctx ends, and then for as long as it takes to hand the
// lead over, answer clients and write a snapshot. Without the snapshot nothing is
// lost, but the next start takes longer.
func (s *Server) runNode(ctx context.Context) error {
	longer, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer close(s.nodeEnded)
	defer context.AfterFunc(ctx, func() {
		limit, cancel := context.WithTimeout(longer, shutdownTime)
		defer cancel()
		if !s.cfg.Ensemble.alone() {
			s.handOver(limit)
		}
		s.awaitConns(limit)
		s.checkpoint(limit)
		end(context.Cause(ctx))
	})()
	return s.node.Run(longer)
}

// checkpoint writes a snapshot, unless the server is still applying its log: that may take long.
func (s *Server) checkpoint(ctx context.Context) {
	if s.recovering.Load() {
		return
	}
	if err := s.node.Checkpoint(ctx); err != nil {
		s.log.Debug().Err(err).Msg("no snapshot at the end")
	}
}

// handOverTime bounds the wait for another member to take the lead.
const handOverTime = time.Second

// handOver gives the lead to another member, so that clients of the others need
// not wait for an election.
func (s *Server) handOver(ctx context.Context) {
	if !s.node.Role().Leading {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	if err := s.node.HandOver(ctx); err != nil {
		s.log.Warn().Err(err).Msg("lead not handed over, the others will elect")
	}
}

// awaitConns returns when the clients have their answers and all connections are
// closed, or after drainTime: see conn.drain.
func (s *Server) awaitConns(ctx context.Context) {
	if s.recovering.Load() {
		return // there are none
	}
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	select {
	case <-s.connsDone:
	case <-ctx.Done():
	}
}

// runSyncs answers syncs as long as there are connections.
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
	err := ended(longer, s.syncs.run(longer, s.confirm))
	if errors.Is(err, ensemble.ErrStopped) {
		return nil // the node says why
	}
	return err
}

// ended returns err, or nil if ctx has ended.
func ended(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}
