package master

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/lookup"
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

	created, refreshed time.Time // on the local clock
}

func newUpstreamCache(s *coordinator.Session, updates chan<- update) *upstreamCache {
	return &upstreamCache{s: s, updates: updates, lock: make(chan struct{}, 1), schedules: make(map[string]*upstreamSchedule)}
}

// check returns the first of the schedules whose latest time at or before "at" has not succeeded. The answer
// reflects all changes before the time "since".
func (c *upstreamCache) check(ctx context.Context, names []string, at, since time.Time) (workflow.Upstream, error) {
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return workflow.Upstream{}, context.Cause(ctx)
	}
	maps.DeleteFunc(c.schedules, func(_ string, u *upstreamSchedule) bool { return time.Since(u.created) > upstreamLifetime })
	for _, name := range names {
		if u := c.schedules[name]; u == nil || !u.refreshed.After(since) {
			if err := c.refresh(ctx, name); err != nil {
				return workflow.Upstream{}, err
			}
		}
		if u := c.schedules[name].stateAt(at); u.State != workflow.UpstreamSucceeded {
			return u, nil
		}
	}
	return workflow.Upstream{State: workflow.UpstreamSucceeded}, nil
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
	u.table, u.phase, u.refreshed = table, time.Time{}, began
	if strings.HasPrefix(record.Cron, "@every") {
		u.phase = cmp.Or(record.Last, stat.Mtime)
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
	at = u.latestTime(at)
	state, run := u.runs.State(at)
	result := workflow.Upstream{State: workflow.UpstreamMissing, Schedule: u.runs.Schedule, At: at.In(u.table.Zone()), Run: run.ID}
	switch {
	case state == lookup.RunSucceeded:
		result.State = workflow.UpstreamSucceeded
	case state == lookup.RunUnfinished:
		result.State = workflow.UpstreamUnfinished
	case state == lookup.RunUnknown:
		result.State = workflow.UpstreamUnknown
	case run.ID != "":
		result.State = workflow.UpstreamFailed
	}
	return result
}

// latestTime returns the latest due time at or before the given time. Scheduled times are compared in whole seconds.
func (u *upstreamSchedule) latestTime(at time.Time) time.Time {
	at = at.Truncate(time.Second)
	if u.phase.IsZero() {
		return u.table.Last(at.AddDate(-4, 0, -1), at) // The rarest date is February 29.
	}
	interval := u.table.Next(at).Sub(at)
	return at.Add(-(at.Sub(u.phase.Truncate(time.Second))%interval + interval) % interval)
}

// An upstreamWait is the dependency of one workflow on other schedules.
type upstreamWait struct {
	cache *upstreamCache
	names []string // nil unless the workflow must wait
	at    time.Time
	state []byte // the encoded [workflow.Upstream]
}

// awaitChange returns when the workflow's job would have another result, or when ctx is done.
func (w *upstreamWait) awaitChange(ctx context.Context) {
	for async.Sleep(ctx, upstreamInterval) == nil {
		state, err := w.cache.check(ctx, w.names, w.at, time.Now().Add(-upstreamInterval))
		if err != nil || !bytes.Equal(state.Encode(), w.state) {
			return
		}
	}
}

// upstreamSuccess returns when a workflow's dependencies on other schedules were met, or the zero time if they are not
// met. It records their state, so that a new master never stops a workflow that has started.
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
	case err != nil, bytes.Equal(state.Encode(), stored):
	case stat.Czxid == 0:
		err = j.term.Write(ctx, createOp(path, state.Encode()))
	default:
		err = j.term.Write(ctx, coordinator.SetOp(path, state.Encode(), stat.Version))
	}
	switch {
	case err != nil:
		return time.Time{}, err
	case state.State == workflow.UpstreamSucceeded:
		return j.upstreamSuccess(ctx, job, spec, submitted)
	}
	w.names, w.at, w.state = spec.AfterSchedules, at, state.Encode()
	return time.Time{}, nil
}
