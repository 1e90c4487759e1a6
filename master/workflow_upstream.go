package master

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskmetrics"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
)

// A workflow with [task.Spec].AfterSchedules gets no further than its job until the awaited runs have succeeded. The job
// records what it waits for in a [workflow.Upstream], and is repeated when that changes.

const (
	// upstreamInterval is how often an awaited schedule is read, however many workflows wait for it.
	upstreamInterval = 2 * time.Second

	// upstreamLifetime is how long the runs of an awaited schedule are cached. It bounds the cache.
	upstreamLifetime = 6 * time.Hour
)

// errNoUpstream means that an awaited schedule is missing or invalid.
var errNoUpstream = errors.New("cannot wait for the schedule")

// An upstreamCache holds the schedules that workflows wait for during one term. It is safe for concurrent use.
type upstreamCache struct {
	s       *coordinator.Session
	updates chan<- update // to the scheduler, which indexes the tasks by name

	lock      chan struct{} // protects schedules; unlike a mutex, a context can interrupt the wait
	schedules map[string]*upstreamSchedule
}

// An upstreamSchedule is an awaited schedule with its runs.
type upstreamSchedule struct {
	runs  lookup.RunFollower
	table *timetable.Table
	phase time.Time // one of the due times of an "@every" expression; zero for other expressions
	next  time.Time // the first due time that the master has not processed; zero if there is none

	created, refreshed time.Time // on the local clock
}

func newUpstreamCache(s *coordinator.Session, updates chan<- update) *upstreamCache {
	return &upstreamCache{s: s, updates: updates, lock: make(chan struct{}, 1), schedules: make(map[string]*upstreamSchedule)}
}

// check returns one of the schedules whose latest time at or before "at" has not succeeded: the first that needs a
// repair, or else the first. The answer reflects all changes before the time "since".
func (c *upstreamCache) check(ctx context.Context, names []string, at, since time.Time) (workflow.Upstream, error) {
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return workflow.Upstream{}, context.Cause(ctx)
	}
	maps.DeleteFunc(c.schedules, func(_ string, u *upstreamSchedule) bool { return time.Since(u.created) > upstreamLifetime })
	result := workflow.Upstream{State: workflow.UpstreamSucceeded}
	for _, name := range names {
		isFirst := result.State == workflow.UpstreamSucceeded
		if u := c.schedules[name]; u == nil || !u.refreshed.After(since) {
			err := c.refresh(ctx, name)
			if errors.Is(err, errNoUpstream) && !isFirst { // The schedule may be back when its turn comes.
				continue
			}
			if err != nil {
				return workflow.Upstream{}, err
			}
		}
		switch u := c.schedules[name].stateAt(at); {
		case u.NeedsRepair():
			return u, nil
		case isFirst && u.State != workflow.UpstreamSucceeded:
			result = u
		}
	}
	return result, nil
}

// refresh reads a schedule and its new runs.
func (c *upstreamCache) refresh(ctx context.Context, name string) error {
	began := time.Now()
	data, stat, err := c.s.Get(ctx, task.SchedulePath(name))
	if errors.Is(err, coordinator.ErrNoNode) {
		delete(c.schedules, name)
		return fmt.Errorf("%w %s, because it does not exist", errNoUpstream, name)
	} else if err != nil {
		return err
	}
	record, invalid := task.ParseSchedule(data)
	table, err := timetable.Parse(record.Cron, record.Zone)
	if err = cmp.Or(invalid, err); err != nil {
		return fmt.Errorf("%w %s, because it is invalid: %v", errNoUpstream, name, err)
	}
	spec, _ := task.ParseSpec(record.TaskOf(name)) // the schedule has been validated
	u := c.schedules[name]
	if u == nil || u.runs.Name != spec.Name || u.runs.Owner != spec.Owner {
		u = &upstreamSchedule{runs: lookup.RunFollower{Schedule: name, Name: spec.Name, Owner: spec.Owner}, created: began}
	}
	if err := u.runs.Refresh(ctx, c.s, c.findByName); err != nil {
		return err
	}
	u.table, u.phase, u.next, u.refreshed = table, time.Time{}, time.Time{}, began
	processed := cmp.Or(record.Last, stat.Mtime)
	if strings.HasPrefix(record.Cron, "@every") {
		u.phase = processed
	}
	if !record.Paused {
		u.next, _ = record.Log.Next(table.Next, processed)
	}
	c.schedules[name] = u
	return nil
}

// findByName is a [lookup.NameSearch].
func (c *upstreamCache) findByName(ctx context.Context, name string, below task.Seq) (task.Named, error) {
	reply := make(chan task.Named, 1)
	select {
	case c.updates <- func(b *board.Board) { reply <- b.Named(name, below) }:
		return <-reply, nil
	case <-ctx.Done():
		return task.Named{}, context.Cause(ctx)
	}
}

// stateAt returns the state of the schedule's latest time at or before the given time.
func (u *upstreamSchedule) stateAt(at time.Time) workflow.Upstream {
	at = workflow.AwaitedTime(u.table, u.phase, at)
	state, run := u.runs.State(at)
	result := workflow.Upstream{State: workflow.UpstreamMissing, Schedule: u.runs.Schedule, At: at, Run: run.ID}
	switch {
	case state == lookup.RunSucceeded:
		result.State = workflow.UpstreamSucceeded
	case state == lookup.RunUnfinished:
		result.State = workflow.UpstreamUnfinished
	case state == lookup.RunUnknown:
		result.State = workflow.UpstreamUnknown
	case run.ID != "":
		result.State = workflow.UpstreamFailed
	default:
		result.Pending = !u.next.IsZero() && u.next.Unix() <= at.Unix()
	}
	return result
}

// An upstreamWait is the dependency of one workflow on other schedules.
type upstreamWait struct {
	cache    *upstreamCache
	counters *taskmetrics.Counters

	workflow.Wait
	names    []string // nil unless the workflow must wait
	at       time.Time
	deadline time.Time // on ZooKeeper's clock; zero if the wait has no limit
}

func (w *upstreamWait) isWaiting() bool { return w.names != nil }

// result returns the result of a job whose workflow cannot start. The manifest is nil if the workflow has no steps yet.
func (w *upstreamWait) result(job board.Job, spec task.Spec, manifest []byte) board.JobResult {
	result := board.JobResult{Incomplete: true}
	if !w.deadline.IsZero() && !job.Now.Before(w.deadline) {
		result = w.end(spec, manifest, task.StatusExpired, w.ExpiryText(time.Duration(spec.WaitTimeout)))
	}
	result.Deadline = w.deadline // makes the master verify its clock
	return result
}

// end returns the result that ends a workflow during its wait. It counts the workflow as a failed task, because no
// step will fail.
func (w *upstreamWait) end(spec task.Spec, manifest []byte, status task.Status, text string) board.JobResult {
	w.names = nil
	w.counters.CountEnded(taskmetrics.KeyOf(&spec), status, 1)
	result := ending(status, "%s", text)
	result.Attempt.Steps = manifest
	return result
}

// recheckIn returns the longest time until the workflow's next job, given the time on ZooKeeper's clock.
func (w *upstreamWait) recheckIn(now time.Time) time.Duration {
	if w.deadline.IsZero() {
		return incompleteRecheck
	}
	const minPause = 50 * time.Millisecond // The scheduler's clock may lag.
	return min(incompleteRecheck, max(w.deadline.Sub(now), minPause))
}

// awaitChange returns when the workflow's job would have another result, or when ctx is done.
func (w *upstreamWait) awaitChange(ctx context.Context) {
	for async.Sleep(ctx, upstreamInterval) == nil {
		state, err := w.cache.check(ctx, w.names, w.at, time.Now().Add(-upstreamInterval))
		if err != nil || !bytes.Equal(state.Encode(), w.Encode()) {
			return
		}
	}
}

// upstreamSuccess returns when a workflow's dependencies on other schedules were met, or the zero time if they are not
// met. It records their state, so that a new master never stops a workflow that has started. The creation of that
// record starts the wait's time limit.
func (j jobRunner) upstreamSuccess(ctx context.Context, job board.Job, spec task.Spec, submitted time.Time) (time.Time, error) {
	if len(spec.AfterSchedules) == 0 {
		return submitted, nil
	}
	path, w := workflow.UpstreamPath(job.Unit.ID()), j.upstream
	stored, stat, err := j.s.Get(ctx, path)
	if workflow.ParseUpstream(stored).State == workflow.UpstreamSucceeded {
		return stat.Mtime, nil
	}
	if lookup.UnlessMissing(err) != nil || job.Stop != "" || job.Held {
		return time.Time{}, lookup.UnlessMissing(err)
	}
	at := cmp.Or(spec.ScheduledAt, submitted)
	state, err := w.cache.check(ctx, spec.AfterSchedules, at, time.Now())
	switch {
	case err != nil:
		return time.Time{}, err
	case bytes.Equal(state.Encode(), stored):
	default:
		if stat, err = j.recordUpstream(ctx, path, state, stat); err != nil {
			return time.Time{}, err
		}
	}
	if state.State == workflow.UpstreamSucceeded {
		return stat.Mtime, nil
	}
	w.names, w.at = spec.AfterSchedules, at
	w.Wait = workflow.Wait{Upstream: state, Waiter: job.Unit.ID(), Since: stat.Mtime}
	if spec.WaitTimeout > 0 {
		w.deadline = stat.Ctime.Add(time.Duration(spec.WaitTimeout))
	}
	return time.Time{}, nil
}

// recordUpstream creates or replaces a workflow's [workflow.Upstream], and returns the znode's new metadata.
func (j jobRunner) recordUpstream(ctx context.Context, path string, state workflow.Upstream, old coordinator.Stat) (coordinator.Stat, error) {
	write := coordinator.SetOp(path, state.Encode(), old.Version)
	if old.Czxid == 0 {
		write = createOp(path, state.Encode())
	}
	if err := j.term.Write(ctx, write); err != nil {
		return old, err
	}
	_, stat, err := j.s.Get(ctx, path)
	return stat, err
}

// A waitList holds the current waits for other schedules, for the metrics. It is safe for concurrent use.
type waitList struct {
	mu    sync.Mutex
	waits map[task.ID]listedWait
}

type listedWait struct {
	workflow.Wait
	updated time.Time // on the local clock
}

// waitLifetime is how long a wait stays listed without a job, which a deleted workflow never gets.
const waitLifetime = 3 * incompleteRecheck

// update stores the result of a task's latest job.
func (l *waitList) update(id task.ID, w *upstreamWait) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !w.isWaiting() {
		delete(l.waits, id)
		return
	}
	if l.waits == nil {
		l.waits = make(map[task.ID]listedWait)
	}
	l.waits[id] = listedWait{w.Wait, time.Now()}
}

// countBlocked returns the number of [workflow.BlockedWaits]. The time is on ZooKeeper's clock.
func (l *waitList) countBlocked(now time.Time) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.waits, func(_ task.ID, w listedWait) bool { return time.Since(w.updated) > waitLifetime })
	var waits []workflow.Wait
	for _, w := range l.waits {
		waits = append(waits, w.Wait)
	}
	return len(workflow.BlockedWaits(waits, now))
}
