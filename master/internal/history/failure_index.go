package history

import (
	"maps"
	"slices"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// A failureIndex decides which tasks outlive the successes in a full history. It is pure.
//
// A family, which is a task with its retries, is open if it has a failure that no retry has replaced. The index keeps:
//
//   - all runs of an open family
//   - the tasks that were skipped because of such a run, because a resume runs them; their families are open too
//   - the dependencies and steps of these runs, without which a retry or a resume is refused, and the retries of those
//     tasks, without which they would appear to have failed again
//   - for the same reason, the retries of a failure that stays in /tasks, such as a workflow
//
// A task that is not a failure, a retry or skipped has no entry, so the index is empty while nothing fails.
type failureIndex struct {
	entries map[task.Seq]*indexEntry
	linked  map[task.Seq]*taskLinks // the entries that refer to other tasks

	// decided overrides the default, which keeps exactly the failures. It covers the linked entries and the tasks that
	// they refer to. It is nil if it is outdated.
	decided map[task.Seq]bool
}

// An indexEntry describes a finished task.
type indexEntry struct {
	status     task.Status
	isArchived bool
	links      *taskLinks // nil for a task that refers to no other task
}

// taskLinks holds the references from a finished task to other tasks.
type taskLinks struct {
	run        retries.Run
	needs      records.TaskSet
	skippedFor task.ID
}

func newFailureIndex() *failureIndex {
	return &failureIndex{entries: make(map[task.Seq]*indexEntry), linked: make(map[task.Seq]*taskLinks)}
}

// newIndexEntry returns the entry for a finished task, or nil if the task needs none.
func newIndexEntry(id task.ID, status task.Status, spec *task.Spec, last *task.Attempt) *indexEntry {
	isRetry := spec.RetryOf != "" || spec.RetryRoot != ""
	isSkipped := status == task.StatusSkipped && last.SkippedFor != "" && spec.StepOf == "" // a workflow lists its steps
	if spec.Control != "" || !status.IsFailure() && !isRetry && !isSkipped {
		return nil
	}
	e, needs := &indexEntry{status: status}, neededTasks(spec, last)
	if !isRetry && !isSkipped && len(needs) == 0 {
		return e
	}
	isArray := spec.Array != nil || len(last.Elements) > 0
	run := retries.Run{Link: retries.LinkOf(id, *spec), Status: status, IsArray: isArray, Fresh: spec.RetryFresh}
	e.links = &taskLinks{run: run, needs: needs}
	if last.SkippedFor != id {
		e.links.skippedFor = last.SkippedFor
	}
	return e
}

// neededTasks returns the tasks that a retry or a resume of a task reads.
func neededTasks(spec *task.Spec, last *task.Attempt) records.TaskSet {
	ids := []task.ID{spec.HookOf}
	for _, a := range spec.After {
		ids = append(ids, a.Task)
	}
	if len(last.Steps) > 0 {
		manifest, _ := workflow.ParseManifest(last.Steps) // A workflow with a corrupt manifest cannot be resumed.
		ids = append(ids, manifest.IDs()...)
	}
	var numbers []uint32
	for _, id := range ids {
		if n, ok := id.Seq(); ok {
			numbers = append(numbers, uint32(n))
		}
	}
	return records.TaskSetOf(numbers)
}

// add records a finished task that is in /tasks. It ignores a nil entry.
func (x *failureIndex) add(n task.Seq, e *indexEntry) {
	if e == nil {
		return
	}
	x.entries[n] = e
	if e.links != nil {
		x.linked[n] = e.links
	}
	x.invalidateFor(n)
}

// addArchived is like add for a task that is in the history.
func (x *failureIndex) addArchived(n task.Seq, e *indexEntry) {
	if e != nil {
		e.isArchived = true
	}
	x.add(n, e)
}

// remove forgets the tasks that have been deleted.
func (x *failureIndex) remove(tasks records.TaskSet) {
	for number := range tasks.All() {
		if n := task.Seq(number); x.entries[n] != nil {
			x.invalidateFor(n)
			delete(x.entries, n)
			delete(x.linked, n)
		}
	}
}

// invalidateFor discards the decisions if they may depend on task n.
func (x *failureIndex) invalidateFor(n task.Seq) {
	if _, isCovered := x.decided[n]; isCovered || x.linked[n] != nil {
		x.decided = nil
	}
}

// failure returns the entry of a task if it has failed, and nil otherwise.
func (x *failureIndex) failure(n task.Seq) *indexEntry {
	if e := x.entries[n]; e != nil && e.status.IsFailure() {
		return e
	}
	return nil
}

// selector returns a function that reports whether a task is kept. Later removals do not change its answers for the
// remaining tasks, so one trim decides only once.
func (x *failureIndex) selector() (keeps func(task.Seq) bool) {
	if x.decided == nil {
		x.decided = newFamilyGraph(x).decide()
	}
	decided := x.decided
	return func(n task.Seq) bool {
		if isKept, isCovered := decided[n]; isCovered {
			return isKept
		}
		return x.failure(n) != nil
	}
}

// A familyGraph holds the linked tasks of an index by family, for one round of decisions.
type familyGraph struct {
	index    *failureIndex
	families map[task.ID]*family // by the first run
	kept     map[task.Seq]bool
}

// A family is a task with its retries.
type family struct {
	runs       []retries.Run // oldest first
	dependents []task.ID     // the tasks that were skipped because of a run
	isKept     bool
	isOpen     bool
}

func newFamilyGraph(x *failureIndex) *familyGraph {
	g := &familyGraph{index: x, families: make(map[task.ID]*family), kept: make(map[task.Seq]bool)}
	for _, n := range slices.SortedFunc(maps.Keys(x.linked), task.Seq.Compare) {
		links := x.linked[n]
		if f := g.familyOf(links.run.ID); links.run.IsRetry() {
			f.runs = append(f.runs, links.run)
		}
		if links.skippedFor != "" {
			cause := g.familyOf(links.skippedFor)
			cause.dependents = append(cause.dependents, links.run.ID)
		}
	}
	return g
}

// familyOf returns the family of a task. A new family has only its first run.
func (g *familyGraph) familyOf(id task.ID) *family {
	root := g.runOf(id).FamilyRoot()
	if g.families[root] == nil {
		g.families[root] = &family{runs: []retries.Run{g.runOf(root)}}
	}
	return g.families[root]
}

// runOf describes a task. A task without an entry has not failed, or is gone, so it counts as done.
func (g *familyGraph) runOf(id task.ID) retries.Run {
	run := retries.Run{Link: retries.Link{ID: id}, Status: task.StatusDone}
	n, isValid := id.Seq()
	switch e := g.index.entries[n]; {
	case !isValid || e == nil:
	case e.links != nil:
		run = e.links.run
	default:
		run.Status = e.status
	}
	return run
}

// decide returns the value for [failureIndex].decided.
func (g *familyGraph) decide() map[task.Seq]bool {
	var pending []*family
	for _, f := range g.families {
		g.mark(f, slices.ContainsFunc(f.runs, g.isLiveFailure))
		if f.hasUnreplacedFailure() {
			pending = append(pending, f)
		}
	}
	for len(pending) > 0 {
		f := pending[0]
		pending = pending[1:]
		if f.isOpen {
			continue
		}
		f.isOpen = true
		g.keepWithNeeds(f)
		for _, id := range f.dependents {
			pending = append(pending, g.familyOf(id))
		}
	}
	return g.kept
}

func (g *familyGraph) isLiveFailure(run retries.Run) bool {
	n, isValid := run.ID.Seq()
	e := g.index.failure(n)
	return isValid && e != nil && !e.isArchived
}

func (f *family) hasUnreplacedFailure() bool {
	for i, run := range slices.Backward(f.runs) {
		if run.Status.IsFailure() && retries.Resolve(run, f.runs[i+1:]).ReplacedBy == "" {
			return true
		}
	}
	return false
}

// keepWithNeeds keeps the runs of a family, and the families of the tasks that those runs need.
func (g *familyGraph) keepWithNeeds(f *family) {
	g.mark(f, true)
	for _, run := range f.runs {
		n, _ := run.ID.Seq()
		links := g.index.linked[n]
		if links == nil {
			continue
		}
		for needed := range links.needs.All() {
			g.kept[task.Seq(needed)] = true
			if other := g.families[g.runOf(task.Seq(needed).TaskID()).FamilyRoot()]; other != nil {
				g.mark(other, true)
			}
		}
	}
}

// mark records a decision about the runs of a family. A decision to keep a task is final.
func (g *familyGraph) mark(f *family, isKept bool) {
	if f.isKept {
		return
	}
	f.isKept = isKept
	for _, run := range f.runs {
		if n, ok := run.ID.Seq(); ok {
			g.kept[n] = g.kept[n] || isKept
		}
	}
}
