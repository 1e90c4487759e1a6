package worker

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/mwqueue/mw/worker/internal/turns"
)

var (
	errLeaseEnded   = fmt.Errorf("%w: the servers did not confirm the session in time", coordinator.ErrSessionLost)
	errDeregistered = fmt.Errorf("%w: this worker's znode was deleted from the server", coordinator.ErrSessionLost)
	errDrained      = errors.New("worker: drained")
)

// stopSlack is the extra time that a stopping worker waits after the commands' grace period, so
// that reports can be written and handlers can return.
const stopSlack = 5 * time.Second

const (
	// maxLinger is how long a draining worker keeps serving output after its last task.
	maxLinger = 10 * time.Minute

	// lingerPollInterval is how often a lingering worker checks for remaining readers.
	lingerPollInterval = 50 * time.Millisecond
)

// An instance is one registration of the worker, tied to one session. The next instance does not
// inherit its assignments, unless this instance is suspended; see disconnection.go.
//
// One event loop owns the instance. No event handler blocks:
//
//	listings -> handleListing        read new assignments, stop deleted ones
//	drains   -> handleDrain          an operator drained or resumed the worker
//	evict    -> evictTasks           the drain deadline passed
//	found    -> handleRead           an assignment was read
//	ended    -> handleAttemptEnd     queue the attempt's report
//	reports  -> handleBatchResult    a batch of reports was written
//	gone     -> handleUnitGone       a unit's assignment was deleted
//	updates  -> registrationUpdated  the registration was rewritten
//	progress -> set hasProgress      advertise that progress can be fetched
//	timer    -> handBack             assignments waited too long for a slot
//	drain    -> drain                start no more tasks
//	stop     -> drain, and cancel running attempts
//	live     -> return, because the session is lost
type instance struct {
	w      *Worker
	s      *coordinator.Session
	name   string
	tree   string // identifies the cluster's znode tree (see attempts.TreeID); set by register
	number uint64 // identifies the lease of this instance's commands
	log    zerolog.Logger

	slots *slots
	runs  map[*assignment]context.CancelCauseFunc // the cancel function of each running attempt

	reader reader                     // reads assignments; set after registration
	toRead *async.Inbox[*pendingRead] // from the loop to the reader
	found  *async.Inbox[*pendingRead] // from the reader to the loop

	inherited int // number of attempts of earlier instances that are still running, such as slow handlers

	recentSteps dependency.RecentSteps

	values *turns.Values    // cache of array element values
	gone   chan *turns.Turn // units whose assignments were deleted; sent by Turns.Write

	reports         chan batchResult // from the report writers to the loop; buffered for one result per writer
	batchesInFlight int              // number of report batches in flight

	lent        int  // the slots that waiting attempts have lent
	hasProgress bool // some attempt has reported progress
	store       storeView
	foreignGPUs gpuView
	claims      resultClaims
	updater     stateUpdater
	updates     chan error // result of updateRegistration's write; buffered for one result

	clusterSize  int       // the number of registered workers
	clusterSizes chan int  // from watchClusterSize to the loop
	busySince    time.Time // since when the instance has had tasks; zero if it has none

	batchStarted time.Time // when several attempts last started together

	drainZxid int64 // Mzxid of /assign/<instance> when its drain request was last read

	signalsPending chan struct{} // wakes the signalServer; buffered for one value
	hasOpenSignals bool          // some signal request is unanswered
	hadSignals     bool          // /assign/<instance> held signal requests when it was last read

	hasOldMaster bool // the instance must drain; see checkMasterRelease

	stopped bool      // the worker was stopped, so it does not wait for clients to read output
	idle    time.Time // when a draining instance finished its work; zero until then

	timers []*time.Timer // run while the instance is suspended
}

func (w *Worker) newInstance(name string, s *coordinator.Session) *instance {
	i := &instance{
		w: w, s: s, name: name, number: w.sessions,
		slots: newSlots(w.cfg.Slots, w.busy), inherited: w.busy, runs: make(map[*assignment]context.CancelCauseFunc),
		toRead: async.NewInbox[*pendingRead](), found: async.NewInbox[*pendingRead](),
		reports: make(chan batchResult, maxBatchesInFlight),
		updates: make(chan error, 1), values: turns.NewValues(), gone: make(chan *turns.Turn),
		signalsPending: make(chan struct{}, 1), clusterSizes: make(chan int),
	}
	i.slots.gpus, i.slots.gpuLocks = w.gpus, &w.gpuLocks
	i.updater.written.condition = w.healthTracker.condition()
	i.log = w.cfg.Log.With().Str("worker", i.name).Logger()
	if old := w.suspended; old != nil {
		i.slots, i.runs, i.inherited = old.slots, old.runs, old.inherited
	}
	return i
}

// serve registers an instance and runs its assignments until the session ends or the worker has
// drained. It returns errDrained after a drain, and otherwise the reason why it stopped. When it
// returns, all commands without a tolerance are dead, and any unreported attempts are in
// Worker.unreported or Worker.ended.
func (w *Worker) serve(ctx context.Context, drain <-chan struct{}, s *coordinator.Session) error {
	w.sessions++
	name, suspended := task.NewInstance(w.cfg.Name), w.suspended
	if suspended != nil {
		name = suspended.name
	}
	i := w.newInstance(name, s)

	live, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer context.AfterFunc(s.Context(), func() { end(context.Cause(s.Context())) })()

	var wg sync.WaitGroup
	defer wg.Wait()
	defer end(nil)

	if err := w.dir.recordInstance(i.name); err != nil {
		i.log.Warn().Err(err).Msg(guard.NoSentinel)
	}
	w.launcher.Expect(i.name)
	if w.direct != nil {
		w.direct.SetInstance(i.name)
	}
	if err := i.register(live); err != nil {
		if errors.Is(err, errTooLate) {
			w.abandonSuspended()
		}
		return err
	}
	i.extendLease() // NB: this renews the tolerances, so the attempts must have been adopted.
	wg.Go(func() { i.keepLease(live) })
	if suspended != nil {
		w.endSuspension()
		i.log.Info().Int("tasks", len(i.runs)-i.slots.stopping).Msg("attempts adopted")
	}
	for _, t := range w.goneTurns {
		i.handleUnitGone(t)
	}
	w.goneTurns = nil
	i.log.Info().Stringer("peer", s.ServerAddr()).Str("addr", w.advertised).Int("slots", w.cfg.Slots).Msg("worker joined")
	wg.Go(func() { i.watchRegistration(live, end) })
	wg.Go(func() { i.watchRemovals(live) })
	wg.Go(func() { i.followBinding(live) })
	if w.origin != (origin{}) && !w.hasReleasedEarlier.Load() {
		own := slices.Clone(w.dir.instances)
		wg.Go(func() { i.releaseEarlier(live, own) })
	}
	wg.Go(func() { i.watchClusterSize(live) })
	wg.Go(func() {
		(&signalServer{s: s, instance: i.name, lease: i.number, w: w, log: i.log}).run(live, i.signalsPending)
	})
	w.blobs.session.Store(s)
	w.current.set(s)
	w.blobs.draining.Store(false)
	wg.Go(func() { w.blobs.serve(live, s, i.tree) })
	wg.Go(func() { i.watchTicket(live) })
	wg.Go(func() {
		w.turns.Write(live, s, func(t *turns.Turn) {
			select {
			case i.gone <- t:
			case <-live.Done():
				w.goneTurns = append(w.goneTurns, t)
			}
		})
	})
	i.reader = reader{s: s, instance: i.name, tree: i.tree, lease: i.number, log: i.log, todo: i.toRead, found: i.found}
	wg.Go(func() { i.reader.run(live) })
	if i.hasOldMaster {
		requested := make(chan struct{})
		close(requested)
		drain = requested
	}
	err := i.loop(live, ctx, drain)
	if !errors.Is(err, coordinator.ErrSessionLost) { // the worker is shutting down
		i.deregister()
	}
	end(err)
	i.close(err)
	return err
}

// keepLease extends the commands' lease whenever the session is renewed, until ctx is done.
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

// extendLease extends the guard's lease, so that commands run only while the session is certain to
// be alive. ZooKeeper can expire the session 0.4 session timeouts after the lease ends. If the
// guard fails to enforce the lease, the worker kills the guard well before that.
func (i *instance) extendLease() {
	i.w.launcher.Extend(i.number, i.s.Lease(), i.s.Timeout()/8)
}

// loop is the instance's event loop. It returns errDrained after a drain, the stop context's cause
// after a stop, or the reason why the session ended.
func (i *instance) loop(live, stop context.Context, drain <-chan struct{}) error {
	listings := i.s.FollowChildrenAndRead(live, task.AssignmentsPath(i.name))
	drains := i.s.FollowData(live, task.AssignmentsPath(i.name))
	progress := i.w.progress.Said()
	var evict <-chan time.Time
	timer := time.NewTimer(0)
	defer timer.Stop()
	var deadline <-chan time.Time // fires when a graceful stop has taken too long
	stopped := stop.Done()
	streak := 0 // consecutive iterations that have handled only finished attempts

	// A worker can register again during its shutdown. The select below might then choose a new assignment first.
	select {
	case <-drain:
		i.drain()
	case <-stopped:
		i.drain()
	default:
	}
	for {
		i.advance(live, timer)
		if i.finished() && !i.shouldLinger(time.Now(), timer) && !i.waitsForSpool(stop, time.Now(), timer) {
			return errDrained
		}
		// Finished attempts are by far the most frequent event, and the select below is expensive.
		if streak < maxEndedStreak && i.takeEnded() {
			streak++
			continue
		}
		streak = 0
		select {
		case <-live.Done():
			return context.Cause(live)
		case c, ok := <-listings:
			if !ok {
				listings = nil // the live context is done
				continue
			}
			if !c.Exists {
				return errDeregistered
			}
			i.handleListing(c)
		case d, ok := <-drains:
			if !ok {
				drains = nil // the live context is done
			} else if d.Exists && d.Stat.Mzxid != i.drainZxid {
				i.drainZxid = d.Stat.Mzxid
				if drain, isNew := i.handleRecord(d.Bytes); isNew {
					evict = i.handleDrain(drain)
				}
			}
		case <-evict:
			i.evictTasks()
		case <-i.w.healthTracker.changed:
		case <-i.w.sole.changed:
		case <-i.w.reloads:
			i.w.reloadSince = time.Now()
			i.log.Info().Msg("reload requested; waiting for tasks that are starting or finishing")
		case <-i.w.loans.changed:
		case <-i.w.blobs.changed:
			i.store.isCurrent = false
		case <-i.found.Ready:
		case <-i.w.ended.Ready:
		case r := <-i.reports:
			i.handleBatchResult(r)
		case t := <-i.gone:
			i.handleUnitGone(t)
		case err := <-i.updates:
			i.registrationUpdated(err)
		case i.clusterSize = <-i.clusterSizes:
		case <-progress:
			progress, i.hasProgress = nil, true
		case <-timer.C:
			i.handBack(i.slots.overdue(time.Now()))
		case <-drain:
			drain = nil
			i.drain()
		case <-stopped:
			stopped, i.stopped = nil, true
			i.drain()
			deadline = time.After(i.w.lifetime.stopTimeout(context.Cause(stop), i.stopRuns()+stopSlack))
		case <-deadline:
			return context.Cause(stop)
		case number := <-i.w.launcher.Revoked():
			if number == i.number {
				return errLeaseEnded
			}
		}
		for _, g := range i.found.Take() {
			i.handleRead(g)
		}
		i.takeEnded()
	}
}

// stopRuns interrupts all attempts, and returns their longest grace period.
func (i *instance) stopRuns() time.Duration {
	grace := i.w.cfg.StopGrace
	for a, cancel := range i.runs {
		cancel(ErrStopped)
		grace = max(grace, i.w.grace(a.attempt))
	}
	return grace
}

// maxEndedStreak limits how many iterations of the loop may skip the other events.
const maxEndedStreak = 4

// takeEnded handles the attempts that have finished, and reports whether there were any.
func (i *instance) takeEnded() bool {
	ended := i.w.ended.Take()
	for _, e := range ended {
		i.handleAttemptEnd(e)
	}
	return len(ended) > 0
}

// advance starts attempts, writes reports and updates the registration as needed. It then sets the
// timer for the next pending action.
func (i *instance) advance(live context.Context, timer *time.Timer) {
	now := time.Now()
	isReloading := i.tryReload(live, now)
	i.slots.lending, i.lent = i.w.loans.count()
	i.refreshStoreView(now)
	i.slots.lending += i.store.attempts
	if i.w.healthTracker.condition() != (condition{}) {
		i.handBack(i.slots.unqueue(func(a *assignment) bool { return i.w.healthTracker.refuses(a.attempt) }))
	}
	if !i.w.lifetime.deadline.IsZero() {
		i.handBack(i.slots.unqueue(func(a *assignment) bool { return i.w.lifetime.isTooShortFor(a.attempt) }))
	}
	if len(i.w.unreported) < maxUnreported && !i.w.backoff.pausing(now) {
		started := i.slots.start()
		i.w.lifetime.setIdle(i.isIdle()) // the attempts may finish before this method returns
		for _, a := range started {
			i.start(live, a)
		}
		if len(started) == 1 {
			i.yieldToSingleAttempt()
		} else if len(started) > 1 {
			i.batchStarted = now
		}
	}
	i.w.stats.observeSlots(i.slots)
	i.w.lifetime.setIdle(i.isIdle())
	wake := i.updateClaims(now) // zero means no timer
	if i.slots.draining && i.slots.busy == 0 && len(i.claims.ordinals) == 0 {
		i.drain() // immediately hand back assignments that arrived during the drain
	}
	i.pollGPUs(now)
	wake = async.Earliest(wake, i.foreignGPUs.nextPoll)
	wake = async.Earliest(wake, i.paceHeartbeats(now))
	if isReloading {
		wake = async.Earliest(wake, now.Add(reloadPollInterval))
	}
	if i.store.isDelayed {
		wake = async.Earliest(wake, i.store.nextUpdate)
	}
	if at, ok := i.slots.due(); ok {
		wake = async.Earliest(wake, at)
		if i.w.backoff.pausing(now) {
			wake = async.Earliest(wake, i.w.backoff.until)
		}
	}
	wake = async.Earliest(wake, i.flushReports(live, now))
	if i.batchesInFlight == 0 {
		i.deregisterFormer(live)
		for _, r := range i.w.unreported {
			if r.notBefore.After(now) { // the report is backing off
				wake = async.Earliest(wake, r.notBefore)
			}
		}
	}
	wake = async.Earliest(wake, i.updateRegistration(live, now))
	if wake.IsZero() {
		timer.Stop()
	} else {
		timer.Reset(time.Until(wake))
	}
}

// yieldToSingleAttempt is an optimization for a worker that runs exactly one attempt. It yields the
// processor to the attempt, and collects the result if the attempt has finished by then. On a
// single processor, this saves one iteration of the event loop before the attempt and another
// before its report.
//
// It does nothing if other work is waiting. Yielding would delay pending reports, and takeEnded
// would consume the wake-up signal that starts queued assignments.
func (i *instance) yieldToSingleAttempt() {
	if i.slots.busy == 1 && len(i.slots.queue) == 0 && len(i.w.unreported) == 0 {
		runtime.Gosched()
		i.takeEnded()
	}
}

// isIdle reports whether the worker has neither attempts nor spooled uploads.
func (i *instance) isIdle() bool { return i.slots.busy == 0 && i.store.blobs == 0 }

func (i *instance) drain() {
	i.w.blobs.draining.Store(true)
	i.handBack(i.slots.drain())
	i.w.turns.GiveBack(i.name)
}

// finished reports whether the instance is draining and all of its work has been recorded.
func (i *instance) finished() bool {
	return i.slots.draining && i.slots.busy == 0 && len(i.slots.assignments) == 0 && len(i.w.unreported) == 0 && i.batchesInFlight == 0 &&
		!i.w.turns.Any("") && len(i.claims.ordinals) == 0
}

// shouldLinger reports whether a drained instance must keep running because clients are reading its
// output or are expected to read it. If so, it sets the timer for the next check.
func (i *instance) shouldLinger(now time.Time, timer *time.Timer) bool {
	if i.stopped || i.w.cfg.Leave || !i.w.dir.outputs.Wanted() {
		return false
	}
	if i.idle.IsZero() {
		i.idle = now
		i.log.Info().Msg("all tasks have finished; waiting for clients to read their output")
	}
	timer.Reset(lingerPollInterval)
	return now.Sub(i.idle) < maxLinger
}

// deregister deletes the registration before the session closes. The master recovers any attempts
// that are unreported or still running.
func (i *instance) deregister() {
	ctx, cancel := context.WithTimeout(i.s.Context(), deregisterTimeout)
	defer cancel()
	i.recordStop(ctx)
	if err := deregister(ctx, i.s, i.name, i.unfinished()); err != nil {
		i.log.Warn().Err(err).Msg("cannot delete the registration; it will expire with the session")
		return
	}
	i.log.Info().Msg("worker left")
}

// deregisterFormer deletes the registrations of earlier instances once all their attempts have
// finished and been recorded. Otherwise masters would keep assigning tasks to them until their
// sessions expire.
func (i *instance) deregisterFormer(live context.Context) {
	if len(i.w.former) == 0 || i.inherited > 0 ||
		slices.ContainsFunc(i.w.unreported, func(r *report) bool { return r.Instance != i.name }) ||
		slices.ContainsFunc(i.w.former, i.w.turns.Any) {
		return
	}
	former := i.w.former
	i.w.former = nil
	go func() { // exits when the live context is done
		for _, name := range former {
			if err := deregister(live, i.s, name, nil); err != nil {
				i.log.Debug().Str("instance", name).Err(err).Msg("cannot delete an earlier registration; it will expire with its session")
			}
		}
	}()
}

// unfinished returns the tasks whose attempts have started but are not recorded yet.
func (i *instance) unfinished() map[task.ID]bool {
	tasks := make(map[task.ID]bool)
	for id := range i.slots.assignments {
		tasks[id] = true
	}
	for _, r := range i.w.unreported {
		if r.IsHandBack() && r.Instance == i.name {
			delete(tasks, r.Task)
		}
	}
	return tasks
}

// close kills the instance's commands and passes its unwritten reports to the next instance.
// If some commands survive, it suspends the instance.
func (i *instance) close(cause error) {
	i.w.current.set(nil)
	survivors, now := i.interruptRuns(cause), time.Now()
	i.w.launcher.Revoke(i.number)
	i.w.lifetime.setIdle(survivors == 0)
	for i.batchesInFlight > 0 {
		i.handleBatchResult(<-i.reports)
	}
	i.drain()
	if i.w.busy = i.slots.busy; survivors > 0 {
		i.log.Warn().Int("tasks", survivors).Int("stopped", len(i.runs)-survivors).Msg("disconnected; tasks with a tolerance keep running")
		i.suspend(now.Add(min(0, i.s.Lease().Sub(now))))
	} else {
		if len(i.runs) > 0 && errors.Is(cause, coordinator.ErrSessionLost) {
			i.log.Warn().Int("stopped", len(i.runs)).Msg("disconnected; the running tasks were stopped")
		}
		i.w.former = append(i.w.former, i.name)
	}
	for _, r := range i.w.unreported {
		r.notBefore, r.pause = time.Time{}, 0
	}
}
