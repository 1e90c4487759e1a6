package dashboard

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	syncInterval = time.Second
	readBatch    = 500 // tasks per read
	sweepBatch   = 100 // tasks that are reread per interval without a known change
	maxDirty     = 2 * maxIndexed
)

// A follower keeps an index up to date.
type follower struct {
	queue    ops.Direct
	sessions *coordinator.Client
	started  time.Time
	loaded   chan struct{} // closed when the first load is complete
	stopped  chan struct{} // closed when run returns

	polling  chan struct{} // a lock that a context can interrupt; protects the next three fields
	monitor  ops.Monitor
	polled   time.Time // when the last poll began
	pollTook time.Duration

	mu    sync.Mutex // protects the fields below
	index *index
	dirty map[task.ID]bool // tasks to reread
}

func newFollower(queue ops.Direct, sessions *coordinator.Client) *follower {
	return &follower{
		queue: queue, sessions: sessions, started: time.Now(), loaded: make(chan struct{}), stopped: make(chan struct{}),
		polling: make(chan struct{}, 1), monitor: queue.Monitor(), index: newIndex(), dirty: make(map[task.ID]bool),
	}
}

// with calls a function that reads or changes the index.
func (f *follower) with(use func(x *index)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	use(f.index)
}

// run returns when ctx is done, when the index is unused, or when a restore has invalidated it. Its
// loops repeat a failed read, and queries report the outage.
func (f *follower) run(ctx context.Context, isIdle func() bool) {
	defer close(f.stopped)
	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		for f.load(ctx) != nil && async.Sleep(ctx, syncInterval) == nil {
		}
	})
	wg.Go(func() {
		f.followEvents(ctx)
		stop()
	})
	var swept int
	var audited audit.Entry
	for async.Sleep(ctx, syncInterval) == nil && !isIdle() {
		audited = f.markAudited(ctx, audited)
		swept = f.markSweep(swept)
		_ = f.rereadDirty(ctx)
	}
}

// load reads the recorded worker deaths and all tasks.
func (f *follower) load(ctx context.Context) error {
	if err := f.loadDeaths(ctx); err != nil {
		return err
	}
	n := 0
	var retried []task.ID // tasks with attempts that a listing omits
	for t, err := range ops.Unwrap(f.queue).All(ctx, submit.Query{NoControl: true, Workflows: true}) {
		if err != nil {
			return err
		}
		if n++; n > maxIndexed {
			f.with(func(x *index) { x.omit(t.ID) })
			break
		}
		f.with(func(x *index) { x.put(t, nil, time.Now()) })
		if t.Attempts > 1 && len(retried) < 10*readBatch {
			retried = append(retried, t.ID)
		}
	}
	if err := f.reread(ctx, retried); err != nil {
		return err
	}
	f.with(func(x *index) { x.loading = false })
	close(f.loaded)
	return nil
}

// awaitLoad waits until the first load is complete or abandoned. An abandoned index reports that it is loading.
func (f *follower) awaitLoad(ctx context.Context) error {
	select {
	case <-f.loaded:
		return nil
	case <-f.stopped:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (f *follower) loadDeaths(ctx context.Context) error {
	s, err := f.sessions.Session(ctx)
	if err != nil {
		return err
	}
	paths, _, err := s.Children(ctx, records.DeathsPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	for i, name := range paths {
		paths[i] = records.DeathsPath + "/" + name
	}
	for _, got := range s.GetEach(ctx, paths) {
		if r := records.ParseDeath(got.Bytes); r.Worker != "" {
			f.note(submit.Event{Event: submit.EventLeft, Time: got.Stat.Ctime, Worker: r.Worker, Cause: r.Cause, Tasks: r.Tasks})
		}
	}
	return ctx.Err()
}

// followEvents returns when ctx is done or the tasks have been replaced.
func (f *follower) followEvents(ctx context.Context) {
	const clockSkew = 10 * time.Second
	cursor := submit.CursorAt(f.started.Add(-clockSkew))
	for {
		for e, err := range f.queue.Events(ctx, cursor, true) {
			if errors.Is(err, submit.ErrGone) {
				return
			}
			if err == nil {
				cursor = e.Cursor
				f.note(e)
			}
		}
		if async.Sleep(ctx, syncInterval) != nil {
			return
		}
	}
}

func (f *follower) note(e submit.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch m, isMark := markOf(e); {
	case isMark:
		f.index.addMark(m)
	case e.Task == "", e.Event == submit.EventAssigned, e.Event == submit.EventSubmitted && f.index.byID[e.Task] != nil:
	case len(f.dirty) < maxDirty:
		f.dirty[e.Task] = true
	}
}

// markAudited marks the tasks of new audit entries, because holding, editing and deleting a task
// produce no event. It returns the newest entry.
func (f *follower) markAudited(ctx context.Context, newest audit.Entry) audit.Entry {
	const recent = 100
	entries, err := f.queue.Audit(ctx, audit.Query{Limit: 1})
	if err != nil || len(entries) == 0 || entries[0] == newest && time.Since(newest.Time) > 5*syncInterval {
		return newest // A recent entry is used again, because its operation may still be in progress.
	}
	if entries, err = f.queue.Audit(ctx, audit.Query{Limit: recent}); err != nil || len(entries) == 0 {
		return newest
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range entries {
		var set records.TaskSet
		if e.Time.Before(newest.Time) || e.Time.Before(f.started) || set.UnmarshalText([]byte(strings.TrimSpace(e.Tasks))) != nil {
			continue
		}
		for n := range set.All() {
			if len(f.dirty) >= maxDirty {
				break
			}
			f.dirty[task.Seq(n).TaskID()] = true
		}
	}
	return entries[len(entries)-1]
}

// markSweep marks the next tasks from the given position on, and returns the position after them.
// The sweep finds the changes that leave no trace, such as tasks that leave the history.
func (f *follower) markSweep(from int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.index.loading {
		return 0
	}
	all := f.index.entries()
	if from >= len(all) {
		from = 0
	}
	some := all[from:min(from+sweepBatch, len(all))]
	for _, e := range some {
		f.dirty[e.id] = true
	}
	return from + len(some)
}

func (f *follower) rereadDirty(ctx context.Context) error {
	f.mu.Lock()
	ids := slices.Collect(maps.Keys(f.dirty))
	f.mu.Unlock()
	slices.SortFunc(ids, func(a, b task.ID) int { return task.CompareIDs(b, a) })
	return f.reread(ctx, ids)
}

// reread updates tasks in the index. After an error, the tasks that were not read are dirty.
func (f *follower) reread(ctx context.Context, ids []task.ID) (err error) {
	for batch := range slices.Chunk(ids, readBatch) {
		if err == nil {
			err = f.rereadBatch(ctx, batch)
		}
		if err != nil {
			f.with(func(*index) {
				for _, id := range batch {
					f.dirty[id] = true
				}
			})
		}
	}
	return err
}

func (f *follower) rereadBatch(ctx context.Context, ids []task.ID) error {
	f.with(func(*index) {
		for _, id := range ids {
			delete(f.dirty, id)
		}
	})
	tasks, err := f.queue.Specs(ctx, ids)
	if err != nil {
		return err
	}
	attempts, err := f.readAttempts(ctx, tasks)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	found := make(map[task.ID]bool, len(tasks))
	for _, t := range tasks {
		found[t.ID] = true
		f.index.put(t, attempts[t.ID], time.Now())
	}
	for _, id := range ids {
		if !found[id] {
			f.index.remove(id)
		}
	}
	return nil
}

// readAttempts reads the attempts that the index lacks. If it reads a task's last attempt, it also
// sets the task's fields that depend on that attempt.
func (f *follower) readAttempts(ctx context.Context, tasks []submit.Task) (map[task.ID][]submit.Attempt, error) {
	var ids []taskstore.AttemptID
	var of []*submit.Task
	f.with(func(x *index) {
		for i := range tasks {
			t, e := &tasks[i], x.byID[tasks[i].ID]
			for n := max(1, t.Attempts-maxAttempts+2); n <= t.Attempts; n++ {
				if n == t.Attempts && t.Ended.IsZero() || e == nil || !slices.ContainsFunc(e.attempts, func(a attempt) bool { return a.number == n }) {
					ids, of = append(ids, taskstore.AttemptID{Task: t.ID, Number: n}), append(of, t)
				}
			}
		}
	})
	s, err := f.sessions.Session(ctx)
	if err != nil {
		return nil, err
	}
	attempts := make(map[task.ID][]submit.Attempt)
	found, err := taskstore.Attempts(ctx, s, ids)
	for i, a := range found {
		if a.Number == 0 { // The task is in the history, or is unreadable.
			continue
		}
		t := of[i]
		attempts[t.ID] = append(attempts[t.ID], submit.Attempt{Number: a.Number, Attempt: a.Attempt})
		if a.Number == t.Attempts {
			setLast(t, a.Attempt, a.Recorded)
		}
	}
	return attempts, err
}

// poll reads the workers and the assigned tasks, unless another query has just done so.
func (f *follower) poll(ctx context.Context) error {
	called := time.Now()
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	select {
	case f.polling <- struct{}{}:
		defer func() { <-f.polling }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if called.Sub(f.polled) < min(pollBackoff*f.pollTook, maxPollAge) {
		return nil
	}
	began := time.Now()
	o, err := f.monitor(ctx)
	if err != nil {
		return err
	}
	var changed []task.ID
	f.with(func(x *index) { changed = x.setOverview(o, began) })
	err = f.reread(ctx, changed)
	f.polled, f.pollTook = began, time.Since(began)
	return err
}

func setLast(t *submit.Task, a task.Attempt, recorded time.Time) {
	if t.Last = a; a.Again > 0 && t.Ended.IsZero() {
		t.Again = recorded.Add(time.Duration(a.Again))
	}
	if len(a.Elements) > 0 {
		t.Elements = new(array.ParseCounts(a.Elements))
	}
}
