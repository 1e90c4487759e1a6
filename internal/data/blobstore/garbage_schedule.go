package blobstore

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/async"
)

func (v *Service) requestCollection() {
	async.Wake(v.collect)
}

// collectInterval is the time between garbage collections.
const collectInterval = 10 * time.Minute

// runCollector collects garbage periodically, on request, and after "mw rm", until ctx is done.
func (v *Service) runCollector(ctx context.Context) {
	c := newCollector(v.s)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { v.keepClaim(ctx, c.claimant) })
	removals := v.s.FollowChildren(ctx, records.RemovalsPath)
	lastRemoval := (<-removals).Stat.Pzxid
	timer := time.NewTimer(time.Minute)
	defer timer.Stop()
	for removed := false; ; {
		select {
		case listing, ok := <-removals:
			if !ok {
				return
			}
			if listing.Stat.Pzxid != lastRemoval && !removed {
				timer.Reset(10 * time.Second) // one collection covers a series of removals
				removed = true
			}
			lastRemoval = listing.Stat.Pzxid
			continue
		case <-v.collect:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		store := v.store.Load()
		if store == nil {
			timer.Reset(collectInterval)
			continue
		}
		began := time.Now()
		err := c.runIfDue(ctx, store, removed)
		if errors.Is(err, errBusy) {
			timer.Reset(time.Second)
			continue
		}
		if err != nil && ctx.Err() == nil {
			v.log.Warn().Err(err).Msg("garbage collection of the blob store failed")
		}
		removed = false
		timer.Reset(collectInterval)
		_ = async.Sleep(ctx, min(time.Since(began), time.Minute)) // leaves the servers time for other work
	}
}

// keepClaim responds to challenges until ctx is done. It also renews the claim when a master starts
// to serve the store, which reveals whether that master has only a copy of the directory.
func (v *Service) keepClaim(ctx context.Context, m *claimant) {
	servers := v.s.FollowChildren(ctx, serversPath)
	tick := time.NewTicker(challengePoll)
	defer tick.Stop()
	for logged := ""; ; {
		step := m.poll
		select {
		case _, ok := <-servers:
			if !ok {
				return
			}
			step = m.confirm
		case <-tick.C:
		}
		store := v.store.Load()
		if store == nil {
			continue
		}
		c, err := step(ctx, store)
		if err != nil || c.Lost == logged { // the next collection reports a lasting error
			continue
		}
		if logged = c.Lost; logged != "" {
			v.log.Warn().Str("store", store.root.URL).Str("err", c.suspension()).Msg("this cluster may not delete blobs")
		}
	}
}
