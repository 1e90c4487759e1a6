package master

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/master/internal/schedule"
	"github.com/mwqueue/mw/task"
)

// maxSteps is the maximum number of [schedule.Step] values that are executed concurrently.
const maxSteps = 32

// A cronRunner creates the tasks of recurring schedules during one term. It runs independently of
// the scheduler, which discovers these tasks in /tasks like any others.
type cronRunner struct {
	s    *coordinator.Session
	term *coordinator.Term
	log  zerolog.Logger

	book    *schedule.Book
	clock   *serviceClock
	updates chan func(*schedule.Book) // from the watch of /schedules and from finished steps; unbuffered
}

func newCronRunner(s *coordinator.Session, term *coordinator.Term, clock *serviceClock, log zerolog.Logger) *cronRunner {
	return &cronRunner{
		s: s, term: term, log: log,
		book: schedule.New(), clock: clock, updates: make(chan func(*schedule.Book)),
	}
}

// run returns after the term has ended and all of its goroutines have exited.
//
//	changed schedule, finished step  -> apply to the book
//	a schedule is due                -> run the book's steps, one goroutine each
func (c *cronRunner) run() {
	ctx := c.term.Context()
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { c.watchRestore(ctx, sync.OnceFunc(func() { group.Go(func() { c.watch(ctx) }) })) })
	running := 0
	for {
		if !c.book.Wake().IsZero() {
			c.clock.check(ctx)
		}
		for _, step := range c.book.Steps(c.clock.now(), maxSteps-running) {
			running++
			group.Go(func() {
				apply := c.execute(ctx, step)
				c.send(ctx, func(b *schedule.Book) { running--; apply(b) })
			})
		}
		var due <-chan time.Time
		if at := c.book.Wake(); !at.IsZero() && running < maxSteps {
			due = time.After(min(at.Sub(c.clock.now()), clockCheckInterval))
		}
		select {
		case apply := <-c.updates:
			apply(c.book)
			c.drainEvents()
		case <-due:
		case <-ctx.Done():
			return
		}
	}
}

// drainEvents applies all updates that are already pending, so that one iteration of the loop
// covers them.
func (c *cronRunner) drainEvents() {
	for range maxSteps {
		select {
		case apply := <-c.updates:
			apply(c.book)
		default:
			return
		}
	}
}

// send blocks until the loop has received the update or ctx is done.
func (c *cronRunner) send(ctx context.Context, apply func(*schedule.Book)) {
	select {
	case c.updates <- apply:
	case <-ctx.Done():
	}
}

// execute runs one step, and returns a function that reports the step's result to the
// [schedule.Book].
func (c *cronRunner) execute(ctx context.Context, step schedule.Step) func(*schedule.Book) {
	if step.Kind == schedule.Look {
		ended, err := c.endOfRuns(ctx, step.Record.Runs())
		return func(b *schedule.Book) {
			if err != nil {
				b.Done(step, "", c.clock.now(), err)
				return
			}
			b.Looked(step, ended)
		}
	}
	var made task.ID
	var state *schedule.State
	var err error
	switch step.Kind {
	case schedule.Submit:
		state, made, err = c.submit(ctx, step)
	case schedule.Pass:
		state, _, err = c.write(ctx, step, step.Record)
	case schedule.Name:
		state, made, err = c.recordTask(ctx, step)
	case schedule.Cancel:
		err = c.cancelRuns(ctx, step.Record.Runs())
	}
	return func(b *schedule.Book) {
		if state != nil && b.Has(step.Name) { // skip a schedule that was deleted while the step ran
			c.set(b, step.Name, *state)
		}
		b.Done(step, made, c.clock.now(), err)
	}
}

// submit creates a schedule's task and records the occurrence in one transaction. If ZooKeeper
// rejects the task, it records the error instead.
func (c *cronRunner) submit(ctx context.Context, step schedule.Step) (*schedule.State, task.ID, error) {
	if err := checkCounter(ctx, c.s); err != nil {
		return c.refuse(ctx, step, err)
	}
	spec, _ := task.ParseSpec(step.Spec) // the schedule has been validated
	if err := checkRoom(ctx, c.s, spec, false); errors.Is(err, errNoRoom) {
		return c.refuse(ctx, step, err)
	} else if err != nil {
		return nil, "", err
	}
	create := createRunOps(spec, step.Spec)
	state, made, err := c.write(ctx, step, step.Record, create...)
	for n := 0; n < maxSkippedNumbers && errors.Is(err, coordinator.ErrNodeExists); n++ {
		if err = c.skipNumber(ctx); err == nil {
			state, made, err = c.write(ctx, step, step.Record, create...)
		}
	}
	if err == nil || !isDefinite(err) {
		return state, made, err
	}
	c.log.Warn().Str("schedule", step.Name).Err(err).Msg("cannot create the task of a schedule")
	return c.refuse(ctx, step, err)
}

// refuse records why an occurrence has no task. A schedule that must run every occurrence keeps the occurrence, and
// the step fails, so that it is planned again.
func (c *cronRunner) refuse(ctx context.Context, step schedule.Step, cause error) (*schedule.State, task.ID, error) {
	if step.Record.Missed != task.MissedAll {
		step.Record.Error = cause.Error()
		return c.write(ctx, step, step.Record)
	}
	r, _ := task.ParseSchedule(step.Old) // the schedule has been validated
	if r.Last.IsZero() {                 // The position is the znode's modification time, which a write would move.
		return nil, "", cause
	}
	r.Error = cause.Error()
	state, _, err := c.write(ctx, step, r)
	return state, "", cmp.Or(err, cause)
}

// createRunOps returns the operations that create a schedule's task, given its spec and the spec's encoding.
//
// The scheduler keeps a singleton behind the older singletons with its name. The new version of /schedules makes a
// client that is submitting such a singleton repeat its search. The scheduler does not order workflows, and an order
// key could contradict its order.
func createRunOps(spec task.Spec, data []byte) []coordinator.Op {
	if !spec.Singleton {
		return []coordinator.Op{coordinator.CreateOp(task.PathPrefix, data, coordinator.Sequential)}
	}
	spec.BehindOlder = spec.Workflow == nil && spec.OrderKey == ""
	return []coordinator.Op{
		coordinator.CreateOp(task.PathPrefix, jsonfields.KeepUnknown[task.Spec](data, spec.Encode()), coordinator.Sequential),
		coordinator.SetOp(task.SchedulesPath, nil, coordinator.AnyVersion),
	}
}

// maxSkippedNumbers is how many consecutive task numbers [cronRunner.submit] skips before it gives
// up. A number must be skipped if a manually created znode has taken it.
const maxSkippedNumbers = 16

// skipNumber skips the next task number. Every create under /tasks consumes one number.
func (c *cronRunner) skipNumber(ctx context.Context) error {
	_, err := c.multi(ctx, coordinator.PassNumbers(task.TasksPath, 1)...)
	return err
}

// write updates a schedule's znode if it has the step's version, in one transaction with ops, and
// returns the new state. After a version conflict or an unknown outcome, it reads the schedule
// again and returns that state. The [schedule.Book] then plans the step again, and the version
// check prevents a duplicate task.
func (c *cronRunner) write(ctx context.Context, step schedule.Step, r task.Schedule, ops ...coordinator.Op) (*schedule.State, task.ID, error) {
	data := r.Update(step.Old)
	results, err := c.multi(ctx, append([]coordinator.Op{coordinator.SetOp(task.SchedulePath(step.Name), data, step.Version)}, ops...)...)
	switch {
	case err == nil:
		made := task.ID("")
		if len(results) > 1 {
			made = task.ID(results[1].Path[len(task.TasksPath)+1:])
		}
		return stateOf(data, results[0].Stat), made, nil
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		if err := c.s.Sync(ctx, task.SchedulesPath); err != nil {
			return nil, "", err
		}
	case !errors.Is(err, coordinator.ErrBadVersion):
		return nil, "", err
	}
	state, err := c.read(ctx, step.Name)
	return state, "", err
}

// multi executes ops within the term. It retries while ZooKeeper accepts no writes.
func (c *cronRunner) multi(ctx context.Context, ops ...coordinator.Op) (results []coordinator.OpResult, err error) {
	err = c.s.Insist(ctx, func() (err error) {
		results, err = c.term.Multi(ctx, ops...)
		return err
	})
	return results, err
}

// recordTask writes the ID of the most recently created task into its schedule.
func (c *cronRunner) recordTask(ctx context.Context, step schedule.Step) (*schedule.State, task.ID, error) {
	if step.Task == "" {
		var err error
		if step.Task, err = lookup.CreatedAt(ctx, c.s, step.Zxid); err != nil || step.Task == "" {
			return nil, "", err
		}
	}
	step.Record.Task = step.Task
	state, _, err := c.write(ctx, step, step.Record)
	return state, step.Task, err
}

// cancelRuns cancels the unfinished runs. It starts with the newest, so that no queued run starts in between.
func (c *cronRunner) cancelRuns(ctx context.Context, runs []task.ID) error {
	runs, err := lookup.TrimFinished(ctx, c.s, runs)
	for i := len(runs) - 1; i >= 0 && err == nil; i-- {
		request := task.Spec{Control: task.ControlCancel, Task: runs[i]}
		_, err = c.multi(ctx, coordinator.CreateOp(task.PathPrefix, request.Encode(), coordinator.Sequential))
	}
	return err
}

// endOfRuns returns when the last of the runs finished, or the zero time if any run is unfinished.
func (c *cronRunner) endOfRuns(ctx context.Context, runs []task.ID) (last time.Time, err error) {
	for _, id := range slices.Backward(runs) {
		ended, err := c.endOf(ctx, id)
		if err != nil || ended.IsZero() {
			return time.Time{}, err
		}
		if ended.After(last) {
			last = ended
		}
	}
	return last, nil
}

// endOf returns when a task finished, or the zero time if it has not. A deleted task counts as
// finished long ago, and so does a task with an unreadable status.
func (c *cronRunner) endOf(ctx context.Context, id task.ID) (time.Time, error) {
	stat, exists, err := c.s.Exists(ctx, task.StatusPath(id))
	if errors.Is(err, coordinator.ErrNoAuth) {
		return time.Unix(0, 0), nil
	}
	if err != nil || exists {
		return stat.Ctime, err
	}
	exists, err = lookup.Exists(ctx, c.s, task.Path(id))
	if err != nil || exists {
		return time.Time{}, err
	}
	return time.Unix(0, 0), nil
}

// set passes a schedule's state to the [schedule.Book]. An invalid schedule is logged once per
// change.
func (c *cronRunner) set(b *schedule.Book, name string, s schedule.State) {
	if now := c.clock.now(); s.Changed.Sub(now) > minClockStep { // written before the clock was set back
		s.Changed = now
	}
	if err := b.Set(name, s); err != nil {
		c.log.Warn().Str("schedule", name).Err(err).Msg("schedule is invalid and creates no tasks")
	}
}

func stateOf(data []byte, stat coordinator.Stat) *schedule.State {
	return &schedule.State{Data: data, Version: stat.Version, Zxid: stat.Mzxid, Changed: stat.Mtime}
}

// watchRestore reports the latest restore to the [schedule.Book], until its pause has ended. It calls the reported
// function after each report.
func (c *cronRunner) watchRestore(ctx context.Context, reported func()) {
	var restoredAt time.Time
	data, stat, _ := c.s.Get(ctx, records.RestoreLogPath) // The read retries temporary errors.
	if len(records.ParseRestoreLog(data)) > 0 {
		restoredAt = stat.Mtime
	}
	if began := c.term.Began(); restoredAt.After(began) { // The clock of the restore was ahead.
		restoredAt = began
	}
	for pause := range lookup.FollowRestorePause(ctx, c.s) {
		c.send(ctx, func(b *schedule.Book) { b.SetRestore(schedule.Restore{At: restoredAt, Pause: pause}) })
		reported()
	}
}

// watch keeps the [schedule.Book] up to date until ctx is done. The book holds at most
// [task.MaxSchedules] schedules, even if more were created by hand.
func (c *cronRunner) watch(ctx context.Context) {
	c.s.WatchDirectory(ctx, coordinator.Directory{Path: task.SchedulesPath, Data: true}, func(u coordinator.DirectoryUpdate) {
		c.send(ctx, func(b *schedule.Book) {
			for _, name := range u.Removed {
				b.Remove(name)
			}
			for i := range u.Data {
				if s := &u.Data[i]; b.Len() < task.MaxSchedules || b.Has(s.Name) {
					c.set(b, s.Name, *stateOf(s.Bytes, s.Stat))
				}
			}
		})
	})
}

// read returns a schedule's current state, or nil if it is missing or inaccessible.
func (c *cronRunner) read(ctx context.Context, name string) (*schedule.State, error) {
	data, stat, err := c.s.Get(ctx, task.SchedulePath(name))
	switch {
	case errors.Is(err, coordinator.ErrNoNode), errors.Is(err, coordinator.ErrNoAuth):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return stateOf(data, stat), nil
}
