package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/container"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"
)

// errRequeued is the cause with which a requeue stops a command. The attempt counts as interrupted, so
// the task runs again without using a retry.
var errRequeued = errors.New("requeued on request")

// A commandTable holds the running commands, so that requests can reach them. The zero value is ready
// to use, and is safe for concurrent use.
type commandTable struct {
	workerDeadline time.Time     // see lifetime
	defaultGrace   time.Duration // see [Config].StopGrace

	mu      sync.Mutex
	running map[*runningCommand]struct{}
}

type runningCommand struct {
	*attempt
	launch    *launch         // nil for a Go handler
	ctx       context.Context // ends when the command must stop
	stop      context.CancelCauseFunc
	guests    guestSet
	requeued  bool  // guarded by commandTable.mu
	announced error // the cause of a stop that the spec's signal announces; guarded by commandTable.mu

	askedToExit atomic.Bool // see commandEnd
	signalTimer *time.Timer // sends the spec's signal; guarded by commandTable.mu
	killTimer   *time.Timer // shortens the grace period of a preemption; guarded by commandTable.mu
}

// kill sends SIGKILL to the command and to the steps that have joined it.
func (c *runningCommand) kill() {
	for _, cmd := range append(c.guests.all(), c.launch.cmd) {
		cmd.Kill()
	}
}

// all returns the running commands, without Go handlers.
func (t *commandTable) all() []*runningCommand {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Keys(t.running)), func(c *runningCommand) bool { return c.launch == nil })
}

// killSurvivor kills the assignment's command if the end of its lease does not.
func (t *commandTable) killSurvivor(a *assignment) {
	if !a.survives() {
		return
	}
	for _, c := range t.all() {
		if c.assignment == a {
			c.kill()
		}
	}
}

// wait is like the Wait method of the guard's command. In the meantime, the command receives its spec's signal and the
// actions that clients request.
func (t *commandTable) wait(ctx context.Context, a *attempt, l *launch, grace time.Duration) commandEnd {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	c := &runningCommand{attempt: a, launch: l, ctx: ctx, stop: stop}
	t.add(c)
	t.mu.Lock()
	a.assignment.launched.Store(true)
	var since time.Time
	if a.adopted != nil {
		since = a.adopted.savedAt
		c.askedToExit.Store(a.adopted.askedToExit)
		for _, cmd := range a.adopted.guests {
			c.guests.watch(ctx, cmd, grace)
		}
		close(a.adopted.waiting)
	}
	if !a.isShare {
		c.scheduleSignalLocked(c.deadline(), since)
	}
	t.mu.Unlock()

	end, cause := l.cmd.Wait(ctx, grace)
	// The task's command may have ended only because the guard has stopped the ranks of this share.
	if end.Revoked && a.assigned.LostAfter > 0 && (cause == nil || cause == errShareEnded) {
		cause = errDisconnected
	}
	stop(nil)
	end.Usage = sumUsage(end.Usage, c.guests.close())
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.running, c)
	c.scheduleSignalLocked(time.Time{}, since)
	if c.killTimer != nil {
		c.killTimer.Stop()
	}
	// A command may request its own requeue and then exit, even while it is being stopped for its timeout.
	if c.requeued && (cause == nil || errors.Is(cause, ErrTimedOut)) {
		cause = errRequeued
	}
	if c.announced != nil && (cause == nil || cause == errRequeued) {
		cause = c.announced
	}
	return commandEnd{End: end, cause: cause, askedToExit: c.askedToExit.Load()}
}

func (t *commandTable) add(c *runningCommand) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == nil {
		t.running = make(map[*runningCommand]struct{})
	}
	t.running[c] = struct{}{}
}

// addHandler returns a context for a Go handler that a preemption cancels. Other requests do not reach handlers.
func (t *commandTable) addHandler(ctx context.Context, a *attempt) (_ context.Context, remove func()) {
	ctx, stop := context.WithCancelCause(ctx)
	c := &runningCommand{attempt: a, stop: stop}
	t.add(c)
	return ctx, func() {
		stop(nil)
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.running, c)
	}
}

// signalDelay returns the time between a command's start and the signal that precedes its time limit.
// An immediate signal would kill the command before it has installed a handler.
func signalDelay(limit, before time.Duration) time.Duration {
	if before >= limit {
		return limit / 2
	}
	return limit - before
}

// apply performs a request on the commands of one worker instance.
func (t *commandTable) apply(instance string, r records.SignalRequest) (answer records.SignalAnswer) {
	if err := r.Check(); err != nil && r.Timeout == nil {
		return records.SignalAnswer{Error: err.Error()}
	}
	var toSignal []*runningCommand
	t.mu.Lock()
	for c := range t.running {
		switch {
		case c.instance != instance || string(c.task) != r.Task || !r.Covers(c.element):
		case c.launch == nil && (r.Timeout != nil || !r.IsPreemption()): // A Go handler has no process, and a fixed deadline.
		case r.Timeout != nil:
			if err := c.extendLocked(*r.Timeout, t.workerDeadline); err != nil {
				answer.Error = err.Error()
			} else {
				answer.Commands++
			}
		case !r.Requeue:
			toSignal = append(toSignal, c)
		case c.spec.AtMostOnce && !(r.IsPreemption() && r.Cancel):
			answer.Error = "the task runs at most once, so it cannot be requeued"
		case r.IsPreemption():
			t.preemptLocked(c, r)
			answer.Commands++
		default:
			c.requeued = true
			c.stop(errRequeued)
			answer.Commands++
		}
	}
	t.mu.Unlock()
	for _, c := range toSignal { // No lock is held, because a stuck process can block readers of /proc.
		switch sent, err := c.signal(r.Signal, r.To); {
		case err != nil:
			answer.Error = err.Error()
		case sent:
			answer.Commands++
		}
	}
	return answer
}

// signal sends a signal to a target such as [records.SignalMain], and reports whether a process received it.
func (c *runningCommand) signal(name, to string) (sent bool, err error) {
	name, _ = records.ParseSignal(name)
	number := unix.SignalNum("SIG" + name)
	pid := c.launch.cmd.PID()
	switch {
	case number == 0:
		return false, fmt.Errorf("the worker's system has no signal %s", name)
	case pid == 0:
		return false, nil
	}
	if err := container.CheckSignal(number); err != nil && c.spec.Image != "" {
		return false, err
	}
	if number == syscall.SIGTERM || number == syscall.SIGINT || number == syscall.SIGHUP {
		c.askedToExit.Store(true)
	}
	var receivers []int
	switch to {
	case records.SignalGroup:
		receivers = proc.GroupReceivers(pid, number)
	case records.SignalSteps:
		receivers = proc.Outermost(pid, "srun")
		for _, guest := range c.guests.all() {
			if agent := guest.PID(); agent != 0 {
				receivers = append(receivers, proc.Outermost(agent, "srun")...)
			}
		}
	default:
		receivers = proc.MainReceivers(pid, number)
	}
	for _, receiver := range receivers {
		switch err := syscall.Kill(receiver, number); err {
		case nil:
			sent = true
		case syscall.ESRCH:
		default:
			return sent, fmt.Errorf("send SIG%s: %w", name, err)
		}
	}
	return sent, nil
}

// A signalServer answers the signal requests of one worker instance.
type signalServer struct {
	s        *coordinator.Session
	instance string
	lease    uint64
	w        *Worker
	log      zerolog.Logger

	answers map[string]timedAnswer // by request ID, so that no request is applied twice
}

type timedAnswer struct {
	records.SignalAnswer
	at time.Time
}

// answerRetention is how long an answer waits for its client. A task that requeues itself is often
// stopped before it can remove its request.
const answerRetention = time.Minute

// run answers the open requests whenever the pending channel delivers, until ctx is done.
func (v *signalServer) run(ctx context.Context, pending <-chan struct{}) {
	for {
		select {
		case <-pending:
		case <-ctx.Done():
			return
		}
		_ = attempts.RetryTemporary(ctx, func() error { return v.answer(ctx) })
	}
}

func (v *signalServer) answer(ctx context.Context) error {
	path := task.AssignmentsPath(v.instance)
	record, stat, err := v.s.Get(ctx, path)
	requests := records.SignalRequests(record)
	if err != nil || !slices.ContainsFunc(requests, isUnanswered) {
		return err
	}
	answers := make(map[string]timedAnswer)
	var kept []records.SignalRequest
	for _, r := range requests {
		answer, applied := v.answers[r.ID]
		if r.Answer != nil && time.Since(answer.at) > answerRetention {
			continue
		}
		if !applied && r.Join != nil {
			answer = timedAnswer{v.w.join(ctx, v.s, v.instance, v.lease, r), time.Now()}
			v.log.Info().Str("task", r.Task).Int("commands", answer.Commands).Msg("step request applied")
		} else if !applied {
			answer = timedAnswer{v.w.commands.apply(v.instance, r), time.Now()}
			v.log.Info().Str("task", r.Task).Str("signal", r.Signal).Bool("requeue", r.Requeue).Int("commands", answer.Commands).Msg("signal request applied")
		}
		answers[r.ID], r.Answer = answer, &answer.SignalAnswer
		kept = append(kept, r)
	}
	v.answers = answers
	_, err = v.s.Set(ctx, path, records.WithSignalRequests(record, kept), stat.Version)
	return err
}

func isUnanswered(r records.SignalRequest) bool { return r.Answer == nil }

// handleRecord passes the signal requests in the data of /assign/INSTANCE to the [signalServer], and
// returns the rest of the data, which is the drain request. The isNew result is false if the write
// changed only signal requests, which must not restart a drain's deadline. It runs on the event loop.
func (i *instance) handleRecord(data []byte) (drain []byte, isNew bool) {
	requests := records.SignalRequests(data)
	if i.hasOpenSignals = slices.ContainsFunc(requests, isUnanswered); i.hasOpenSignals {
		async.Wake(i.signalsPending)
	}
	hadSignals := i.hadSignals
	if i.hadSignals = len(requests) > 0; i.hadSignals {
		data = records.WithSignalRequests(data, nil)
	}
	return data, !hadSignals && !i.hadSignals || task.ParseDrain(data) != task.ParseDrain(i.w.drain)
}
