package master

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
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/master/internal/history"
	"github.com/mwqueue/mw/master/internal/keys"
	"github.com/mwqueue/mw/task"
)

const (
	maxMultis         = 8   // maximum multis in flight
	eagerMultis       = 2   // below this many multis in flight, a batch is sent even if it is not full
	maxEventsPerRound = 512 // maximum updates, read results and write results per scheduling round

	// fullBatchCost is the cost at which a batch counts as full. A bulk request gets only this share of a round.
	fullBatchCost = batchCost - batchCost/4

	// shutdownTimeout is how long a stopping master waits for its writes in flight.
	shutdownTimeout = 2 * time.Second
)

// A leader holds a master's state for one term.
type leader struct {
	*candidate
	term      *coordinator.Term
	clock     *serviceClock
	writer    writer
	upstreams *upstreamCache
	lineages  *lineageCache
	waits     waitList
	history   *history.History // used by one goroutine at a time
	log       zerolog.Logger

	ready    []board.Move     // moves that are planned, but not sent yet
	writing  int              // multis in flight
	retiring bool             // a history operation is in flight
	written  chan writeResult // results of multis and history operations; has room for all that can be in flight

	// The manual field holds the watches on the status of tasks that are assigned to manual
	// workers. A manual worker is a person with a ZooKeeper client.
	manual map[board.Unit]context.CancelFunc

	completions map[board.Unit]completionWatch

	arrays        map[board.Unit]arrayWatch // the watches of active arrays
	arraysVersion uint32                    // the board's ArraysVersion when those watches were updated

	departures departures
	backlog    *backlogPublisher
	memory     *memoryTracker
	health     healthPublisher
	keyJournal *keyJournal
	usages     chan []byte // from offerSuccessorRecords to saveRecord; capacity 1
	hooks      chan []byte // like usages

	droppedBeforeTerm time.Time // replaces [history.History.LastDroppedFailure] until the history is loaded
}

// A writeResult is the result of a multi or of a history operation.
type writeResult struct {
	outcomes []board.Outcome
	ended    endedTasks
	err      error
	retired  bool // the result is from a history operation
}

// lead is the master's loop for one term. If the session can be used for another term, the returned
// error wraps ErrTermEnded.
//
//	update, answer, write result, alarm  -> apply to the board, then start its moves and reads
//	ctx done                             -> finish the writes in flight, and resign
//	term or session ended                -> return
func (c *candidate) lead(ctx context.Context, term *coordinator.Term) error {
	log := c.m.log.With().Int32("term", term.Number()).Logger()
	l := &leader{
		candidate: c, term: term, log: log,
		clock:   newServiceClock(term, c.s.Timeout()),
		writer:  writer{term: term, s: c.s, log: log, retries: newRetryState(c.s, term)},
		written: make(chan writeResult, maxMultis+1),
		manual:  make(map[board.Unit]context.CancelFunc),
		arrays:  make(map[board.Unit]arrayWatch),

		completions: make(map[board.Unit]completionWatch),

		upstreams:  newUpstreamCache(c.s, c.updates),
		lineages:   newLineageCache(),
		departures: make(departures),
		memory:     newMemoryTracker(),
		usages:     make(chan []byte, 1),
		hooks:      make(chan []byte, 1),
		keyJournal: newKeyJournal(c.s, term, log),
		health:     healthPublisher{c.s, term, log, make(chan map[string][]byte, 1)},
	}
	began := time.Now()
	if c.sendsHeartbeats() { // This comes first, because takeOver can be slow.
		c.heartbeats.begin(term)
		c.wg.Go(func() { answerChallenges(c.s, term) })
	}
	l.history = history.New(c.s, term, log, c.m.cfg.history())
	if err := l.takeOver(); err != nil {
		return l.endTerm(err)
	}
	if silent := c.silentMaster.Swap(nil); silent != nil {
		l.avoidHost(*silent)
	}
	keeper := keys.NewKeeper(c.s, term, log)
	c.wg.Go(func() { keeper.Run(term.Context()) })
	c.wg.Go(func() { l.writer.retries.index.Run(log) })
	c.wg.Go(func() { l.history.SearchIndex().Load(term.Context()) })
	l.backlog = newBacklogPublisher(c.s, term, log)
	c.wg.Go(l.backlog.run)
	l.trackMemory()
	c.wg.Go(l.followServerMemory)
	c.wg.Go(func() { watchCounter(term.Context(), c.s, &c.m.counters, log) })
	c.wg.Go(l.clock.run)
	c.wg.Go(newCronRunner(c.s, term, l.clock, log).run)
	c.wg.Go(l.health.run)
	c.wg.Go(func() { l.saveRecord(limits.OwnerUsagePath, l.usages) })
	c.wg.Go(func() { l.saveRecord(records.HookHealthPath, l.hooks) })
	c.wg.Go(l.followWakeups)
	c.wg.Go(l.sweepStreams)
	c.wg.Go(l.reportDeadlocks)
	c.wg.Go(func() { webhooks.Send(c.s, term, log) })
	c.wg.Go(l.keyJournal.run)
	c.wg.Go(func() { expireLeases(c.s, term, log) })
	c.reader = reader{s: c.s, term: term, clock: l.clock, keys: keeper, retries: l.writer.retries, archive: l.history.SearchIndex(), log: log}
	log.Info().Int("unread", c.b.Counts().Unexamined).Int("workers", len(c.b.Workers())).Dur("took", time.Since(began)).Msg("elected")

	writing, cancel := context.WithCancel(c.s.Context())
	defer cancel()
	defer c.m.counters.beginTerm(term.Number())()
	defer c.debouncer.standBy()
	c.leads.Store(true)
	defer c.leads.Store(false)
	for {
		l.runRound(writing)
		next := time.Now().Add(c.b.RoundTime())
		c.setAlarm()
		err := l.await(ctx)
		if err == nil {
			time.Sleep(time.Until(next)) // let more events accumulate for this scheduling round
			err = l.drainEvents()
		}
		if err == nil && c.b.Replaced() {
			err = errReplaced
		}
		if err != nil {
			l.finishWrites(err, cancel)
			return l.endTerm(err)
		}
		c.b.Tick(time.Now())
	}
}

// runRound runs one scheduling round: it starts the writes, reads and watches that the scheduler
// requests.
func (l *leader) runRound(writing context.Context) {
	l.trackMemory()
	for l.writing < maxMultis {
		if len(l.ready) == 0 {
			l.ready = l.b.Moves(batchCost)
		} else if cost(l.ready) < fullBatchCost {
			l.ready = append(l.ready, l.b.Moves(batchCost-cost(l.ready))...)
		}
		if len(l.ready) == 0 || l.writing >= eagerMultis && cost(l.ready) < fullBatchCost {
			break
		}
		l.debouncer.assigned(l.b, l.ready)
		l.send(writing, l.ready)
		l.watchCompletions(writing, l.ready)
		l.ready = nil
		if l.writing == 1 {
			// Let the write start. On a single processor, it would otherwise wait until this round
			// is over, while ZooKeeper sits idle.
			runtime.Gosched()
		}
	}
	l.pruneCompletionWatches()
	l.debouncer.setCalm(l.b.IsCalm())
	l.retire(writing, l.b.Outgoing())
	l.startReads(writing, l.b.Questions())
	l.indexFinished(writing, l.b.Unindexed())
	l.startJobs(writing, l.b.Jobs())
	l.startTreeSearches(writing, l.b.TreeSearches())
	l.watchManualTasks(writing)
	l.watchArrays(writing)
	l.preempt(writing, l.b.Preemptions())
	l.offerSuccessorRecords()
	if record, ok := l.b.DueBacklog(); ok {
		async.Replace(l.backlog.latest, record)
	}
	if records, changed := l.b.SickWorkers(); changed {
		async.Replace(l.health.latest, records)
	}
	l.logEvents()
}

func cost(moves []board.Move) (sum int) {
	for i := range moves {
		sum += moves[i].Cost()
	}
	return sum
}

// send starts a multi in the background. The multi is abandoned when the session ends or the given
// context is cancelled.
func (l *leader) send(writing context.Context, moves []board.Move) {
	l.writing++
	w := l.writer
	w.deaths, w.webhooks = l.departures.sending(moves), webhookCandidates(l.b, moves)
	w.ended = make(endedTasks)
	l.start(func() {
		outcomes, err := w.executeInTurn(writing, moves)
		l.written <- writeResult{outcomes: outcomes, ended: w.ended, err: err}
	})
}

// retire moves finished tasks to the history in the background. The scheduler plans no further
// history moves until the result arrives.
func (l *leader) retire(writing context.Context, moves []board.Move) {
	if len(moves) == 0 {
		return
	}
	l.retiring = true
	l.wg.Go(func() {
		l.clock.checkEvery(writing, doubtInterval) // After a step back, tasks that have just finished appear old.
		if err := writing.Err(); err != nil {      // A request may still be sent with a cancelled context.
			l.written <- writeResult{err: err, retired: true}
			return
		}
		l.history.Fit(l.m.cfg.history(), l.memory.usage())
		outcomes, err := l.history.CarryOut(writing, moves)
		l.written <- writeResult{outcomes: outcomes, err: err, retired: true}
	})
}

// await blocks until one event arrives, and handles it.
func (l *leader) await(ctx context.Context) error {
	select {
	case apply := <-l.updates:
		l.b.Tick(time.Now())
		apply(l.b)
	case some := <-l.answers:
		l.b.Tick(time.Now())
		l.applyAnswers(some)
	case w := <-l.written:
		l.b.Tick(time.Now())
		return l.applyResult(w)
	case view := <-l.m.views:
		view <- l.view(roleLeading, l.term.Number())
	case reply := <-l.m.loads:
		l.b.Tick(time.Now())
		reply <- l.load()
	case step := <-l.clock.stepped:
		return l.reportClockStep(step)
	case <-l.alarm.C:
		l.alarmAt = time.Time{}
	case <-ctx.Done():
		return fmt.Errorf("stopped: %w", context.Cause(ctx))
	case <-l.term.Context().Done():
		return context.Cause(l.term.Context())
	}
	return nil
}

// drainEvents handles the events that are already pending, so that one round covers all of them.
func (l *leader) drainEvents() error {
	for range maxEventsPerRound {
		select {
		case apply := <-l.updates:
			apply(l.b)
		case some := <-l.answers:
			l.applyAnswers(some)
		case w := <-l.written:
			if err := l.applyResult(w); err != nil {
				return err
			}
		default:
			return nil
		}
	}
	return nil
}

// applyResult reports the results of a batch of moves to the board, the metrics and the journals.
func (l *leader) applyResult(w writeResult) error {
	if w.retired {
		l.retiring, l.memory.historyBytes = false, l.history.Bytes()
		if usage, ok := l.history.DueKeyRecordUsage(); ok {
			l.b.KeyRecordsCounted(usage)
		}
	} else {
		l.writing--
	}
	l.keyJournal.noteStarts(w.outcomes)
	now := time.Now()
	for i := range w.outcomes {
		o := &w.outcomes[i]
		l.b.MoveEnded(o.Move, o.Result)
		if o.Result == board.Done && (o.Move.Kind.FollowsDeath() || o.Move.Kind == board.RemoveList) {
			// After a clean stop, these moves fail. This call must precede removalEnded, which forgets the worker.
			l.departures.confirm(o.Move.From, &l.m.counters)
		}
		if o.Move.Kind == board.RemoveList {
			l.departures.removalEnded(*o, l.log)
		}
		if o.Result == board.Done {
			l.m.counters.countMove(&o.Move, l.b, w.ended)
		}
		// To keep the journal of recent moves readable, it gets only the first Retire move of a
		// batch.
		if o.Result == board.Done && (i == 0 || !w.retired) && o.Move.Kind != board.SaveElements {
			l.recent.add(now, o.Move)
			if o.Move.Kind.FollowsDeath() {
				l.deaths.add(now, o.Move)
			}
		}
	}
	return w.err
}

// finishWrites waits up to shutdownTimeout for the writes in flight, and then cancels them. If the
// term has ended or its timers are stale, it cancels them immediately.
func (l *leader) finishWrites(reason error, cancel context.CancelFunc) {
	if errors.Is(reason, coordinator.ErrTermEnded) || errors.Is(reason, errStaleTimers) {
		cancel()
	}
	timer := time.AfterFunc(shutdownTimeout, cancel)
	defer timer.Stop()
	for l.writing > 0 || l.retiring {
		_ = l.applyResult(<-l.written)
	}
}

// endTerm resigns, unless the term or the session has already ended.
//
// One reason to resign is a write with an unknown outcome. ZooKeeper may apply that write at any
// later time, and so assign a task that has since been assigned to another worker. No further
// decision in this term would be safe. Starting a new term invalidates the write, because the write
// checks the old term's number.
func (l *leader) endTerm(reason error) error {
	switch {
	case l.s.Context().Err() != nil:
		return reason // Master.runSession logs the reason
	case errors.Is(reason, coordinator.ErrTermEnded):
		l.log.Warn().Err(reason).Msg("term ended")
		return reason
	}
	l.log.Info().Err(reason).Msg("resigning")
	err := l.resign(l.term)
	switch {
	case err != nil && l.s.Context().Err() == nil:
		return fmt.Errorf("%w: %w: %w", errNewSession, reason, err)
	case errors.Is(reason, coordinator.ErrUnknownOutcome), errors.Is(reason, coordinator.ErrNoNode), errors.Is(reason, errStaleTimers):
		return fmt.Errorf("%w: %w", coordinator.ErrTermEnded, reason)
	}
	return reason
}

// maxLogged is the maximum length of untrusted text in a log field.
const maxLogged = 200

// truncate limits untrusted text to maxLogged bytes.
func truncate(text string) string { return text[:min(len(text), maxLogged)] }

// logEvents logs and counts the scheduler's events. It logs nothing after the session has ended,
// because the events would only be failures caused by the lost session.
func (l *leader) logEvents() {
	if l.s.Context().Err() != nil {
		return
	}
	for _, n := range l.b.TakeNews() {
		l.m.counters.countEvent(n)
		name := truncate(n.Worker)
		e := l.log.Info().Str("worker", name)
		switch n.Kind {
		case board.WorkerJoined:
			delete(l.departures, n.Worker) // a disconnected worker returns under its old name
			e.Msg("worker joined")
		case board.WorkerLeft:
			d := l.departures.get(n.Worker)
			d.left, d.awaitsCount = true, n.Died
		case board.WorkerRefuses:
			l.log.Warn().Str("worker", name).Msg("cannot assign tasks to the worker; retrying later")
		case board.TaskNotDeleted:
			l.log.Warn().Str("task", string(n.Task)).Msg("cannot move a finished task to the history; retrying later, further failures are not logged")
		case board.TaskParked:
			l.log.Warn().Str("task", string(n.Task)).Str("err", truncate(n.Why)).
				Msg("cannot read or update the task; retrying every 15 s")
		case board.UnlistedTransition:
			l.log.Error().Str("transition", n.Why).Msg("unexpected state transition in the scheduler; continuing, please report this bug")
		case board.TasksMoved:
			e.Int("reassigned", n.Tally.Reassigned).Int("queued", n.Tally.Queued).Int("dead", n.Tally.Dead).Msg("tasks reassigned")
		}
	}
	l.departures.confirmDisconnections(l.b, &l.m.counters)
	l.departures.logCleanStops(l.b, l.log)
}

// takeOver reads the workers, assignments and settings at the start of a term, without relying on
// what the watcher has delivered. These reads are up to date, because this session's own write
// started the term, and a session's reads never go back in time.
//
// takeOver lists the assignments before the workers. If a worker has assignments but is missing
// from the worker list, it must therefore be dead: it was registered when it received those
// assignments.
func (l *leader) takeOver() error {
	// The term has only just begun, so its start time serves as the current time on ZooKeeper's
	// clock.
	ctx, service := l.term.Context(), l.term.Began()
	assignments, err := l.readDirectory(ctx, coordinator.Directory{Path: task.AssignPath, Data: true, Lists: true})
	if err != nil {
		return err
	}
	workers, wstat, err := l.s.Children(ctx, task.WorkersPath)
	if err != nil {
		return err
	}
	queues, err := l.readSettings(ctx, queueSettings)
	if err != nil {
		return err
	}
	limits, err := l.readSettings(ctx, limitSettings)
	if err != nil {
		return err
	}
	owners, err := l.readSettings(ctx, ownerSettings)
	if err != nil {
		return err
	}
	quarantines, err := l.readSettings(ctx, healthRecords)
	if err != nil {
		return err
	}
	starts, err := l.readStarts(ctx)
	if err != nil {
		return err
	}
	saved, err := l.readSuccessorRecords(ctx)
	if err != nil {
		return err
	}
	keyStarts, err := l.keyJournal.read(ctx)
	if err != nil {
		return err
	}
	nextTask, tasks, err := taskstore.Counter(ctx, l.s)
	if err != nil {
		return err
	}
	l.b.Tick(time.Now())
	l.b.RootListed(task.WorkersPath, wstat.Czxid)
	applyAssignments(l.b, assignments)
	l.b.WorkersListed(workers, wstat.Pzxid)
	queues(l.b)
	limits(l.b)
	owners(l.b)
	l.b.TakeNews()
	l.b.Lead(service, l.term.Record().Knew)
	l.b.TaskCounterRead(nextTask, tasks.Pzxid)
	starts(l.b)
	saved(l.b)
	l.b.KeyStartsRead(keyStarts)
	quarantines(l.b)
	return nil
}

// readDirectory lists a directory and reads all of its children in batches. It omits children that were
// deleted since the listing, and data that a hand-made ACL makes unreadable. The error is
// [coordinator.ErrNoNode] only if the directory does not exist.
func (l *leader) readDirectory(ctx context.Context, d coordinator.Directory) (coordinator.DirectoryUpdate, error) {
	names, stat, err := l.s.Children(ctx, d.Path)
	u := coordinator.DirectoryUpdate{Listing: &coordinator.Children{Names: names, Exists: err == nil, Stat: stat}}
	readAll := func(read func(path string) coordinator.Read, mayBeDenied bool) (found []coordinator.ChildRead) {
		reads := make([]coordinator.Read, len(names))
		for i, name := range names {
			reads[i] = read(d.Path + "/" + name)
		}
		for i, got := range l.readConcurrently(ctx, reads) {
			switch {
			case got.Err == nil:
				found = append(found, coordinator.ChildRead{Name: names[i], Got: got})
			case !errors.Is(got.Err, coordinator.ErrNoNode) && !(mayBeDenied && errors.Is(got.Err, coordinator.ErrNoAuth)):
				err = got.Err
			}
		}
		return found
	}
	if d.Lists {
		u.Lists = readAll(coordinator.ReadChildren, false)
	}
	if d.Data {
		u.Data = readAll(coordinator.ReadData, true)
	}
	return u, err
}

// takeoverStreams is the number of batches that a new leader reads concurrently. A busy server makes
// each round trip slow, and 10,000 workers need 80 batches.
const takeoverStreams = 8

// readConcurrently is like [coordinator.Session.ReadEach], but has several batches in flight.
func (l *leader) readConcurrently(ctx context.Context, reads []coordinator.Read) []coordinator.Got {
	all := make([]coordinator.Got, len(reads))
	size := max(readBatch, len(reads)/takeoverStreams+1)
	var wg sync.WaitGroup
	for from := 0; from < len(reads); from += size {
		wg.Go(func() { copy(all[from:], l.s.ReadEach(ctx, reads[from:min(from+size, len(reads))])) })
	}
	wg.Wait()
	return all
}

// watchManualTasks starts and stops watches so that exactly the tasks of manual workers are
// watched. Cancelling ctx stops all of them.
func (l *leader) watchManualTasks(ctx context.Context) {
	now := slices.Collect(l.b.ByHand())
	for _, u := range now {
		if l.manual[u] == nil {
			following, cancel := context.WithCancel(ctx)
			l.manual[u] = cancel
			f := &watcher{s: l.s, updates: l.updates}
			l.wg.Go(func() { f.watchStatus(following, u) })
		}
	}
	for u, cancel := range l.manual {
		if !slices.Contains(now, u) {
			cancel()
			delete(l.manual, u)
		}
	}
}

// readStarts reads the rate-limit state that an earlier term persisted, so that the limits hold
// across a failover.
func (l *leader) readStarts(ctx context.Context) (update, error) {
	data, stat, err := l.s.Get(ctx, task.LimitsPath)
	return func(b *board.Board) { b.StartsRead(task.ParseStarted(data), stat.Mtime) }, lookup.UnlessMissing(err)
}

// readSettings reads all znodes of a settings directory, such as /queues. A new term must obey
// these settings even if the watcher has not delivered them yet.
func (l *leader) readSettings(ctx context.Context, of settings) (update, error) {
	u, err := l.readDirectory(ctx, coordinator.Directory{Path: of.dir, Data: true})
	return func(b *board.Board) { of.apply(b, u) }, lookup.UnlessMissing(err)
}
