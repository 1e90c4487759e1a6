package coordinator

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// Insist calls the write function, retries as long as that function returns [ErrTryLater], and
// returns the last result. The backoff grows from 50 ms to 3 s. If ctx or the session ends first,
// Insist returns the last error. It logs one warning before the first retry.
//
// Insist does not retry after [ErrUnknownOutcome], because only the caller can determine whether
// the write was executed.
func (s *Session) Insist(ctx context.Context, write func() error) error {
	return s.tr.insist(ctx, write)
}

// Backoff implements exponential backoff with jitter. Each delay is twice the previous delay, ±50
// %, so that clients that lost the same server do not reconnect simultaneously. The zero value is
// ready to use. A Backoff is not safe for concurrent use.
type Backoff struct {
	First time.Duration // initial delay; default 50 ms
	Most  time.Duration // maximum delay; default 3 s

	last time.Duration // the last delay without jitter; 0 before the first call of Next
}

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 3 * time.Second
)

// Next returns the next delay.
func (b *Backoff) Next() time.Duration {
	b.last = min(max(2*b.last, cmp.Or(b.First, minBackoff)), cmp.Or(b.Most, maxBackoff))
	return jitter(b.last)
}

// Reset restarts the backoff at the initial delay.
func (b *Backoff) Reset() { b.last = 0 }

// Wait sleeps for the next delay. If ctx ends first, Wait returns its cause.
func (b *Backoff) Wait(ctx context.Context) error { return async.Sleep(ctx, b.Next()) }

// jitter spreads d over ±50 %.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d+1) }

// insist implements [Session.Insist].
func (t *transport) insist(ctx context.Context, write func() error) error {
	var pause Backoff
	for {
		err := write()
		if !errors.Is(err, ErrTryLater) {
			return err
		}
		if pause.last == 0 {
			t.log.Warn().Err(err).Msg("service is temporarily rejecting writes, retrying")
		}
		if t.life.backoff(ctx, &pause) != nil {
			return err
		}
	}
}

// retryWrite implements [Session.Insist] for a write that returns a value.
func retryWrite[T any](ctx context.Context, t *transport, write func() (T, error)) (T, error) {
	var v T
	err := t.insist(ctx, func() (err error) {
		v, err = write()
		return err
	})
	return v, err
}

// readBackoff returns the backoff for retried reads. The first delay is short, because a read
// usually fails due to a lost connection, and transport.admit already waits for the next
// connection.
func readBackoff() Backoff { return Backoff{First: time.Millisecond} }
