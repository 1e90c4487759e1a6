package board

import (
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// A treeCancellation extends a bulk cancellation to the descendants of its targets; see [records.CancelTree].
//
// The board keeps no lineage, and an ancestor may be in the history, so the caller finds the descendants in a series
// of searches. A task can submit children until it has finished. The request therefore completes when all its targets
// had finished before a search began, and that search has found no further target.
type treeCancellation struct {
	payload []byte
	roots   records.TaskSet

	members  records.TaskSet   // the roots, and the descendants that searches have found
	steps    map[task.Seq]bool // the members that the cancellation of their workflow stops
	queued   []Descendant      // targets that wait until their parent has seen its cancellation
	suspects map[Unit]bool     // children of members that no search has covered; they must not start

	orderedAt map[task.Seq]time.Time // when the order to stop a parent was written

	next       task.Seq // the first task that no search has covered
	searched   bool
	searching  bool
	isLast     bool // all targets had finished when the search in flight began
	isComplete bool
	nextSearch time.Time
}

const (
	// treeSearchInterval is the time between searches while targets are stopping. A suspect starts a search earlier.
	treeSearchInterval = time.Second

	// parentHeadStart is how long the cancellation of children waits for their running parent to stop. The wait is
	// bounded, because the parent may be waiting for them.
	parentHeadStart = 2 * time.Second
)

// A TreeSearch asks the caller to find the descendants of a request's roots. The caller must pass the result to
// [Board.TreeSearched].
type TreeSearch struct {
	Payload []byte          // of the request
	Roots   records.TaskSet // the tasks that the request names
	Oldest  task.Seq        // the oldest root
	Members records.TaskSet // the roots and their known descendants

	// The search must examine the candidates, and the tasks from the number From on that are not in Listed.
	Candidates []task.Seq
	From       task.Seq
	Listed     records.TaskSet

	request *bulkRequest
}

// A TreeResult is the result of a [TreeSearch].
type TreeResult struct {
	Found []Descendant // the unfinished descendants and their ancestors that were no members, oldest first
	Next  task.Seq     // the first task that the search has not covered
	Err   error        // why the request must be refused

	Untraced []task.Seq // the unfinished tasks that may be descendants, but have no record to prove it
}

// A Descendant is a task that a [TreeSearch] has found.
type Descendant struct {
	Task  task.Seq
	Above task.Seq // its nearest ancestor among the members

	Finished  bool
	Forbidden bool // the request's sender may not cancel the task
	IsStep    bool // the task is cancelled only through its workflow
	Finally   bool // see [task.Spec].Finally
}

func newTreeCancellation(payload []byte, roots records.TaskSet) *treeCancellation {
	t := &treeCancellation{
		payload: slices.Clone(payload), roots: slices.Clone(roots), members: slices.Clone(roots),
		steps: make(map[task.Seq]bool), suspects: make(map[Unit]bool), orderedAt: make(map[task.Seq]time.Time),
	}
	t.next = t.oldestRoot()
	return t
}

func (t *treeCancellation) oldestRoot() task.Seq {
	oldest := slices.MinFunc(t.roots, func(a, b records.TaskRange) int { return task.Seq(a.First).Compare(task.Seq(b.First)) })
	return task.Seq(oldest.First)
}

// noteChild keeps a new child of a member from starting until a search has covered it.
func (qs bulkRequests) noteChild(u Unit, parent task.ID) {
	for _, q := range qs {
		if q.tree == nil || q.tree.isComplete || u.Task.Compare(q.tree.next) < 0 {
			continue
		}
		whole, _, _ := strings.Cut(string(parent), ".")
		if n, ok := task.ParseSeq(whole); ok && q.tree.members.Has(uint32(n)) {
			q.tree.suspects[u] = true
		}
	}
}

// awaitsFirstSearch reports whether a tree cancellation has not found its descendants yet. Finished tasks may be the
// only link to those without [task.Spec].Ancestors, and the end of a root releases such links for deletion.
func (qs bulkRequests) awaitsFirstSearch() bool {
	return slices.ContainsFunc(qs, func(q *bulkRequest) bool { return q.tree != nil && !q.tree.searched })
}

// TreeSearches returns the searches to start.
func (b *Board) TreeSearches() (searches []TreeSearch) {
	for _, q := range b.bulk {
		t := q.tree
		if t == nil || !b.leading || t.searching || t.isComplete {
			continue
		}
		t.isLast = q.isIdle() && len(t.queued) == 0
		if t.searched && !t.isLast && len(t.suspects) == 0 && b.clock.waitUntil(t.nextSearch) {
			continue
		}
		t.searching = true
		s := TreeSearch{Payload: t.payload, Roots: t.roots, Oldest: t.oldestRoot(), Members: slices.Clone(t.members), request: q}
		b.addCandidates(&s)
		searches = append(searches, s)
	}
	return searches
}

// addCandidates fills in the tasks that a search must examine.
func (b *Board) addCandidates(s *TreeSearch) {
	q := s.request
	s.From = slices.MaxFunc([]task.Seq{q.tree.next, q.unit.Task}, task.Seq.Compare) // Older tasks were listed with the request.
	for u, r := range b.units.since(q.tree.next) {
		if !r.isFinal() && (r.class == unread || b.classes.of(r).depth > 0) {
			s.Candidates = append(s.Candidates, u.Task)
		}
		if u.Task.Compare(s.From) >= 0 {
			s.Listed.Add(uint32(u.Task))
		}
	}
}

// TreeSearched reports the result of a search. It ignores a search from an earlier term.
func (b *Board) TreeSearched(s TreeSearch, result TreeResult) {
	q, t := s.request, s.request.tree
	if !slices.Contains(b.bulk, q) {
		return
	}
	if result.Err != nil {
		q.invalid, result.Next = result.Err.Error(), t.next
	}
	for _, d := range result.Found {
		b.addDescendant(q, d)
	}
	for _, n := range result.Untraced {
		q.report.Untraced.Add(uint32(n))
	}
	t.searched, t.searching, t.next, t.nextSearch = true, false, result.Next, b.clock.now.Add(treeSearchInterval)
	t.isComplete = result.Err != nil || t.isLast && len(t.queued) == 0
	var covered []Unit
	for u := range t.suspects {
		if t.isComplete || u.Task.Compare(t.next) < 0 {
			covered = append(covered, u)
		}
	}
	slices.SortFunc(covered, Unit.compare)
	for _, u := range covered {
		delete(t.suspects, u)
		if r := b.units.get(u); r != nil && r.state == held && !b.directives.holds[u].held && !q.targets.Has(uint32(u.Task)) {
			b.enqueue(u, r)
		}
	}
}

func (b *Board) addDescendant(q *bulkRequest, d Descendant) {
	u, t := Unit{Task: d.Task}, q.tree
	t.members.Add(uint32(d.Task))
	switch {
	case d.Finished:
	case d.IsStep:
		t.steps[d.Task] = !d.Finally && q.targets.Has(uint32(d.Above))
	case d.Forbidden:
		q.report.Forbidden.Add(uint32(d.Task))
	default:
		q.targets.Add(uint32(d.Task))
		t.queued = append(t.queued, d)
		if r := b.units.get(u); r == nil { // the task has not been listed yet
			b.reads.resolve(Question{Unit: u}, b.add(u))
		} else if b.isReadyToStart(u, r) {
			b.units.setState(r, held)
		}
	}
}

// openDescendants starts the cancellation of the queued targets whose parent is stopping. In the opposite order, a
// parent that waits for its child would fail, and could trigger its failure hook.
func (p *planner) openDescendants(q *bulkRequest) {
	t := q.tree
	t.queued = slices.DeleteFunc(t.queued, func(d Descendant) bool {
		if p.budget <= 0 || len(q.open) >= bulkWindow {
			return false
		}
		if (q.targets.Has(uint32(d.Above)) || t.steps[d.Above]) && !p.b.hasSeenCancellation(t, Unit{Task: d.Above}) {
			return false
		}
		if u := (Unit{Task: d.Task}); !p.visit(q, u) {
			q.open = append(q.open, u)
		}
		return true
	})
}

// hasSeenCancellation reports whether a task has finished, is compensating, or has had time to receive the order to stop.
func (b *Board) hasSeenCancellation(t *treeCancellation, u Unit) bool {
	if r := b.units.get(u); r == nil || r.isFinal() || b.isCompensating(u) {
		return true
	}
	if t.orderedAt[u.Task].IsZero() {
		a := b.arrays.byTask[u.Task]
		isArrayStopping := a != nil && a.isCancelled() && len(b.workers.needingOrder(allElements(u))) == 0
		if !isArrayStopping && !b.isStopping(u) {
			return false
		}
		t.orderedAt[u.Task] = b.clock.now
	}
	return !b.clock.waitUntil(t.orderedAt[u.Task].Add(parentHeadStart))
}
