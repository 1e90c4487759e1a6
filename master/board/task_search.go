package board

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/taskindex"
	"github.com/mwqueue/mw/task"
)

// A pageIndex is the search index of the tasks in one page.
type pageIndex struct {
	taskindex.Block

	read taskindex.Bits // the tasks that the scheduler has read in any term, even if their specs are invalid

	// current holds the tasks whose specs were read in this term, and have not been edited since. The board has
	// made or seen every later change of such a task, except for the end of an assignment.
	current taskindex.Bits

	submitted, ended taskindex.Span
	text             taskindex.Text // of the tasks that were read before they finished
}

// endTimeError bounds the error of an end time that the board has estimated instead of read.
const endTimeError = 10 * time.Second

func (rs *recordStore) index(u Unit) *pageIndex { return &rs.pages[u.Task/pageSize].index }

func (x *pageIndex) add(n task.Seq, spec *task.Spec) {
	var buffer [16]taskindex.Term
	x.Add(n, taskindex.AppendTerms(buffer[:0], spec))
	x.current.Add(n)
}

// forget prepares for a new record. A task that was created by hand may reuse a number.
func (x *pageIndex) forget(n task.Seq) {
	x.Known.Remove(n)
	x.read.Remove(n)
	x.current.Remove(n)
}

// indexUnfinished indexes a task that has just been read. A task with an invalid spec matches every search.
func (b *Board) indexUnfinished(u Unit, a *Answer) {
	x := b.units.index(u)
	x.read.Add(u.Task)
	if !a.Invalid {
		x.add(u.Task, &a.Spec)
		x.submitted.Add(a.Submitted)
		x.text.Add(&a.Spec)
	}
}

// indexEnd records the end time of a task, and queues a read of its spec if the index lacks it.
func (b *Board) indexEnd(u Unit, at time.Time) {
	if u.IsRange() {
		return
	}
	x := b.units.index(u)
	x.ended.Add(at.Add(-endTimeError))
	x.ended.Add(at.Add(endTimeError))
	if b.leading && !x.current.Has(u.Task) {
		b.unindexed.tasks = append(b.unindexed.tasks, u.Task)
	}
}

// unindexedTasks queues the finished tasks whose specs only the search index needs.
type unindexedTasks struct {
	tasks     []task.Seq // entries may be stale
	isReading bool
}

// resetIndex stops trusting the reads of earlier terms, in which another master may have changed the tasks.
func (b *Board) resetIndex() {
	for _, p := range b.units.pages {
		p.index.current = taskindex.Bits{}
	}
	b.unindexed = unindexedTasks{}
	for u, r := range b.units.all() {
		if b.leading && r.state == ended {
			b.unindexed.tasks = append(b.unindexed.tasks, u.Task)
		}
	}
}

// Unindexed returns finished tasks whose specs the caller must read and pass to [Board.SpecsRead]. These reads have
// the lowest priority.
func (b *Board) Unindexed() (tasks []task.Seq) {
	q := &b.unindexed
	if q.isReading || b.reads.inFlight >= backgroundThreshold || b.retention.inFlight > 0 {
		return nil
	}
	for len(q.tasks) > 0 && len(tasks) < pageSize {
		n := shift(&q.tasks)
		if r := b.units.get(Unit{Task: n}); r != nil && r.state == ended {
			tasks = append(tasks, n)
		}
	}
	q.isReading = len(tasks) > 0
	return tasks
}

// SpecsRead reports the specs of the tasks that [Board.Unindexed] has returned. It may omit unreadable tasks.
func (b *Board) SpecsRead(specs map[task.Seq]*task.Spec) {
	b.unindexed.isReading = false
	for n, spec := range specs {
		if u := (Unit{Task: n}); b.units.get(u) != nil {
			b.units.index(u).add(n, spec)
		}
	}
}

// Search returns the tasks in /tasks that may match a filter. It sets the result's Tree, Next and Live fields. The result
// is zero until the tasks have been listed. On a standby, only a filter without states, times and a queue is reliable.
func (b *Board) Search(f *taskindex.Filter) taskindex.Result {
	if b.units.listing == 0 {
		return taskindex.Result{}
	}
	found := taskindex.Result{Tree: b.roots[task.TasksPath], Next: b.firstUnseen(f.Below)}
	var acceptsStatus [len(statuses)]bool
	for i, s := range statuses {
		acceptsStatus[i] = f.Accepts(string(s))
	}
	for _, at := range b.units.pagesByAge() {
		p := b.units.pages[at]
		x := &p.index
		matchesEnd, matchesSubmission, hasWords := f.Overlaps(x.ended), f.Overlaps(x.submitted), x.text.Select(f, at)
		for n := range x.Select(f, x.current.Not()).And(p.has).Numbers(at) {
			mayMatch := true // the task's state is unknown, or is about to change
			switch r := &p.records[n%pageSize]; {
			case r.state == deleted:
				mayMatch = false
			case r.state == ended:
				mayMatch = matchesEnd && acceptsStatus[r.status]
			case r.isPending() && x.current.Has(n):
				u := Unit{Task: n}
				mayMatch = matchesSubmission && (hasWords.Has(n) || b.mayHaveOtherText(u, r)) && b.acceptsPending(f, u, r)
			}
			if mayMatch {
				found.Live.Add(uint32(n))
			}
		}
	}
	return found
}

// acceptsPending reports whether the state of a pending task may match a filter.
func (b *Board) acceptsPending(f *taskindex.Filter, u Unit, r *record) bool {
	if f.HasRun && b.hasNeverRun(u, r) {
		return false
	}
	if c := b.classes.of(r); (c.isArray || c.isManaged) && f.Accepts(taskindex.Assigned) { // its elements or steps may run
		return true
	}
	if b.directives.holds[u].held {
		return f.Accepts(taskindex.Held)
	}
	return f.Accepts(taskindex.Waiting)
}

// mayHaveOtherText reports whether a pending task may have text that the index lacks, such as an error.
func (b *Board) mayHaveOtherText(u Unit, r *record) bool {
	c := b.classes.of(r)
	return c.isArray || c.isManaged || !b.hasNeverRun(u, r)
}

// hasNeverRun reports whether a pending task had not run when this term read it, and has not been assigned since.
func (b *Board) hasNeverRun(u Unit, r *record) bool {
	return r.readAt != 0 && r.attempts == 0 && r.holders == 0 && b.arrays.byTask[u.Task] == nil
}

// firstUnseen returns a number such that the board has seen all older tasks. The below parameter is a recent value of
// the task counter, which only tasks that were created by hand may exceed.
func (b *Board) firstUnseen(below task.Seq) (next task.Seq) {
	last, hasTasks := b.units.newestListed, b.units.hasListed
	if hasTasks && last.Compare(below) >= 0 {
		last, hasTasks = b.units.lastBelow(below)
	}
	if hasTasks {
		next = last + 1
	}
	start := &b.order.barrier
	if hasListedStart := b.leading && b.units.zxid >= start.zxid; hasListedStart && (!hasTasks || next.Compare(start.nextTask) < 0) {
		return start.nextTask
	}
	return next
}

// Named returns the tasks that may have the given name; see [Board.Search].
func (b *Board) Named(name string, below task.Seq) task.Named {
	return named(b.Search(taskindex.Query{Name: name, Below: below}.Filter()))
}

// Calling is like [Board.Named], for the tasks that may call the given handler.
func (b *Board) Calling(handler string, below task.Seq) task.Named {
	return named(b.Search(taskindex.Query{Handler: handler, Below: below}.Filter()))
}

func named(found taskindex.Result) task.Named {
	n := task.Named{Tree: found.Tree, Next: found.Next}
	for number := range found.Live.All() {
		n.Tasks = append(n.Tasks, task.Seq(number))
	}
	slices.SortFunc(n.Tasks, task.Seq.Compare)
	return n
}
