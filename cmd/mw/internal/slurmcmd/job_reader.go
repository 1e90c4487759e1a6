package slurmcmd

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

var unfinishedStates = []string{submit.StateWaiting, submit.StateHeld, submit.StateAssigned, submit.StateCancelling}

var finishedStates = []string{
	string(task.StatusDone), string(task.StatusFailed), string(task.StatusTimedOut), string(task.StatusCancelled), string(task.StatusDead),
	string(task.StatusLost), string(task.StatusExpired), string(task.StatusSkipped), submit.StateRetried,
}

const readsInFlight = 16

// A jobReader reads the jobs that match a filter. Tools treat a job that is missing from a listing as
// finished, so any failed read fails the whole listing.
type jobReader struct {
	ctx    context.Context
	q      ops.Queue
	filter slurm.Filter

	// Without IDs in the filter, finished tasks are read only if they ended after since. If searchesHistory
	// is false, they take a second search, by time.
	since           time.Time
	searchesHistory bool

	readsStarts  bool // read the start times of running tasks, which takes one request for each
	readsEarlier bool // add a row for each earlier attempt
	found        int  // the number of the filter's IDs that name a task

	workers func() ([]ops.Worker, error)
}

// newJobReader returns a reader. The caller's login name in the filter also stands for the owner of the
// caller's tasks, which a token or MW_USER may set to another name.
func newJobReader(ctx context.Context, q ops.Queue, f slurm.Filter) *jobReader {
	if i := slices.Index(f.Users, login()); i >= 0 {
		f.Users = slices.Clone(f.Users)
		f.Users[i] = caller.From(ctx).Name
	}
	return &jobReader{
		ctx: ctx, q: q, filter: f, since: time.Now().Add(-slurm.MinJobAge),
		workers: sync.OnceValues(func() ([]ops.Worker, error) { return q.Workers(ctx) }),
	}
}

// A target is a task, and the elements of it that were named.
type target struct {
	ops.Task
	elements []array.Selection // nil for all
	start    time.Time         // of the running attempt, if it has been read
}

func (r *jobReader) read() (jobs []slurm.Job, err error) {
	targets, err := r.targets()
	if err != nil {
		return nil, err
	}
	rows, err := async.Map(r.ctx, readsInFlight, targets, func(_ context.Context, t *target) ([]slurm.Job, error) {
		current, err := r.rowsOf(t)
		if err != nil || !r.readsEarlier || len(current) == 0 {
			return current, err
		}
		earlier, err := r.earlierRows(t)
		return append(earlier, current...), err
	})
	if err != nil {
		return nil, err
	}
	jobs = slices.DeleteFunc(slices.Concat(rows...), func(j slurm.Job) bool { return !r.filter.Matches(j) })
	if err := cmp.Or(r.addPartitions(jobs), r.addNodeSlots(jobs)); err != nil {
		return nil, err
	}
	return jobs, r.addBlockers(jobs)
}

// targets returns each task that may match the filter once.
func (r *jobReader) targets() ([]*target, error) {
	byID := make(map[task.ID]*target)
	if len(r.filter.IDs) == 0 {
		err := r.search(func(t ops.Task) { byID[t.ID] = &target{Task: t} })
		return slices.Collect(maps.Values(byID)), err
	}
	named, err := async.Map(r.ctx, readsInFlight, r.filter.IDs, r.lookUp)
	for _, t := range named {
		if t == nil {
			continue
		}
		r.found++
		if earlier := byID[t.ID]; earlier == nil || t.elements == nil {
			byID[t.ID] = t
		} else if earlier.elements != nil {
			earlier.elements = append(earlier.elements, t.elements...)
		}
	}
	return slices.Collect(maps.Values(byID)), err
}

// lookUp returns the task that a job ID names, or nil if there is none.
func (r *jobReader) lookUp(ctx context.Context, text string) (*target, error) {
	readings, err := slurm.ParseJobID(text)
	for _, id := range readings {
		d, err := r.q.Describe(ctx, id.Task, ops.Lookups{})
		if errors.Is(err, submit.ErrNoTask) || err == nil && d.Spec.Control != "" {
			continue
		}
		t := &target{Task: d.Task, elements: id.Elements}
		if d.Current != nil {
			t.start = d.Current.Assigned
		}
		return t, err
	}
	return nil, err
}

// search passes the tasks that may match the filter to the add function. It may pass a task twice, and
// then passes the newer state last.
func (r *jobReader) search(add func(ops.Task)) error {
	only := func(list []string) string {
		if len(list) == 1 {
			return list[0]
		}
		return ""
	}
	query := submit.Query{Name: only(r.filter.Names), Owner: only(r.filter.Users), Queue: only(r.filter.Partitions), NoControl: true}
	consider := func(t ops.Task) {
		if t.Spec.Workflow == nil && t.State != submit.StateUnreadable && (t.Ended.IsZero() || !t.Ended.Before(r.since)) {
			add(t)
		}
	}
	all := query
	if !r.filter.MatchesEnded() || !r.searchesHistory && query.Name == "" {
		all.States = unfinishedStates
	}
	for t, err := range r.q.All(r.ctx, all) {
		if err != nil {
			return err
		}
		consider(t)
	}
	if all.States == nil || !r.filter.MatchesEnded() {
		return nil
	}
	query.Since, query.States = r.since, finishedStates
	for t, err := range r.q.All(r.ctx, query) {
		if err != nil {
			return err
		}
		consider(t)
	}
	return nil
}

func (r *jobReader) rowsOf(t *target) ([]slurm.Job, error) {
	if t.Spec.Array != nil {
		// The history keeps no elements.
		rows, err := r.elementRows(t)
		if !errors.Is(err, submit.ErrNoTask) {
			return rows, err
		}
	} else if t.elements != nil && !t.SpecGone {
		return nil, nil
	}
	j := slurm.NewJob(&t.Task)
	if j.State != slurm.Running && j.State != slurm.Completing {
		return []slurm.Job{j}, nil
	}
	var err error
	if t.Spec.Nodes > 1 {
		if j.OtherNodes, err = r.otherNodes(t.Task); err != nil {
			return nil, err
		}
	}
	if j.Start = t.start; j.Start.IsZero() && r.readsStarts && r.filter.Matches(j) {
		var d ops.Details
		if d, err = r.q.Describe(r.ctx, t.ID, ops.Lookups{}); d.Current != nil {
			j.Start = d.Current.Assigned
		}
	}
	return []slurm.Job{j}, err
}

// otherNodes returns the workers that hold a part of a multi-node task, but do not run its command.
func (r *jobReader) otherNodes(t ops.Task) (names []string, err error) {
	workers, err := r.workers()
	for _, w := range workers {
		if w.Instance != t.Worker && slices.Contains(w.Tasks, t.ID) {
			names = append(names, w.NodeName())
		}
	}
	return names, err
}

// elementRows returns one row for each started element of an array, and one row for the others. It reads
// only elements that are assigned or finished, because an array can have millions of waiting elements.
func (r *jobReader) elementRows(t *target) (rows []slurm.Job, err error) {
	chosen, err := r.q.Select(r.ctx, t.ID)
	if err != nil {
		return nil, err
	}
	if t.elements != nil {
		chosen.Ranges = retries.Intersect(chosen.Ranges, positionsOf(chosen.Shape, t.elements))
	}
	unfinished, err := r.q.Select(r.ctx, t.ID, array.Selection{State: submit.StateWaiting})
	if err != nil && !errors.Is(err, ops.ErrNoElements) {
		return nil, err
	}
	assigned, err := r.assignedPositions(t.ID, chosen.Shape)
	if err != nil {
		return nil, err
	}
	waiting := retries.Intersect(chosen.Ranges, unfinished.Ranges)
	toRead := retries.Intersect(chosen.Ranges, assigned) // A cancelled element may still run on a disconnected worker.
	if r.filter.MatchesEnded() {
		toRead = ops.MergeRanges(append(toRead, retries.Subtract(chosen.Ranges, waiting)...))
	}
	list, err := r.q.Elements(r.ctx, ops.Selection{Ref: chosen.Ref, Shape: chosen.Shape, Ranges: toRead})
	if err != nil {
		return nil, err
	}
	if len(list.Elements) != ops.Count(toRead) {
		return nil, errors.New("the list of elements is incomplete")
	}
	waiting = retries.Subtract(waiting, toRead)
	for _, span := range toRead {
		for position := span.First; position <= span.Last; position++ {
			if j := slurm.NewElementJob(&t.Task, position, list.Elements[0]); j.State != slurm.Pending {
				rows = append(rows, j)
			} else {
				waiting = append(waiting, array.Range{First: position, Last: position})
			}
			list.Elements = list.Elements[1:]
		}
	}
	if len(waiting) > 0 {
		rows = append(rows, slurm.NewGroupJob(&t.Task, ops.MergeRanges(waiting)))
	}
	return rows, nil
}

// assignedPositions returns the elements of an array that workers hold.
func (r *jobReader) assignedPositions(id task.ID, shape task.Array) ([]array.Range, error) {
	workers, err := r.workers()
	var held []array.Selection
	for _, w := range workers {
		for _, name := range w.Tasks {
			if s, err := array.ParseSelection(string(name)); err == nil && strings.HasPrefix(string(name), string(id)+".") {
				held = append(held, s)
			}
		}
	}
	return positionsOf(shape, held), err
}

// addBlockers looks up the unfinished dependencies of pending jobs.
func (r *jobReader) addBlockers(jobs []slurm.Job) error {
	unfinished := make(map[task.ID]bool)
	for _, j := range jobs {
		for _, a := range ops.Dependencies(j.Task.Spec) {
			if j.State == slurm.Pending {
				unfinished[a.Task] = false
			}
		}
	}
	for batch := range slices.Chunk(slices.Collect(maps.Keys(unfinished)), api.MaxBatch) {
		tasks, err := r.q.Lookup(r.ctx, batch)
		if err != nil {
			return err
		}
		for _, t := range tasks {
			unfinished[t.ID] = t.Ended.IsZero()
		}
	}
	for i, j := range jobs {
		for _, a := range ops.Dependencies(j.Task.Spec) {
			if j.State == slurm.Pending && unfinished[a.Task] {
				jobs[i].Blockers = append(jobs[i].Blockers, a.Task)
			}
		}
	}
	return nil
}

// positionsOf converts selections by number to sorted, disjoint ranges of positions.
func positionsOf(shape task.Array, selections []array.Selection) (ranges []array.Range) {
	for _, s := range selections {
		ranges = append(ranges, s.Of(shape, nil)...)
	}
	return ops.MergeRanges(ranges)
}
