package submit

import (
	"context"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// listedRetries sets RetriedAs in the consecutive batches of one listing.
type listedRetries struct {
	finder *lookup.Finder
	index  retryIndex
	from   task.ID // the unindexed retries from this task on have been added; empty if there are none
}

// annotate sets RetriedAs on the tasks that an iterator has just yielded. If that iterator skips newer tasks, the
// retries of the tasks that may match come from the retry index. After an error, the call may be repeated.
func (r *listedRetries) annotate(ctx context.Context, s *coordinator.Session, w *taskIterator, tasks []Task) error {
	if w.indexed == nil && w.Before == "" {
		return r.index.annotate(ctx, s, tasks)
	}
	selects := func(t Task) bool { return isUnsuccessful(t) || !t.Ended.IsZero() && w.matches(t) }
	if slices.ContainsFunc(tasks, selects) {
		from := tasks[len(tasks)-1].ID
		if w.indexed == nil { // the listing has every task before w.Before
			from = w.Before
		}
		if err := r.addUnindexed(ctx, s, from); err != nil {
			return err
		}
		if err := r.index.addIndexed(ctx, s, tasks, selects); err != nil {
			return err
		}
	}
	return r.index.annotate(ctx, s, tasks)
}

// addUnindexed adds the unindexed retries between the given task and r.from.
func (r *listedRetries) addUnindexed(ctx context.Context, s *coordinator.Session, first task.ID) error {
	from, ok := first.Seq()
	if !ok || first == r.from {
		return nil
	}
	links, err := r.finder.Unindexed(ctx, s, from, lookup.Everything)
	if err != nil {
		return err
	}
	for _, l := range links {
		if r.from == "" || task.CompareIDs(l.ID, r.from) < 0 {
			r.index.add(l)
		}
	}
	r.from = first
	return nil
}

// A retryIndex sets RetriedAs in a listing. A retry is newer than its original, so a scan from newest
// to oldest sees the retry first.
type retryIndex struct {
	later map[task.ID][]retries.Link // the retries seen so far, by root and by original
}

func (x *retryIndex) add(l retries.Link) {
	if x.later == nil {
		x.later = make(map[task.ID][]retries.Link)
	}
	x.later[l.FamilyRoot()] = append(x.later[l.FamilyRoot()], l)
	if l.Of != "" && l.Of != l.FamilyRoot() {
		x.later[l.Of] = append(x.later[l.Of], l)
	}
}

// addUnindexed adds the unindexed retries from the given task on, for a display that does not read all newer tasks.
func (x *retryIndex) addUnindexed(ctx context.Context, s *coordinator.Session, f *lookup.Finder, first task.ID) error {
	from, ok := first.Seq()
	if !ok {
		return nil
	}
	links, err := f.Unindexed(ctx, s, from, lookup.Nearby)
	for _, l := range links {
		x.add(l)
	}
	return err
}

// addIndexed adds the indexed retries of the selected tasks, for a view that does not read all newer tasks.
func (x *retryIndex) addIndexed(ctx context.Context, s *coordinator.Session, tasks []Task, selects func(Task) bool) error {
	var ids []task.ID
	for _, t := range tasks {
		if selects(t) {
			ids = append(ids, t.ID, retries.LinkOf(t.ID, t.Spec).FamilyRoot())
		}
	}
	links, err := lookup.Indexed(ctx, s, ids...)
	for _, l := range links {
		x.add(l)
	}
	return err
}

// annotate sets RetriedAs on each task. The tasks must be sorted newest first, and must be older
// than the tasks of earlier successful calls. After an error, the call may be repeated.
func (x *retryIndex) annotate(ctx context.Context, s *coordinator.Session, tasks []Task) error {
	for i := range tasks {
		t := &tasks[i]
		link := retries.LinkOf(t.ID, t.Spec)
		later := x.laterRuns(*t)
		if link.IsRetry() {
			x.add(link)
		}
		t.RetriedAs = retries.Successor(t.ID, later)
		mayBeArray := t.Spec.Array != nil || t.SpecGone
		if len(later) == 0 || !mayBeArray && isUnsuccessful(*t) {
			continue
		}
		if !isUnsuccessful(*t) { // only a direct retry is shown
			t.RetriedAs = retries.Successor(t.ID, slices.DeleteFunc(later, func(l retries.Link) bool { return l.Of != t.ID }))
			continue
		}
		family, err := lookup.Read(ctx, s, append([]retries.Link{link}, later...))
		if err != nil {
			return err
		}
		// A retry that may never start must not hide the failure from the next "mw retry --state failed".
		family = slices.DeleteFunc(family, func(run retries.Run) bool { return run.Unstored && run.ID != t.ID })
		t.RetriedAs = ""
		if len(family) > 0 && family[0].ID == t.ID {
			t.RetriedAs = family.Outcome().ReplacedBy
		}
	}
	return nil
}

// Clone returns a copy of the index.
func (x *retryIndex) Clone() retryIndex { return retryIndex{maps.Clone(x.later)} }

// laterRuns returns the known runs of t's family that are newer than t.
func (x *retryIndex) laterRuns(t Task) []retries.Link {
	link := retries.LinkOf(t.ID, t.Spec)
	return link.Later(lookup.Sorted(slices.Concat(x.later[t.ID], x.later[link.FamilyRoot()])))
}
