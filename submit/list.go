package submit

import (
	"cmp"
	"context"
	"fmt"
	"iter"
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

	// States, Name, Queue and Owner are optional filters.
	States []string
	Name   string
	Queue  string // "default" matches tasks that specify no queue
	Owner  string

	// Labels is a filter like the above. A task must match all entries; see [task.Spec.HasLabels].
	Labels []string

	// Handler is a filter that matches the tasks, arrays and workflow steps that call this handler, whatever their
	// names are.
	Handler string

	// Parent is a filter that matches the tasks, arrays and workflows that this task has submitted. An array
	// stands for all its elements.
	Parent task.ID

	// Since and Until, if not zero, are filters by time. A finished task matches by the time at which it ended, and
	// any other task by its submission. Since is inclusive, and Until is exclusive.
	Since, Until time.Time

	// Words is a hint from a caller that searches for lowercase words itself. The listing may omit a task that has not
	// run, and whose name, command and ID lack one of them. Only a direct connection uses the hint.
	Words []string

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
	return q.Name != "" || q.Handler != "" || q.Parent != "" || q.Queue != "" || q.Owner != "" || len(q.States)+len(q.Labels)+len(q.Words) > 0 || q.HasPeriod()
}

// matchesFinished reports whether q can match finished tasks, and therefore has to search the
// history.
func (q Query) matchesFinished() bool {
	return len(q.States) == 0 || slices.ContainsFunc(q.States, func(state string) bool {
		return !slices.Contains([]string{StateWaiting, StateHeld, StateAssigned, StateRunning, StateCancelling, StateUnreadable}, state)
	})
}

// wantsOnly reports whether q matches no other states than the given states.
func (q Query) wantsOnly(states ...string) bool {
	return len(q.States) > 0 && !slices.ContainsFunc(q.States, func(state string) bool { return !slices.Contains(states, state) })
}

// wantsAssigned reports whether q matches only tasks that are on workers.
func (q Query) wantsAssigned() bool { return q.wantsOnly(StateAssigned, StateRunning, StateCancelling) }

// wantsFailures reports whether q matches only failed and skipped tasks.
func (q Query) wantsFailures() bool {
	return q.wantsOnly(unsuccessfulStates...) && !slices.Contains(q.States, string(task.StatusCancelled))
}

// listsWorkflows reports whether q can match a workflow.
func (q Query) listsWorkflows() bool {
	return !q.NoControl || q.Workflows || q.Name != "" || q.Parent != ""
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
		(!q.NoControl || t.Spec.Control == "") && (t.Spec.Workflow == nil || q.listsWorkflows())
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

// Tasks returns one page of tasks. It searches until the page is full or no task remains. With the
// master's index, a filtered search reads few tasks that do not match.
func (c *Client) Tasks(ctx context.Context, q Query) (Listing, error) {
	q.Limit = cmp.Or(q.Limit, 50)
	return fetch(ctx, c, "list tasks", func(s *coordinator.Session) (Listing, error) {
		return c.list(ctx, s, q)
	})
}

// list implements Tasks within one session.
func (c *Client) list(ctx context.Context, s *coordinator.Session, q Query) (Listing, error) {
	x := c.newSearch(q)
	x.isPage, x.Workflows = true, q.listsWorkflows()
	left, total, err := x.open(ctx, s)
	if err != nil {
		return Listing{}, err
	}
	assignments, err := taskstore.AllAssignments(ctx, s)
	if err != nil {
		return Listing{}, err
	}
	l := lister{q: q, left: left, assignments: assignments, retried: listedRetries{finder: &c.finder}, Listing: Listing{Total: total}}
	if l.omitted, err = omittedFrom(ctx, s, q); err != nil {
		return Listing{}, err
	}
	if err := l.readNewest(ctx, s); err != nil {
		return Listing{}, err
	}
	if q.Before == "" && !q.hasFilter() && !left.done() {
		if err := l.readAssigned(ctx, s); err != nil {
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
	left        *taskIterator
	retried     listedRetries
	bytes       int     // the approximate size of the listed tasks
	last        task.ID // the last task examined before the page was full
	oldest      task.ID // the last task examined
}

// take adds matching tasks to the listing, up to the size given by the "most" parameter. If the
// query has no filter, assigned tasks are added even beyond that size.
func (l *lister) take(ctx context.Context, s *coordinator.Session, tasks []Task, most int) error {
	if err := l.retried.annotate(ctx, s, l.left, tasks); err != nil {
		return err
	}
	l.Read += len(tasks)
	for _, t := range tasks {
		_, assigned := l.assignments[t.ID]
		hasRoom := len(l.Tasks) < most && !l.isTooLarge()
		l.oldest = t.ID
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

// readNewest reads from the iterator until the page is full.
func (l *lister) readNewest(ctx context.Context, s *coordinator.Session) error {
	for len(l.Tasks) < l.q.Limit && !l.isTooLarge() && !l.left.done() {
		window := min(max(l.q.Limit-len(l.Tasks), l.Read, readsInFlight), 4*readsInFlight)
		if !l.q.hasFilter() && !l.q.NoControl {
			window = min(window, l.q.Limit-len(l.Tasks))
		}
		tasks, err := l.left.next(ctx, s, window, l.assignments)
		if err != nil {
			return err
		}
		if err := l.take(ctx, s, tasks, l.q.Limit); err != nil {
			return err
		}
	}
	l.More = l.More || !l.left.done()
	if l.More {
		l.Next = l.last
	}
	return nil
}

// readAssigned adds the older tasks that are assigned to workers. The listing may grow to twice the query's Limit.
func (l *lister) readAssigned(ctx context.Context, s *coordinator.Session) error {
	most := 2 * l.q.Limit
	for window := range slices.Chunk(assignedBefore(l.oldest, l.assignments, l.q.Limit), 4*readsInFlight) {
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

// assignedBefore returns the newest n assigned tasks that are older than the given task, newest first.
func assignedBefore(before task.ID, assignments taskstore.Assignments, n int) []task.ID {
	var older []string
	for id := range assignments {
		if task.CompareIDs(id, before) < 0 {
			older = append(older, string(id))
		}
	}
	ids := newestFirst(older, 0)
	return ids[:min(n, len(ids))]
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
			if left, _, err = c.newSearch(q).open(ctx, s); err != nil {
				return err
			}
			assignments, err = taskstore.AllAssignments(ctx, s)
			listed = time.Now()
			return err
		})
		retried, progress := listedRetries{finder: &c.finder}, c.newProgressCache()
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
					if err := retried.annotate(ctx, s, left, tasks); err != nil {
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
