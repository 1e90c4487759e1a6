package submit

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// StateRunning is a [Query] filter that matches assigned tasks that occupy a slot. Such a task has
// State [StateAssigned] and Running set to true.
const StateRunning = "running"

// StateRetried is a [Query] filter that matches unsuccessful tasks that were resubmitted. Such a
// task has RetriedAs set. Its State field holds its final status, such as "failed", but a filter
// for that status does not match the task.
const StateRetried = "retried"

// A Query selects the tasks to list. The zero Query lists the newest 50 tasks and the assigned
// tasks.
type Query struct {
	// Limit is the maximum number of recent tasks to list, newest first. The default is 50. If
	// no filter is set, the listing also includes older tasks that are assigned to
	// workers, again up to Limit.
	Limit int

	// Before, if set, restricts the listing to tasks that are older than the given task. The extra
	// assigned tasks described under Limit are not added. Set Before to [Listing].Next to get the
	// next page.
	Before task.ID

	// States, Name, Queue and Owner are optional filters. A filtered query searches the newest 5,000
	// tasks and up to 5,000 older assigned tasks. A query by Name also searches the whole history. If
	// the master's name index is available, a query by Name covers all of /tasks too. A query whose States
	// are all failures searches the whole history, and the newest 50,000 tasks in /tasks.
	States []string
	Name   string
	Queue  string // "default" matches tasks that specify no queue
	Owner  string

	// Labels is a filter like the above. A task must match all entries; see [task.Spec.HasLabels].
	Labels []string

	// Handler is a filter that searches as far as Name. It matches the tasks, arrays and workflow steps that call
	// this handler, whatever their names are.
	Handler string

	// Parent is a filter that searches as far as failures. It matches the tasks, arrays and workflows that this task
	// has submitted. An array stands for all its elements.
	Parent task.ID

	// Since and Until, if not zero, are filters by time. A finished task matches by the time at which it ended, and
	// any other task by its submission. Since is inclusive, and Until is exclusive.
	Since, Until time.Time

	// NoControl omits control requests, such as a request to cancel a task. It also omits workflows,
	// whose steps represent the same work, unless Workflows, Name or Parent is set.
	NoControl bool
	Workflows bool

	// Brief omits [Task].Last from finished tasks, because that field can be large. [Client.Tasks]
	// ignores Brief.
	Brief bool

	// MaxBytes, if positive, ends a page of [Client.Tasks] early, once its specs have this many bytes.
	MaxBytes int
}

func (q Query) hasFilter() bool {
	return q.Name != "" || q.Handler != "" || q.Parent != "" || q.Queue != "" || q.Owner != "" || len(q.States)+len(q.Labels) > 0 || q.HasPeriod()
}

// isIndexed reports whether q has a filter for which the master has an index.
func (q Query) isIndexed() bool { return q.Name != "" || q.Handler != "" }

// matchesFinished reports whether q can match finished tasks, and therefore has to search the
// history.
func (q Query) matchesFinished() bool {
	return len(q.States) == 0 || slices.ContainsFunc(q.States, func(state string) bool {
		return !slices.Contains([]string{StateWaiting, StateHeld, StateAssigned, StateRunning, StateCancelling, StateUnreadable}, state)
	})
}

// wantsFailures reports whether q matches only failed tasks, which the history keeps behind any number of successes.
func (q Query) wantsFailures() bool {
	failures := []task.Status{task.StatusFailed, task.StatusTimedOut, task.StatusDead, task.StatusLost, task.StatusExpired}
	return len(q.States) > 0 && !slices.ContainsFunc(q.States, func(state string) bool { return !slices.Contains(failures, task.Status(state)) })
}

// searchesHistory reports whether a page searches the whole history, and more of /tasks than other filters do.
func (q Query) searchesHistory() bool { return q.Parent != "" || q.wantsFailures() }

// precedesParent reports whether a task is too old to be a child of q.Parent.
func (q Query) precedesParent(id task.ID) bool {
	return q.Parent != "" && task.CompareIDs(id, q.Parent) <= 0
}

func (q Query) matchesParent(spec *task.Spec) bool {
	whole, _, _ := strings.Cut(string(spec.Parent), ".")
	return q.Parent == "" || task.ID(whole) == q.Parent
}

// onEarlierPage reports whether q.Before excludes the task.
func (q Query) onEarlierPage(id task.ID) bool {
	return q.Before != "" && task.CompareIDs(id, q.Before) >= 0
}

func (q Query) matches(t Task) bool {
	state := t.State
	if t.Retried() {
		state = StateRetried
	}
	return (q.Name == "" || t.Spec.Name == q.Name) && (q.Handler == "" || HandlerOf(t.Spec, t.SpecGone) == q.Handler) &&
		(q.Owner == "" || t.Spec.Owner == q.Owner) && t.Spec.HasLabels(q.Labels) && q.matchesParent(&t.Spec) &&
		q.MatchesPeriod(t.Submitted, t.Ended) &&
		(q.Queue == "" || t.Spec.QueueName() == q.Queue && t.Spec.Control == "" && t.Spec.Workflow == nil && t.State != StateUnreadable) &&
		(len(q.States) == 0 || slices.Contains(q.States, state) || t.Running && slices.Contains(q.States, StateRunning)) &&
		(!q.NoControl || t.Spec.Control == "" && (t.Spec.Workflow == nil || q.Workflows || q.Name != "" || q.Parent != ""))
}

// HandlerOf returns the handler by which [Query].Handler selects a task. A master of mw 1.2 or older did not keep the
// handler of a large spec in the history. The name replaces it, because package mw names a task after its handler.
func HandlerOf(spec task.Spec, specGone bool) string {
	if specGone && spec.Workflow == nil {
		return spec.Name
	}
	return spec.Handler
}

// A Listing is the result of a [Query].
type Listing struct {
	Tasks []Task // newest first
	Total int    // total number of tasks
	Read  int    // number of tasks examined
	More  bool   // more tasks may match

	// Next is the value of [Query].Before for the next page. It is empty if all tasks were
	// examined.
	Next task.ID
}

// Tasks returns one page of tasks. Its cost is bounded regardless of the queue's length: it reads
// one list of task names, one list of assignments per worker, and the tasks that it examines.
func (c *Client) Tasks(ctx context.Context, q Query) (Listing, error) {
	q.Limit = cmp.Or(q.Limit, 50)
	return fetch(ctx, c, "list tasks", func(s *coordinator.Session) (Listing, error) {
		return c.list(ctx, s, q)
	})
}

// iteratorFor returns an iterator over the newest tasks or, in a search by name or handler, over the tasks
// that may match. It also returns the total number of tasks.
func (c *Client) iteratorFor(ctx context.Context, s *coordinator.Session, q Query) (left *taskIterator, total int, assignments taskstore.Assignments, err error) {
	enough := 2 * max(q.Limit, maxScan)
	if q.searchesHistory() { // The search continues in the history, so it must not skip older tasks in /tasks.
		enough = math.MaxInt32
	}
	ids, own, err := newest(ctx, s, enough, q.Before)
	if err != nil {
		return nil, 0, nil, err
	}
	if assignments, err = taskstore.AllAssignments(ctx, s); err != nil {
		return nil, 0, nil, err
	}
	if found, ok := c.master.findIndexed(ctx, s, q, shortQueryTimeout); ok {
		ids = slices.DeleteFunc(found, q.onEarlierPage)
	} else if len(ids) < own && q.Before == "" {
		ids = withAssigned(ids, assignments)
	}
	if left, total, err = newTaskIterator(ctx, s, ids, q); err != nil {
		return nil, 0, nil, err
	}
	return left, total + own - len(ids), assignments, nil
}

// list implements Tasks within one session.
func (c *Client) list(ctx context.Context, s *coordinator.Session, q Query) (Listing, error) {
	left, total, assignments, err := c.iteratorFor(ctx, s, q)
	if err != nil {
		return Listing{}, err
	}
	l := lister{q: q, assignments: assignments, Listing: Listing{Total: total}}
	if l.omitted, err = omittedFrom(ctx, s, q); err != nil {
		return Listing{}, err
	}
	if err := l.retried.addUnindexed(ctx, s, &c.finder, q.Before); err != nil {
		return Listing{}, err
	}
	if err := l.readNewest(ctx, s, left); err != nil {
		return Listing{}, err
	}
	if q.Before == "" {
		if err := l.readAssigned(ctx, s, left.ids); err != nil {
			return Listing{}, err
		}
	}
	c.newProgressCache().fill(ctx, assignments, l.Tasks)
	l.Tasks, err = addLast(ctx, s, l.Tasks)
	return l.Listing, err
}

// A lister builds a Listing from tasks that are read newest first.
type lister struct {
	Listing
	q           Query
	omitted     predecessors
	assignments taskstore.Assignments
	retried     retryIndex
	bytes       int     // the approximate size of the listed tasks
	last        task.ID // the last task examined before the page was full
}

// take adds matching tasks to the listing, up to the size given by the "most" parameter. If the
// query has no filter, assigned tasks are added even beyond that size.
func (l *lister) take(ctx context.Context, s *coordinator.Session, tasks []Task, most int) error {
	mayHaveRetryOnEarlierPage := func(t Task) bool {
		return l.q.Before != "" && (isUnsuccessful(t) || !t.Ended.IsZero() && l.q.matches(t))
	}
	if err := l.retried.addIndexed(ctx, s, tasks, mayHaveRetryOnEarlierPage); err != nil {
		return err
	}
	if err := l.retried.annotate(ctx, s, tasks); err != nil {
		return err
	}
	l.Read += len(tasks)
	for _, t := range tasks {
		_, assigned := l.assignments[t.ID]
		hasRoom := len(l.Tasks) < most && !l.isTooLarge()
		if hasRoom {
			l.last = t.ID
		}
		switch {
		case !l.q.matches(t), l.omitted.own(t):
		case hasRoom || assigned && !l.q.hasFilter() && !l.isTooLarge():
			if l.Tasks = append(l.Tasks, t); l.q.MaxBytes > 0 {
				l.bytes += len(t.Spec.Encode())
			}
		default:
			l.More = true
		}
	}
	return nil
}

func (l *lister) isTooLarge() bool { return l.q.MaxBytes > 0 && l.bytes >= l.q.MaxBytes }

// readNewest reads from the iterator until the page is full or the read budget is used up.
func (l *lister) readNewest(ctx context.Context, s *coordinator.Session, left *taskIterator) error {
	reach := l.q.Limit
	switch {
	case l.q.searchesHistory():
		reach = maxListed
	case l.q.hasFilter() || l.q.NoControl:
		reach = maxScan
	}
	for reach > 0 && len(l.Tasks) < l.q.Limit && !l.isTooLarge() && !left.done() {
		window := min(reach, 4*readsInFlight)
		if !l.q.hasFilter() {
			window = min(window, max(l.q.Limit-len(l.Tasks), readsInFlight))
		}
		tasks, err := left.next(ctx, s, window, l.assignments)
		if err != nil {
			return err
		}
		if l.q.isIndexed() || l.q.searchesHistory() { // these searches decode few records, so the history is not counted
			reach += len(tasks) - countLive(tasks)
		}
		reach -= max(1, len(tasks))
		if err := l.take(ctx, s, tasks, l.q.Limit); err != nil {
			return err
		}
	}
	l.More = l.More || !left.done()
	if l.More {
		l.Next = l.last
	}
	return nil
}

// readAssigned adds to the listing those of the given older tasks that are assigned to workers. If
// the query has no filter, the listing may grow to twice the query's Limit.
func (l *lister) readAssigned(ctx context.Context, s *coordinator.Session, older []task.ID) error {
	most, reach := l.q.Limit, maxScan
	if !l.q.hasFilter() {
		most, reach = 2*l.q.Limit, l.q.Limit
	}
	for window := range slices.Chunk(assignedOf(older, l.assignments, reach), 4*readsInFlight) {
		if len(l.Tasks) >= most || l.isTooLarge() {
			break
		}
		tasks, err := readSpecs(ctx, s, window, l.assignments)
		if err != nil {
			return err
		}
		if err := l.take(ctx, s, tasks, most); err != nil {
			return err
		}
	}
	return nil
}

// countLive counts the tasks that have not moved to the history.
func countLive(tasks []Task) (n int) {
	for _, t := range tasks {
		if isLive(t) {
			n++
		}
	}
	return n
}

// assignedOf returns the tasks in ids that are assigned to workers, in order. The "most" parameter
// limits the length of the result.
func assignedOf(ids []task.ID, assignments taskstore.Assignments, most int) (assigned []task.ID) {
	for _, id := range ids {
		if len(assigned) == most {
			break
		}
		if _, ok := assignments[id]; ok {
			assigned = append(assigned, id)
		}
	}
	return assigned
}

// maxListed is the queue length above which the client does not list the children of /tasks.
// Listing a million children takes seconds and 20 MB.
const maxListed = 50_000

// newest returns the tasks in /tasks, newest first, and their total number. For a very large queue,
// it usually returns only the IDs of the last n tasks created, some of which may have been deleted.
// If the "before" parameter is set, that task and all newer tasks are omitted.
func newest(ctx context.Context, s *coordinator.Session, n int, before task.ID) (ids []task.ID, total int, err error) {
	next, stat, err := taskstore.Counter(ctx, s)
	if err != nil {
		return nil, 0, err
	}
	if stat.NumChildren > max(maxListed, n) {
		if from, ok := before.Seq(); ok && from.Compare(next) < 0 {
			next = from
		}
		if dense, err := isKnown(ctx, s, next-task.Seq(n)); err != nil || dense {
			return lastCreated(next, n), stat.NumChildren, err
		}
	}
	names, err := listChildren(ctx, s, task.TasksPath)
	ids = newestFirst(names, 0)
	total = len(ids)
	return slices.DeleteFunc(ids, Query{Before: before}.onEarlierPage), total, err
}

// withAssigned extends ids, a list of the newest tasks, with the older tasks that are assigned to
// workers.
func withAssigned(ids []task.ID, assignments taskstore.Assignments) []task.ID {
	last := ids[len(ids)-1]
	var older []string
	for id := range assignments {
		if task.CompareIDs(id, last) < 0 {
			older = append(older, string(id))
		}
	}
	return append(ids, newestFirst(older, 0)...)
}

// maxAssignmentsAge is how long [Client.All] uses its list of assignments before it reads the list
// again.
const maxAssignmentsAge = time.Second

// All yields every task that matches q, newest first, and ignores q.Limit. It reads tasks on
// demand, and holds only the task IDs and a few hundred tasks in memory. An error ends the
// sequence.
func (c *Client) All(ctx context.Context, q Query) iter.Seq2[Task, error] {
	return func(yield func(Task, error) bool) {
		var (
			in          *generation
			left        *taskIterator
			omitted     predecessors
			assignments taskstore.Assignments
			listed      time.Time // when the assignments were read
		)
		err := c.withSession(ctx, func(s *coordinator.Session) (err error) {
			if in, err = c.creator.currentGeneration(ctx, s); err != nil {
				return err
			}
			if omitted, err = omittedFrom(ctx, s, q); err != nil {
				return err
			}
			var ids []task.ID
			if ids, assignments, err = c.candidates(ctx, s, q); err != nil {
				return err
			}
			listed = time.Now()
			left, _, err = newTaskIterator(ctx, s, ids, q)
			return err
		})
		retried, progress := new(retryIndex), c.newProgressCache()
		for err == nil && !left.done() {
			var tasks []Task
			filtered := false
			err = c.withSession(ctx, func(s *coordinator.Session) error {
				now, err := c.creator.currentGeneration(ctx, s)
				if err != nil {
					return err
				}
				if now == nil || *now != *in {
					return ErrGone
				}
				if time.Since(listed) > maxAssignmentsAge {
					if assignments, err = taskstore.AllAssignments(ctx, s); err != nil {
						return err
					}
					listed = time.Now()
					progress.reset()
				}
				if tasks == nil { // a retry after a lost session reuses the tasks that were read
					if tasks, err = left.next(ctx, s, 4*readsInFlight, assignments); err != nil {
						return err
					}
				}
				if !filtered {
					if err := retried.annotate(ctx, s, tasks); err != nil {
						return err
					}
					tasks, filtered = slices.DeleteFunc(tasks, func(t Task) bool { return !q.matches(t) || omitted.own(t) }), true
				}
				if q.Brief {
					return nil
				}
				progress.fill(ctx, assignments, tasks)
				tasks, err = addLast(ctx, s, tasks)
				return err
			})
			for _, t := range tasks {
				if err == nil && !yield(t, nil) {
					return
				}
			}
		}
		if err != nil {
			yield(Task{}, fmt.Errorf("submit: list tasks: %w", err))
		}
	}
}

// unfinishedTasks yields the unfinished tasks with a name, or all unfinished tasks if the name is empty.
func (c *Client) unfinishedTasks(ctx context.Context, name string) iter.Seq2[Task, error] {
	states := []string{StateWaiting, StateHeld, StateAssigned, StateCancelling}
	return c.All(ctx, Query{Name: name, States: states, NoControl: true, Workflows: true, Brief: true})
}

// candidates returns the tasks to examine for q, newest first, and the current assignments. It
// returns all tasks, unless q matches only assigned tasks or the master's index narrows the
// search.
func (c *Client) candidates(ctx context.Context, s *coordinator.Session, q Query) ([]task.ID, taskstore.Assignments, error) {
	ofWorkers := len(q.States) > 0 && !slices.ContainsFunc(q.States, func(state string) bool {
		return state != StateAssigned && state != StateRunning && state != StateCancelling
	})
	var names []string
	if !ofWorkers {
		ids, ok := c.master.findIndexed(ctx, s, q, longQueryTimeout)
		if ok {
			assignments, err := taskstore.AllAssignments(ctx, s)
			return ids, assignments, err
		}
		var err error
		if names, err = listChildren(ctx, s, task.TasksPath); err != nil {
			return nil, nil, err
		}
	}
	assignments, err := taskstore.AllAssignments(ctx, s)
	if ofWorkers {
		for id := range maps.Keys(assignments) {
			names = append(names, string(id))
		}
	}
	return newestFirst(names, 0), assignments, err
}
