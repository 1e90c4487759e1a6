package master

import (
	"cmp"
	"context"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// maxUnlisted is how many of the newest tasks the scheduler's listing may lack. Older tasks that it lacks are deleted.
const maxUnlisted = 100_000

// startTreeSearches runs each search in a goroutine that ends with ctx.
func (l *leader) startTreeSearches(ctx context.Context, searches []board.TreeSearch) {
	for _, search := range searches {
		f := &watcher{s: l.s, updates: l.updates}
		l.wg.Go(func() {
			var pause coordinator.Backoff
			result := searchTree(ctx, l.s, l.lineages, search)
			for result.Err != nil && attempts.IsTemporary(result.Err) && pause.Wait(ctx) == nil {
				result = searchTree(ctx, l.s, l.lineages, search)
			}
			f.send(ctx, func(b *board.Board) { b.TreeSearched(search, result) })
		})
	}
}

// A treeSearcher executes a [board.TreeSearch]. It follows each unfinished task up to a known member, or to a task that
// is older than all roots. Its cost therefore does not depend on the size of the history.
type treeSearcher struct {
	board.TreeSearch
	s        *coordinator.Session
	lineages *lineageCache
}

func searchTree(ctx context.Context, s *coordinator.Session, lineages *lineageCache, search board.TreeSearch) board.TreeResult {
	t := treeSearcher{TreeSearch: search, s: s, lineages: lineages}
	next, _, err := taskstore.Counter(ctx, s)
	if err != nil {
		return board.TreeResult{Err: err}
	}
	found, doubtful, err := t.descendants(ctx, t.uncovered(next))
	if err == nil {
		err = cmp.Or(t.describe(ctx, found), t.describe(ctx, doubtful))
	}
	if err != nil {
		return board.TreeResult{Err: err}
	}
	result := board.TreeResult{Found: found, Next: next}
	for _, d := range doubtful {
		if !d.Finished && !d.Forbidden {
			result.Untraced = append(result.Untraced, d.Task)
		}
	}
	return result
}

// uncovered returns the tasks before next that the search must examine.
func (t *treeSearcher) uncovered(next task.Seq) []task.Seq {
	tasks := slices.Clip(t.Candidates)
	for n := slices.MaxFunc([]task.Seq{t.From, next - maxUnlisted}, task.Seq.Compare); n.Compare(next) < 0; n++ {
		if !t.Listed.Has(uint32(n)) {
			tasks = append(tasks, n)
		}
	}
	return tasks
}

// descendants returns those of the given tasks and their ancestors that lead to a member, oldest first, and those that
// may lead to a root through a deleted task. It sets only the fields Task and Above.
func (t *treeSearcher) descendants(ctx context.Context, tasks []task.Seq) (found, doubtful []board.Descendant, _ error) {
	if err := t.lineages.acquire(ctx); err != nil {
		return nil, nil, err
	}
	defer t.lineages.release()
	tasks, err := t.loadWithAncestors(ctx, tasks)
	if err != nil {
		return nil, nil, err
	}
	members := slices.Clone(t.Members)
	var others []task.Seq
	for _, n := range tasks {
		if members.Has(uint32(n)) {
			continue
		}
		above := slices.DeleteFunc(t.above(n), func(a task.Seq) bool { return !members.Has(uint32(a)) })
		if len(above) == 0 {
			others = append(others, n)
			continue
		}
		members.Add(uint32(n))
		found = append(found, board.Descendant{Task: n, Above: slices.MaxFunc(above, task.Seq.Compare)})
	}
	doubtful, err = t.doubtful(ctx, others)
	return found, doubtful, err
}

// loadWithAncestors loads the given tasks and their ancestors, one generation at a time. It returns them oldest first.
func (t *treeSearcher) loadWithAncestors(ctx context.Context, generation []task.Seq) (all []task.Seq, _ error) {
	isAncestor := make(map[task.Seq]bool)
	for len(generation) > 0 {
		if err := t.lineages.load(ctx, t.s, generation); err != nil {
			return nil, err
		}
		var ancestors []task.Seq
		for _, n := range generation {
			for _, a := range t.above(n) {
				if !isAncestor[a] && !t.Members.Has(uint32(a)) {
					isAncestor[a], ancestors = true, append(ancestors, a)
				}
			}
		}
		all, generation = append(all, generation...), ancestors
	}
	slices.SortFunc(all, task.Seq.Compare)
	return slices.Compact(all), nil
}

// above returns the tasks through which a loaded task may descend from a root.
func (t *treeSearcher) above(n task.Seq) []task.Seq {
	l := t.lineages.recent[n]
	above := slices.Clone(l.ancestry)
	if l.isResumed && t.Roots.Has(uint32(l.firstRun)) { // All runs of a function share their children.
		above = append(above, l.firstRun)
	}
	return slices.DeleteFunc(above, func(a task.Seq) bool { return a.Compare(t.Oldest) < 0 || a.Compare(n) >= 0 })
}

// doubtful returns the tasks whose recorded ancestry ends at a deleted task that may descend from a root. The tasks
// must be loaded, and sorted oldest first.
func (t *treeSearcher) doubtful(ctx context.Context, tasks []task.Seq) (doubtful []board.Descendant, _ error) {
	var roots []task.Seq
	isDoubtful := make(map[task.Seq]bool)
	for _, n := range tasks {
		l := t.lineages.recent[n]
		if len(l.ancestry) == 0 {
			continue
		}
		next := l.continuation()
		isDoubtful[n] = isDoubtful[next]
		isIncomplete := l.isTruncated() || len(l.ancestry) < l.depth
		if isIncomplete && t.lineages.recent[next].isGone {
			if roots == nil {
				for root := range t.Roots.All() {
					roots = append(roots, task.Seq(root))
				}
				if err := t.lineages.load(ctx, t.s, roots); err != nil {
					return nil, err
				}
			}
			isDoubtful[n] = slices.ContainsFunc(roots, func(root task.Seq) bool { return l.mayOmit(root, t.lineages.recent[root]) })
		}
		if isDoubtful[n] {
			doubtful = append(doubtful, board.Descendant{Task: n, Above: next})
		}
	}
	return doubtful, nil
}

// describe reads the descendants, and fills in their remaining fields.
func (t *treeSearcher) describe(ctx context.Context, found []board.Descendant) error {
	permission, err := records.ParseTreePermission[auth.Permission](t.Payload)
	if err != nil || len(found) == 0 {
		return err
	}
	var removals seal.OwnerHistory
	if permission != nil {
		if removals, err = seal.ReadOwnerHistory(ctx, t.s, permission.Owner, nil); err != nil {
			return err
		}
	}
	hasForbiddenStep := make(map[task.Seq]bool)
	for batch := range slices.Chunk(found, readBatch) {
		ids := make([]task.ID, len(batch))
		for i, d := range batch {
			ids[i] = d.Task.TaskID()
		}
		snapshots, err := taskstore.LoadEach(ctx, t.s, ids, taskstore.Parts{})
		if err != nil {
			return err
		}
		for i := range batch {
			d, s, spec := &batch[i], &snapshots[i], &snapshots[i].Spec
			d.Finished, d.Finally = s.IsFinished() || s.Place == taskstore.Gone, spec.Finally
			d.IsStep = spec.StepOf == d.Above.TaskID() && spec.HeldWith == spec.StepOf // The retry of a step runs on its own.
			d.Forbidden = permission != nil && !permission.Covers(s.ID, spec, s.Submitted, removals)
			if d.IsStep && d.Forbidden {
				hasForbiddenStep[d.Above] = true
			}
		}
	}
	for i, d := range found { // A workflow's cancellation would stop its steps.
		found[i].Forbidden = d.Forbidden || hasForbiddenStep[d.Task]
	}
	return nil
}
