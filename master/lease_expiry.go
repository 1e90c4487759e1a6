package master

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// expireLeases deletes the registrations of remote workers that stop their heartbeats. The scheduler
// then recovers their tasks as after an expired session. expireLeases returns when the term ends.
func expireLeases(s *coordinator.Session, term *coordinator.Term, log zerolog.Logger) {
	var wg sync.WaitGroup
	defer wg.Wait()
	watches := make(childJobs)
	s.WatchDirectory(term.Context(), coordinator.Directory{Path: records.LeaseDir}, func(u coordinator.DirectoryUpdate) {
		watches.stop(u.Removed)
		for _, instance := range u.Added {
			watches.start(term.Context(), &wg, instance, func(ctx context.Context) { watchLease(ctx, s, term, log, instance) })
		}
	})
}

// leaseLifetime returns how long an unchanged lease lasts. A worker stops its jobs when the TTL has passed. The
// margin lets its timer fire late, or its clock run slow, without two attempts of a task overlapping.
func leaseLifetime(ttl time.Duration) time.Duration { return ttl + ttl/40 }

// watchLease expires one lease once it has been unchanged for its lifetime. The time is measured on this
// master's clock, so a new master grants every worker a full TTL.
func watchLease(ctx context.Context, s *coordinator.Session, term *coordinator.Term, log zerolog.Logger, instance string) {
	var seen coordinator.Stat
	var expired <-chan time.Time
	for changes := s.FollowData(ctx, records.LeasePath(instance)); ; {
		select {
		case d, ok := <-changes:
			if !ok {
				return
			}
			if d.Exists && d.Stat.Mzxid != seen.Mzxid {
				seen, expired = d.Stat, time.After(leaseLifetime(records.ParseLease(d.Bytes).TTL()))
			}
		case <-expired:
			unchanged := coordinator.DeleteOp(records.LeasePath(instance), seen.Version)
			_, err := term.Commit(ctx, unchanged, coordinator.DeleteOp(task.WorkerPath(instance), coordinator.AnyVersion))
			if errors.Is(err, coordinator.ErrNoNode) { // The registration may have been deleted by hand.
				_, err = term.Commit(ctx, unchanged)
			}
			if err != nil {
				expired = time.After(time.Second)
				continue
			}
			log.Warn().Str("worker", instance).Msg("remote worker stopped its heartbeats; its lease has expired")
		}
	}
}
