package worker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/rs/zerolog"
)

// errTimeLimit is the cause of a stop at Config.TimeLimit.
var errTimeLimit = errors.New("worker: time limit reached")

// A lifetime ends a temporary worker at Config.IdleTimeout or Config.TimeLimit.
type lifetime struct {
	log zerolog.Logger

	// These fields are zero without a time limit.
	deadline time.Time     // when running tasks are stopped
	exitBy   time.Time     // when the worker stops waiting for them and for their uploads
	maxGrace time.Duration // the longest grace period that leaves time for uploads

	// These fields are owned by Worker.Run.
	idleTimeout time.Duration
	idleTimer   *time.Timer // nil until the worker is first idle
	isIdle      bool

	drain     chan struct{} // closed by startDrain; nil if the worker never drains by itself
	drainOnce sync.Once
}

// begin starts counting toward the time limit.
func (l *lifetime) begin(cfg *Config) {
	l.log, l.idleTimeout = cfg.Log, cfg.IdleTimeout
	if cfg.IdleTimeout > 0 || cfg.Ticket != "" {
		l.drain = make(chan struct{})
	}
	if s := cfg.previous; s != nil && !s.Deadline.IsZero() {
		l.deadline, l.exitBy, l.maxGrace = s.Deadline, s.ExitBy, s.MaxGrace
	} else if cfg.TimeLimit > 0 {
		end, shutdown := time.Now().Add(cfg.TimeLimit), hostinfo.ShutdownTime(cfg.TimeLimit, cfg.StopGrace)
		l.deadline, l.exitBy, l.maxGrace = end.Add(-shutdown), end.Add(-shutdown/10), max(shutdown/2, shutdown-30*time.Second)
	}
}

// limit calls run with a context that also ends at the deadline, and with a drain channel that also
// closes on startDrain. A stop at the deadline is not an error.
func (l *lifetime) limit(ctx context.Context, drain <-chan struct{}, run func(context.Context, <-chan struct{}) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if !l.deadline.IsZero() {
		defer time.AfterFunc(time.Until(l.deadline), func() {
			l.log.Info().Msg("the time limit is near; stopping running tasks and handing them back")
			stop(errTimeLimit)
		}).Stop()
	}
	if l.drain != nil {
		defer l.setIdle(false)
		go onDrain(ctx, drain, func() { l.startDrain("") }) // exits when limit returns
		drain = l.drain
	}
	err := run(ctx, drain)
	if errors.Is(context.Cause(ctx), errTimeLimit) {
		return nil
	}
	return err
}

// onDrain calls f when a drain is requested, unless ctx is done first.
func onDrain(ctx context.Context, drain <-chan struct{}, f func()) {
	select {
	case <-drain:
		f()
	case <-ctx.Done():
	}
}

// startDrain starts a graceful shutdown, and logs the reason unless it is empty.
func (l *lifetime) startDrain(reason string) {
	l.drainOnce.Do(func() {
		if reason != "" {
			l.log.Info().Msg(reason + "; shutting down")
		}
		close(l.drain)
	})
}

// setIdle records whether the worker is without running attempts.
func (l *lifetime) setIdle(idle bool) {
	if l.idleTimeout == 0 || idle == l.isIdle {
		return
	}
	switch l.isIdle = idle; {
	case !idle:
		l.idleTimer.Stop()
	case l.idleTimer == nil:
		l.idleTimer = time.AfterFunc(l.idleTimeout, func() { l.startDrain("idle for " + l.idleTimeout.String()) })
	default:
		l.idleTimer.Reset(l.idleTimeout)
	}
}

// isTooShortFor reports whether the attempt could still be within its timeout at the deadline. The
// master applies the same rule, but time passes between an assignment and its start.
func (l *lifetime) isTooShortFor(a *attempt) bool {
	return !l.deadline.IsZero() && time.Duration(a.spec.Timeout) > time.Until(l.deadline)
}

// capGrace shortens a command's grace period so that it ends before the time limit.
func (l *lifetime) capGrace(grace time.Duration) time.Duration {
	if l.deadline.IsZero() {
		return grace
	}
	return min(grace, l.maxGrace)
}

// uploadTime returns how long one upload of a stopped attempt may take. After the deadline, a quarter
// of the remaining time is reserved for the attempt's next upload and its report.
func (l *lifetime) uploadTime(normal time.Duration) time.Duration {
	if l.deadline.IsZero() || time.Now().Before(l.deadline) {
		return normal
	}
	return time.Until(l.exitBy) * 3 / 4
}

// stopTimeout returns how long a stopping worker waits for its attempts. At the time limit, uploads
// get all the remaining time.
func (l *lifetime) stopTimeout(cause error, normal time.Duration) time.Duration {
	if errors.Is(cause, errTimeLimit) {
		return time.Until(l.exitBy)
	}
	return normal
}
