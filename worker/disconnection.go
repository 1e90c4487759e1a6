package worker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

// A command with a disconnection tolerance outlives its session. Its instance is suspended instead of closed,
// and registers under the same name in the next session; see rejoin.go. The assignment, the fencing token and
// the attempt's credential therefore stay valid.
//
// The command receives no signal while a reconnection can still save it. The guard decides to stop it at the end of
// the tolerance, and records that decision before it sends SIGTERM, so the exit never counts as a success.

// errDisconnected is the cause with which a command is stopped at the end of its tolerance.
var errDisconnected = errors.New("the worker was disconnected for longer than the task tolerates (--lost-after)")

// tolerance returns how long the attempt's command may outlive its lease.
func (w *Worker) tolerance(a *attempt) guard.Tolerance {
	limit := max(0, time.Duration(a.assigned.LostAfter))
	return guard.Tolerance{Kill: limit, Grace: min(w.grace(a), limit)}
}

// survives reports whether the assignment's attempt continues when the session is lost.
func (a *assignment) survives() bool { return a.launched.Load() && a.attempt.assigned.LostAfter > 0 }

// context returns the context of the assignment's attempt. It ends with the session, unless the attempt survives.
func (a *assignment) context(live context.Context) (context.Context, context.CancelCauseFunc) {
	if a.attempt.assigned.LostAfter <= 0 {
		return context.WithCancelCause(live)
	}
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(live))
	stop := context.AfterFunc(live, func() {
		if !a.survives() {
			cancel(context.Cause(live))
		}
	})
	return ctx, func(cause error) { stop(); cancel(cause) }
}

// interruptRuns cancels the attempts that do not survive the end of the session, and counts the others.
func (i *instance) interruptRuns(cause error) (survivors int) {
	mayRejoin := errors.Is(cause, coordinator.ErrSessionLost) && !errors.Is(cause, errDeregistered)
	for a, cancel := range i.runs {
		if mayRejoin && a.survives() {
			survivors++
		} else {
			cancel(cause)
			i.w.commands.killSurvivor(a)
		}
	}
	return survivors
}

// suspend keeps an instance for the next session. Its commands' tolerances count from leaseEnd.
func (i *instance) suspend(leaseEnd time.Time) {
	i.slots.draining = false // The next event loop applies a shutdown again.
	for _, a := range i.slots.assignments {
		if a.phase == unread {
			i.slots.forget(a)
		}
	}
	w := i.w
	w.suspended = i
	for _, c := range w.commands.all() {
		t := w.tolerance(c.attempt)
		if t.Kill == 0 {
			continue
		}
		w.disconnected.Add(1)
		// Revoke kills a guard that is stuck, and so cannot enforce the tolerance.
		i.timers = append(i.timers, time.AfterFunc(time.Until(leaseEnd)+t.Kill, func() { w.launcher.Revoke(i.number) }))
	}
}

// endSuspension forgets the suspended instance.
func (w *Worker) endSuspension() {
	for _, timer := range w.suspended.timers {
		timer.Stop()
	}
	w.suspended = nil
	w.disconnected.Store(0)
}

// stopSuspended gives the commands of a suspended instance their grace period when the worker stops.
func (w *Worker) stopSuspended() {
	i := w.suspended
	if i == nil {
		return
	}
	defer w.endSuspension()
	for deadline := time.After(i.stopRuns() + stopSlack); len(i.runs) > 0; {
		select {
		case <-w.ended.Ready:
			i.takeEnded()
		case <-deadline:
			return
		}
	}
}

// awaitReconnection delays a command that has exited during a disconnection, because its uploads need a session.
func (w *Worker) awaitReconnection(live context.Context, a *attempt, r *task.Attempt) {
	if a.assigned.LostAfter > 0 || a.adopted != nil {
		r.Ended = time.Now().UTC()
		a.limit.stop()
		w.lateResults.begin(a, r)
		_, _ = w.current.await(live) // An attempt that was stopped finishes without a session.
	}
}

// CheckLease implements [parent.LeaseHost]. A command with a tolerance waits until its worker has rejoined.
func (h parentHost) CheckLease(ctx context.Context) error {
	a, s := h.attempt, h.attempt.session
	maySurvive := a.assigned.LostAfter > 0 && h.w.cfg.Handlers[a.spec.Handler] == nil
	for pause := (coordinator.Backoff{First: minBackoff, Most: time.Second}); !a.moved.Load(); {
		if s != nil && time.Now().Before(s.Lease()) {
			return nil
		}
		if s != nil && !maySurvive { // An attempt that has survived a reload has no session of its own.
			return errLeaseEnded
		}
		err := pause.Wait(ctx)
		if err == nil {
			s, err = h.w.current.await(ctx)
		}
		if err != nil {
			return err
		}
	}
	return ErrMoved
}

// A sessionFeed provides the session in which the worker is registered. The zero value has no session.
type sessionFeed struct {
	mu      sync.Mutex
	session *coordinator.Session
	changed chan struct{} // closed by set; nil until await needs it
}

func (f *sessionFeed) set(s *coordinator.Session) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.session = s; f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

// await returns a live session, or the cause of ctx.
func (f *sessionFeed) await(ctx context.Context) (*coordinator.Session, error) {
	for ctx.Err() == nil {
		f.mu.Lock()
		if f.changed == nil {
			f.changed = make(chan struct{})
		}
		s, changed := f.session, f.changed
		f.mu.Unlock()
		if s != nil && s.Context().Err() == nil {
			return s, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil, context.Cause(ctx)
}

// retry repeats a request after temporary errors, in as many sessions as necessary, until ctx is done.
func (f *sessionFeed) retry(ctx context.Context, request func(*coordinator.Session) error) error {
	for pause := (coordinator.Backoff{First: minBackoff, Most: maxBackoff}); ; {
		s, err := f.await(ctx)
		if err != nil {
			return err
		}
		switch err = request(s); {
		case err == nil:
			return nil
		case s.Context().Err() != nil, errors.Is(err, coordinator.ErrBadVersion):
		case !attempts.IsTemporary(err) && !errors.Is(err, coordinator.ErrSessionLost), pause.Wait(ctx) != nil:
			return err
		}
	}
}
