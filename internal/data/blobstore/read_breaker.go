package blobstore

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/async"
)

// Each outage that closely follows another doubles these two times. A store that is merely slow therefore
// becomes usable, and a store that passes only the probe wastes little time.
const (
	readStallLimit = 5 * time.Second
	probeDelay     = 2 * time.Second

	maxDoublings = 4
	relapseTime  = 5 * time.Minute
)

// A ReadBreaker is a circuit breaker for the downloads of tasks. After [ReadBreaker.Trip], downloads fail
// immediately, until the store answers a probe. It is safe for concurrent use.
type ReadBreaker struct {
	*Client
	tripped chan struct{} // wakes Run; capacity 1
	changed func()

	mu        sync.Mutex // protects the fields below
	outage    error
	doublings int
	recovered time.Time
}

// NewReadBreaker returns a breaker that calls the changed function when an outage starts or ends.
func NewReadBreaker(c *Client, changed func()) *ReadBreaker {
	return &ReadBreaker{Client: c, tripped: make(chan struct{}, 1), changed: changed}
}

// Store is like [Client.PromptStore], but retries for the given time unless there is a known outage.
func (b *ReadBreaker) Store(patience time.Duration) blob.Store {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.outage != nil {
		patience = 0
	}
	return blob.Store{Backend: stallLimiter{b.Client, readStallLimit << b.doublings, b.outage}, Patience: patience}
}

// Outage returns the error that tripped the breaker, or nil if downloads are allowed.
func (b *ReadBreaker) Outage() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.outage
}

// Trip records a failed download, and reports whether it starts an outage.
func (b *ReadBreaker) Trip(err error) bool {
	defer b.changed()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.outage != nil {
		return false
	}
	b.outage, b.doublings = blob.Unavailable(err), min(b.doublings+1, maxDoublings)
	if time.Since(b.recovered) > relapseTime {
		b.doublings = 0
	}
	async.Wake(b.tripped)
	return true
}

// ProbeRead returns an error if the cluster has a store that does not answer a read within the limit.
func (c *Client) ProbeRead(ctx context.Context, limit time.Duration) error {
	_, err := c.PromptStore(limit).Has(ctx, blob.Key(inputsDir, blob.Sum(nil)))
	if errors.Is(err, ErrNoStore) {
		return nil
	}
	return err
}

// Run probes the store during outages, until ctx is done. Calls must not overlap.
func (b *ReadBreaker) Run(ctx context.Context) {
	for ctx.Err() == nil {
		b.mu.Lock()
		outage, delay := b.outage, probeDelay<<b.doublings
		b.mu.Unlock()
		if outage == nil {
			select {
			case <-b.tripped:
			case <-ctx.Done():
			}
		} else if async.Sleep(ctx, delay) == nil && b.ProbeRead(ctx, readStallLimit<<maxDoublings) == nil {
			b.mu.Lock()
			b.outage, b.recovered = nil, time.Now()
			b.mu.Unlock()
			b.changed()
		}
	}
}
