package worker

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/mwqueue/mw/worker/turns"
	"github.com/rs/zerolog"
)

var (
	errLeaseEnded   = fmt.Errorf("%w: the guard found that its lease has ended", coordinator.ErrSessionLost)
	errDeregistered = fmt.Errorf("%w: the registration was deleted", coordinator.ErrSessionLost)
	errDrained      = errors.New("worker: drained")
)

// stopSlack is how much longer than the grace of its commands a worker that was told to
// stop may take, to report and to wait for handlers.
const stopSlack = 5 * time.Second

const (
	// readersTime is how long a worker that drains serves outputs after its last task.
	readersTime = 10 * time.Minute

	// readersPause is how often it looks whether somebody still reads.
	readersPause = 50 * time.Millisecond
)

// instance is one registration of the worker, in one session. Its assignments are its own
// for ever: the next instance does not inherit them.
//
// One loop owns it. Each case is a call that does not block:
//
//	listings -> listed               read what is new, stop what is gone
//	drains   -> drained              people want it to take no more
//	handOver -> handOver             end what still runs after that
//	found    -> haveRead             an attempt to make
//	ended    -> ended                report it
//	reports  -> reported             and the next batch
//	gone     -> unitGone             a range of elements is over; see elements.go
//	updates  -> registrationUpdated
//	said     -> the registration is to say that clients can ask for progress
//	timer    -> handBack             what has waited too long
//	drain    -> drain                start nothing more
//	stop     -> drain, and end the attempts
//	live     -> return: the session is lost
type instance struct {
	w      *Worker
	s      *coordinator.Session
	name   string
	tree   string // see treeName; set by register
	number uint64 // of the lease that its commands have
	log    zerolog.Logger

	slots *slots
	runs  map[*assignment]context.CancelCauseFunc // of the attempts under way

	reader reader           // of assignments; set once there is a registration
	toRead *inbox[*reading] // from the loop to the reader
	found  *inbox[*reading] // from the reader to the loop

	inherited int // attempts of earlier instances that have not ended: handlers that take their time

	values *turns.Values    // of elements
	gone   chan *turns.Turn // from the goroutine that reports elements to the loop: units that are over

	reports   chan reported // from the reporters to the loop; room for the one answer of each
	reporting int           // batches that are with reporters

	heard   bool // an attempt has said how far it is
	notice  notice
	updates chan error // from updateRegistration's goroutine to the loop; room for its one answer

	drainZxid int64 // of the newest data of /assign/<instance>

	stopped bool      // drained without waiting for anything
	idle    time.Time // when the last work was done of an instance that drains; zero: not yet
}

// serve registers an instance and runs what it is assigned, until the session or the
// worker's work ends. It returns errDrained when the work is done, and else why the session
// ended. When it returns, no command of the instance is alive; what is left to report is in
// w.unreported and w.ended.
func (w *Worker) serve(ctx context.Context, drain <-chan struct{}, s *coordinator.Session) error {
	w.sessions++
	i := &instance{
		w: w, s: s, name: task.NewInstance(w.cfg.Name), number: w.sessions,
		slots: newSlots(w.cfg.Slots, w.busy), inherited: w.busy, runs: make(map[*assignment]context.CancelCauseFunc),
		toRead: newInbox[*reading](), found: newInbox[*reading](), reports: make(chan reported, maxReporting),
		updates: make(chan error, 1), values: turns.NewValues(), gone: make(chan *turns.Turn),
	}
	i.slots.gpus = w.gpus
	i.log = w.cfg.Log.With().Str("worker", i.name).Logger()
	live, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer context.AfterFunc(s.Context(), func() { end(context.Cause(s.Context())) })()

	var wg sync.WaitGroup
	i.extendLease()
	wg.Go(func() { i.keepLease(live) })
	defer wg.Wait()
	defer end(nil)

	if err := w.dir.noteInstance(i.name); err != nil {
		i.log.Warn().Err(err).Msg(guard.NoSentinel)
	}
	w.launcher.Expect(i.name)
	if w.direct != nil {
		w.direct.SetInstance(i.name)
	}
	if err := i.register(live); err != nil {
		return err
	}
	i.log.Info().Stringer("peer", s.ServerAddr()).Str("addr", w.advertised).Int("slots", w.cfg.Slots).Msg("worker joined")
	wg.Go(func() { i.watchRegistration(live, end) })
	wg.Go(func() {
		w.turns.Write(live, s, func(t *turns.Turn) {
			select {
			case i.gone <- t:
			case <-live.Done():
			}
		})
	})
	i.reader = reader{s: s, instance: i.name, tree: i.tree, lease: i.number, log: i.log, todo: i.toRead, found: i.found}
	wg.Go(func() { i.reader.run(live) })
	err := i.loop(live, ctx, drain)
	if !errors.Is(err, coordinator.ErrSessionLost) { // the work is done
		i.deregister()
	}
	end(err)
	i.close()
	return err
}

// keepLease extends the lease of the commands each time the service has answered. serve
// starts it; it ends with the session.
func (i *instance) keepLease(ctx context.Context) {
	for {
		select {
		case <-i.s.Renewed():
			i.extendLease()
		case <-ctx.Done():
			return
		}
	}
}

// extendLease lets commands live as long as the session is safe. The service takes 0.4 of a
// session timeout longer than that to expire the session; a guard that does not do its part
// is killed well before.
func (i *instance) extendLease() {
	i.w.launcher.Extend(i.number, i.s.Lease(), i.s.Timeout()/8)
}

// loop does the work of the instance. It returns errDrained, the cause of stop's end, or
// why the session ended.
func (i *instance) loop(live, stop context.Context, drain <-chan struct{}) error {
	listings := i.s.FollowChildrenAndRead(live, task.AssignmentsPath(i.name))
	drains := i.s.FollowData(live, task.AssignmentsPath(i.name))
	said := i.w.progress.Said()
	var handOver <-chan time.Time
	timer := time.NewTimer(0)
	defer timer.Stop()
	var deadline <-chan time.Time // of stopping
	stopped := stop.Done()
	for {
		i.advance(live, timer)
		if i.finished() && !i.isRead(time.Now(), timer) {
			return errDrained
		}
		select {
		case <-live.Done():
			return context.Cause(live)
		case c, ok := <-listings:
			if !ok {
				listings = nil // live has ended
				continue
			}
			if !c.Exists {
				return errDeregistered
			}
			i.listed(c)
		case d, ok := <-drains:
			if !ok {
				drains = nil // live has ended
			} else if d.Exists && d.Stat.Mzxid != i.drainZxid {
				i.drainZxid = d.Stat.Mzxid
				handOver = i.drained(d.Bytes)
			}
		case <-handOver:
			i.handOver()
		case <-i.found.full:
		case <-i.w.ended.full:
		case r := <-i.reports:
			i.reported(r)
		case t := <-i.gone:
			i.unitGone(t)
		case err := <-i.updates:
			i.registrationUpdated(err)
		case <-said:
			said, i.heard = nil, true
		case <-timer.C:
			i.handBack(i.slots.overdue(time.Now()))
		case <-drain:
			drain = nil
			i.drain()
		case <-stopped:
			stopped, i.stopped = nil, true
			i.drain()
			grace := i.w.cfg.StopGrace
			for a, cancel := range i.runs {
				cancel(ErrStopped)
				grace = max(grace, i.w.grace(a.attempt))
			}
			deadline = time.After(grace + stopSlack)
		case <-deadline:
			return context.Cause(stop)
		case number := <-i.w.launcher.Revoked():
			if number == i.number {
				return errLeaseEnded
			}
		}
		for _, g := range i.found.take() {
			i.haveRead(g)
		}
		i.takeEnded()
	}
}

func (i *instance) takeEnded() {
	for _, e := range i.w.ended.take() {
		i.ended(e)
	}
}

// advance starts, reports and updates what is due, and sets the timer to when more is.
func (i *instance) advance(live context.Context, timer *time.Timer) {
	now := time.Now()
	if len(i.w.unreported) < maxUnreported && !i.w.selfCheck.pausing(now) {
		started := i.slots.start()
		for _, a := range started {
			i.start(live, a)
		}
		if len(started) == 1 {
			i.yieldToLone()
		}
	}
	i.w.tally.slotsAre(i.slots)
	if i.slots.draining && i.slots.busy == 0 {
		i.drain() // what came late need not wait
	}
	var wake time.Time // zero: never
	earlier := func(at time.Time) {
		if wake.IsZero() || at.Before(wake) {
			wake = at
		}
	}
	if at, ok := i.slots.due(); ok {
		earlier(at)
		if i.w.selfCheck.pausing(now) {
			earlier(i.w.selfCheck.until)
		}
	}
	if at := i.reportWhatIsDue(live, now); !at.IsZero() {
		earlier(at)
	}
	if i.reporting == 0 {
		i.leaveFormer(live)
		for _, r := range i.w.unreported {
			if r.after.After(now) { // else it waits for others
				earlier(r.after)
			}
		}
	}
	if at := i.updateRegistration(live, now); !at.IsZero() {
		earlier(at)
	}
	if wake.IsZero() {
		timer.Stop()
	} else {
		timer.Reset(time.Until(wake))
	}
}

// yieldToLone lets an attempt that has just been started go first, and takes its end if it is that short: on one
// processor it would wait for the rest of the round, and its report for another. Nothing else may be waiting: a report
// would be held up, and nothing would start what is queued, for the end's wake-up is taken with it.
func (i *instance) yieldToLone() {
	if i.slots.busy == 1 && len(i.slots.queue) == 0 && len(i.w.unreported) == 0 {
		runtime.Gosched()
		i.takeEnded()
	}
}

func (i *instance) drain() {
	i.handBack(i.slots.drain())
	i.w.turns.GiveBack(i.name)
}

// finished reports whether all work is done and on record.
func (i *instance) finished() bool {
	return i.slots.draining && i.slots.busy == 0 && len(i.slots.assignments) == 0 && len(i.w.unreported) == 0 && i.reporting == 0 &&
		!i.w.turns.Any("")
}

// isRead reports whether somebody reads what attempts have printed, or may come for it: then
// an instance whose work is done stays, and the timer is set to when to ask again.
func (i *instance) isRead(now time.Time, timer *time.Timer) bool {
	if i.stopped || i.w.cfg.Leave || !i.w.dir.outputs.Wanted() {
		return false
	}
	if i.idle.IsZero() {
		i.idle = now
		i.log.Info().Msg("all tasks have ended, serving their output until it has been read")
	}
	timer.Reset(readersPause)
	return now.Sub(i.idle) < readersTime
}

// deregister deletes the registration while the session lives. What is not on record, or
// still runs although it should not, is left to the master.
func (i *instance) deregister() {
	ctx, cancel := context.WithTimeout(i.s.Context(), deregisterTime)
	defer cancel()
	if err := deregister(ctx, i.s, i.name, i.unfinished()); err != nil {
		i.log.Warn().Err(err).Msg("registration not deleted, ends with the session")
		return
	}
	i.log.Info().Msg("worker left")
}

// leaveFormer deletes the registrations of earlier instances, once everything of theirs has
// ended and is on record. Until their sessions expire, masters would give them more tasks.
func (i *instance) leaveFormer(live context.Context) {
	if len(i.w.former) == 0 || i.inherited > 0 ||
		slices.ContainsFunc(i.w.unreported, func(r *report) bool { return r.instance != i.name }) ||
		slices.ContainsFunc(i.w.former, i.w.turns.Any) {
		return
	}
	former := i.w.former
	i.w.former = nil
	go func() { // ends with live
		for _, name := range former {
			if err := deregister(live, i.s, name, nil); err != nil {
				i.log.Debug().Str("instance", name).Err(err).Msg("former registration not deleted, ends with its session")
			}
		}
	}()
}

// unfinished returns the tasks whose attempts have begun and are not on record.
func (i *instance) unfinished() map[task.ID]bool {
	tasks := make(map[task.ID]bool)
	for id := range i.slots.assignments {
		tasks[id] = true
	}
	for _, r := range i.w.unreported {
		if r.attempt == 0 && r.status == "" && r.instance == i.name {
			delete(tasks, r.task)
		}
	}
	return tasks
}

// close kills the instance's commands, and leaves what it has not reported to the next
// instance.
func (i *instance) close() {
	i.w.launcher.Revoke(i.number)
	for i.reporting > 0 {
		i.reported(<-i.reports)
	}
	i.drain()
	i.w.busy, i.w.former = i.slots.busy, append(i.w.former, i.name)
	for _, r := range i.w.unreported {
		r.after, r.pause = time.Time{}, 0
	}
}
