package submit

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/taskindex"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A search selects the candidates of a listing. Every source of candidates is complete, and only their costs differ.
type search struct {
	Query
	master *masterClient
	filter taskindex.Query

	isPage bool    // the caller probably stops after a few matches
	oldest task.ID // older tasks cannot match; may be empty
}

func (c *Client) newSearch(q Query) search {
	filter := taskindex.Query{
		Name: q.Name, Handler: q.Handler, Owner: q.Owner, Queue: q.Queue, Labels: q.Labels, Parent: q.Parent,
		States: indexStates(q.States), Since: q.Since, Until: q.Until, Words: q.Words,
	}
	return search{Query: q, master: c.master, filter: filter, oldest: q.Parent}
}

// indexStates converts the states of a query to the coarser states of the master's index.
func indexStates(states []string) (coarse []string) {
	for _, state := range states {
		switch state {
		case StateUnreadable: // it depends on the reader
			return nil
		case StateRunning, StateCancelling:
			coarse = append(coarse, taskindex.Assigned)
		case StateRetried:
			coarse = append(coarse, unsuccessfulStates...)
		default:
			coarse = append(coarse, state)
		}
	}
	return coarse
}

var unsuccessfulStates = []string{
	string(task.StatusFailed), string(task.StatusTimedOut), string(task.StatusDead), string(task.StatusLost),
	string(task.StatusExpired), string(task.StatusSkipped), string(task.StatusCancelled),
}

const (
	// Up to these sizes of /tasks and /history, a search is cheap without the master's index.
	fewTasks  = 1000
	fewBlocks = 16

	// In a queue of more than longQueue tasks, a page without the index starts with the newest firstNumbers task numbers.
	// Listing a million children takes seconds and 20 MB.
	longQueue    = 50_000
	firstNumbers = 16 * task.HistoryBlock
)

// open returns an iterator over the candidates, and the number of existing tasks.
func (x search) open(ctx context.Context, s *coordinator.Session) (w *taskIterator, total int, err error) {
	next, tasks, err := taskstore.Counter(ctx, s)
	if err != nil {
		return nil, 0, err
	}
	data, history, err := s.Get(ctx, task.HistoryPath)
	if err = lookup.UnlessMissing(err); err != nil {
		return nil, 0, err
	}
	w = &taskIterator{search: x}
	isSmall := tasks.NumChildren <= fewTasks && (history.NumChildren <= fewBlocks || !x.matchesFinished())
	hasFilter := x.hasFilter() || x.filter.HasLinks || len(x.filter.LinksTo) > 0
	if hasFilter && !isSmall && !x.wantsAssigned() {
		if w.indexed, err = x.askIndex(ctx, s, next, tasks); err != nil {
			return nil, 0, err
		}
	}
	live := tasks.NumChildren
	switch {
	case x.wantsAssigned():
		w.numbers, err = assignedNumbers(ctx, s, x.Workflows)
	case w.indexed != nil:
		w.numbers = slices.Concat(numbersOf(w.indexed.Live), numbersBetween(w.indexed.Next, next))
	case x.isPage && tasks.NumChildren > longQueue:
		if before, ok := x.Before.Seq(); ok && before.Compare(next) < 0 {
			next = before
		}
		first := task.HistoryOf(next-firstNumbers) * task.HistoryBlock
		w.numbers, w.unlistedBefore = numbersBetween(first, next), first.TaskID()
	default:
		var names []string
		names, err = listChildren(ctx, s, task.TasksPath)
		w.numbers = parseNumbers(names)
		live = len(w.numbers)
	}
	if err == nil && x.matchesFinished() { // Tasks move to the history, so it is listed last.
		err = w.listBlocks(ctx, s)
	}
	w.sortNumbers()
	return w, live + task.ParseHistoryTotal(data).Tasks, err
}

// askIndex returns the candidates in the master's index, or nil if the master gives no usable response. The next and
// tasks parameters are the counter and the Stat of /tasks.
func (x search) askIndex(ctx context.Context, s *coordinator.Session, next task.Seq, tasks coordinator.Stat) (*taskindex.Result, error) {
	timeout := longQueryTimeout
	if x.isPage {
		timeout = shortQueryTimeout
	}
	x.filter.Below = next
	found, err := x.master.search(ctx, s, timeout, x.filter)
	isOutOfStep := int64(next-found.Next) > int64(tasks.NumChildren+fewTasks)
	if err != nil || found.Tree != tasks.Czxid || isOutOfStep {
		x.master.log.Debug().Err(err).Msg("cannot use the master's search index")
		return nil, nil
	}
	// The session's server must show what the master has seen, and whether another master has taken over.
	if err := s.Sync(ctx, task.AssignPath); err != nil {
		return nil, err
	}
	term, _, err := s.Exists(ctx, task.AssignPath)
	if err != nil || term.Version != found.Term {
		return nil, err
	}
	return &found, nil
}

// search sends a query to the master's index.
func (m *masterClient) search(ctx context.Context, s *coordinator.Session, timeout time.Duration, q taskindex.Query) (found taskindex.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = m.post(ctx, s, "/search", q, &found)
	return found, err
}

// assignedNumbers returns the tasks that have assignments, and optionally the workflows of those that are steps.
func assignedNumbers(ctx context.Context, s *coordinator.Session, withWorkflows bool) ([]task.Seq, error) {
	workers, err := taskstore.BusyWorkers(ctx, s, nil)
	if err != nil {
		return nil, err
	}
	ids := slices.Collect(maps.Keys(taskstore.AssignmentsOf(workers)))
	if !withWorkflows {
		return parseNumbers(ids), nil
	}
	var workflows []task.ID
	for some := range slices.Chunk(ids, 4*readsInFlight) {
		tasks, err := readSpecs(ctx, s, some, nil)
		if err != nil {
			return nil, err
		}
		for _, t := range tasks {
			workflows = append(workflows, t.Spec.StepOf)
		}
	}
	return parseNumbers(append(ids, workflows...)), nil
}

// parseNumbers returns the numbers of the names that are task IDs.
func parseNumbers[T ~string](names []T) []task.Seq {
	numbers := make([]task.Seq, 0, len(names))
	for _, name := range names {
		if n, ok := task.ID(name).Seq(); ok {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

func numbersOf(set records.TaskSet) []task.Seq {
	numbers := make([]task.Seq, 0, set.Len())
	for n := range set.All() {
		numbers = append(numbers, task.Seq(n))
	}
	return numbers
}

// numbersBetween returns the numbers in [from, to).
func numbersBetween(from, to task.Seq) (numbers []task.Seq) {
	for n := from; n.Compare(to) < 0; n++ {
		numbers = append(numbers, n)
	}
	return numbers
}
