package dashboard

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A search reads listings for the tasks that the index lacks. The master narrows a listing by the filters that it has
// indexed, and the search applies the rest.

const (
	firstListing = 500    // the tasks that a search reads before it decides whether it needs the index
	textListing  = 5000   // the further tasks that it reads for a text, because every task that has run is a candidate
	laterListing = 10_000 // the tasks per listing beyond a full index
	listingBytes = 16 << 20

	// listingTime is how long one request searches beyond a full index. Its cursor then continues the search.
	listingTime = 5 * time.Second
)

// needsIndex reports whether a filter uses data that listings lack, such as earlier attempts or groups of failures.
func (f *Filter) needsIndex() bool {
	return f.Worker != "" || f.FailedOn != "" || f.DependentsOf != "" || f.DependenciesOf != "" || f.RetryRoot != "" || f.FailedLike != ""
}

// words returns the words of the filter's text, in lower case.
func (f *Filter) words() []string { return strings.Fields(strings.ToLower(f.Text)) }

// query returns a query that matches at least the tasks that the filter matches.
func (f *Filter) query() submit.Query {
	q := submit.Query{
		Handler: f.Handler, Owner: f.Owner, Labels: f.Labels, Since: f.Since, Until: f.Until, Words: f.words(),
		NoControl: true, Workflows: f.Kind == "" || f.Kind == KindWorkflow, MaxBytes: listingBytes,
	}
	if !q.Workflows || f.Queue != task.DefaultQueue { // In a listing, a workflow has no queue.
		q.Queue = f.Queue
	}
	if from := f.From.Truncate(time.Millisecond); from.After(q.Since) { // A task ends after its submission.
		q.Since = from
	}
	for _, state := range f.States {
		q.States = append(q.States, listedStates(state)...)
	}
	return q
}

// listedStates returns the states of a listing that include a state or a group.
func listedStates(name string) []string {
	switch name {
	case string(ops.GroupWaiting):
		return []string{submit.StateWaiting, submit.StateHeld}
	case ops.StateScheduled, ops.StateSuspended, ops.StateBlocked:
		return []string{submit.StateWaiting}
	case string(ops.GroupActive):
		return []string{submit.StateAssigned, submit.StateCancelling}
	case string(ops.GroupFailed):
		return []string{string(task.StatusFailed), string(task.StatusTimedOut), string(task.StatusDead), string(task.StatusLost), string(task.StatusExpired)}
	case string(ops.GroupClosed):
		return []string{string(task.StatusCancelled), string(task.StatusSkipped)}
	}
	return []string{name}
}

// searchListing adds the matches of one listing to a page, and returns the listing. It reads up to n tasks that are
// older than the given task.
func (s *Service) searchListing(ctx context.Context, p *searchPage, before task.ID, n int) (submit.Listing, error) {
	q := p.filter.query()
	q.Before, q.Limit = before, n
	l, err := ops.Unwrap(s.queue).Tasks(ctx, q)
	if err != nil {
		return l, err
	}
	if l.More { // The first page of a listing also has older tasks that are assigned.
		l.Tasks = slices.DeleteFunc(l.Tasks, func(t submit.Task) bool { return task.CompareIDs(t.ID, l.Next) < 0 })
	}
	x, err := s.indexOf(ctx, l.Tasks)
	if err != nil {
		return l, err
	}
	for _, t := range l.Tasks {
		p.add(x, x.byID[t.ID])
	}
	p.Indexed += len(l.Tasks)
	return l, nil
}

// searchOlder fills a page with the matches that are older than the given task.
func (s *Service) searchOlder(ctx context.Context, p *searchPage, before task.ID) error {
	for end := time.Now().Add(listingTime); p.Next == ""; {
		l, err := s.searchListing(ctx, p, before, laterListing)
		if err != nil || !l.More {
			return err
		}
		before = l.Next
		if p.Next == "" && time.Now().After(end) {
			p.Next = before
		}
	}
	return nil
}

// indexOf returns a temporary index of listed tasks, with the dependencies and assignments that determine their states.
func (s *Service) indexOf(ctx context.Context, tasks []submit.Task) (*index, error) {
	x, now := newIndex(), time.Now()
	x.active = make(map[task.ID]*ops.Task)
	for _, t := range tasks {
		x.put(t, nil, now)
		if t.State == submit.StateAssigned || t.State == submit.StateCancelling {
			x.active[t.ID] = new(ops.NewTask(t, now))
		}
	}
	missing := make(map[task.ID]bool)
	for _, t := range tasks {
		for _, id := range x.byID[t.ID].after {
			if x.byID[id] == nil && t.Ended.IsZero() {
				missing[id] = true
			}
		}
	}
	for batch := range slices.Chunk(slices.Collect(maps.Keys(missing)), readBatch) {
		dependencies, err := s.queue.Specs(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, t := range dependencies {
			x.put(t, nil, now)
		}
	}
	for _, t := range tasks { // The listing has also looked for retries that it does not include.
		if t.RetriedAs != "" {
			x.retriedAs[t.ID] = t.RetriedAs
		}
	}
	return x, s.addStartTimes(ctx, x.active)
}

// addStartTimes sets the times at which the workers received the given tasks.
func (s *Service) addStartTimes(ctx context.Context, active map[task.ID]*ops.Task) error {
	if len(active) == 0 {
		return nil
	}
	session, err := s.sessions.Session(ctx)
	if err != nil {
		return err
	}
	assignments := make(taskstore.Assignments)
	for id, t := range active {
		if t.Worker != "" {
			assignments[id] = taskstore.Assignment{Instance: t.Worker}
		}
	}
	stats, err := assignments.Stats(ctx, session, slices.Collect(maps.Keys(assignments)))
	for id, stat := range stats {
		active[id].Assigned = stat.Ctime
	}
	return err
}
