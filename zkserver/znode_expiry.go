package zkserver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/tree"
)

// expireNodesLoop removes emptied containers and expired TTL znodes while this member is the
// leader, until ctx ends. It only proposes removals; each znode is checked again when the command
// is applied.
func (s *Server) expireNodesLoop(ctx context.Context) error {
	for {
		sleep(ctx, s.cfg.SweepInterval)
		if ctx.Err() != nil {
			return nil
		}
		if !s.member.Role().Leading {
			continue
		}
		if err := s.expireNodes(ctx); err != nil {
			return fmt.Errorf("remove expired znodes: %w", err)
		}
	}
}

// expireNodes proposes the removal of all expired znodes. It is rate-limited, so that a large
// number of containers does not delay clients. If the disk is full, it stops until the next sweep.
func (s *Server) expireNodes(ctx context.Context) error {
	pause := time.Minute / time.Duration(s.cfg.SweepPerMinute)
	unused := s.cfg.UnusedContainers.Milliseconds()
	for _, path := range s.replica.expiredNodes(s.cfg.Now().UnixMilli(), unused) {
		start := time.Now()
		cmd := command.Command{Kind: command.ExpireNode, Node: tree.Expire{Path: path, Unused: unused}}
		err := s.writes.Enqueue(ctx, ensemble.Proposal{Data: cmd.Append(nil)})
		switch {
		case errors.Is(err, ensemble.ErrDiskFull):
			return nil
		case err != nil:
			return err
		}
		sleep(ctx, pause-time.Since(start))
	}
	return nil
}

// expiredNodes returns the paths of the znodes that can be removed at the given time. It locks one
// part of the tree at a time.
func (r *replica) expiredNodes(now, unused int64) (paths []string) {
	for part := range tree.Parts {
		r.mu.RLock()
		paths = append(paths, r.tree.Overdue(part, now, unused)...)
		r.mu.RUnlock()
	}
	return paths
}
