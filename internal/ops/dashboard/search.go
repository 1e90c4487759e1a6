package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Filter selects tasks. Its zero value selects the newest 50 tasks.
type Filter struct {
	Text   string   // words that the ID, name, command or error must contain, in any case
	States []string // states or groups; see [TaskRow]
	Labels []string // each is KEY or KEY=VALUE

	Kind, Owner, Queue, Schedule string
	Handler                      string
	Worker                       string // a name or an instance that ran any attempt
	FailedOn                     string // like Worker, for attempts that failed, timed out or were lost
	DependentsOf, DependenciesOf task.ID
	RetryRoot                    task.ID // the first task of a series of retries
	FailedLike                   task.ID // a task of a group of failures; see [ClusterProblem]
	From, To                     time.Time
	ByEnd                        bool // From and To apply to the end of a task instead of its submission.

	Since, Until time.Time // as in [submit.Query]

	Cursor  task.ID // Only older tasks are returned.
	Limit   int
	OnlyIDs bool

	dependencies map[task.ID]bool // of the task DependenciesOf
	failures     map[task.ID]bool // the group of the task FailedLike
}

// A TaskRow is the summary of a task in a list.
type TaskRow struct {
	ID        task.ID           `json:"id"` // The task's ID.
	Kind      string            `json:"kind" doc:"One of task, array and workflow."`
	Name      string            `json:"name,omitempty"` // The task's display name.
	Command   string            `json:"command,omitempty" doc:"The start of the command, without a handler's argument. Other owners see (private) instead of a command line."`
	Handler   string            `json:"handler,omitempty"` // The handler that the task calls.
	Arguments string            `json:"arguments,omitempty" doc:"The start of the handler's arguments, for display. Other owners do not see it."`
	State     string            `json:"state" doc:"A task's state, or one of running, scheduled, blocked and retried."`
	Group     ops.Group         `json:"group" doc:"One of waiting, active, done, failed, closed and retried."`
	Owner     string            `json:"owner,omitempty"`  // The user whom the task belongs to.
	Queue     string            `json:"queue"`            // The task's queue.
	Labels    map[string]string `json:"labels,omitempty"` // The task's metadata.
	Worker    string            `json:"worker,omitempty"` // The worker instance of the latest attempt.
	Attempts  int               `json:"attempts"`         // The number of attempts.
	Submitted time.Time         `json:"submitted"`        // When the task was created.
	Started   time.Time         `json:"started,omitzero" doc:"The start of the last attempt, or when an array or workflow became ready."`
	Ended     time.Time         `json:"ended,omitzero"` // When the task finished.
	Next      time.Time         `json:"next,omitzero" doc:"When a scheduled task becomes ready."`
	Error     string            `json:"error,omitempty" doc:"Why the last attempt failed. Other owners see only how it ended."`
	RetriedAs task.ID           `json:"retried_as,omitempty"` // The task that repeats this task.
	StepOf    task.ID           `json:"step_of,omitempty"`    // The workflow that the task belongs to.
	Schedule  string            `json:"schedule,omitempty"`   // The schedule that submitted the task.
	Elements  *array.Counts     `json:"elements,omitempty"`   // An array's elements, counted by state.
	Part      float64           `json:"part,omitempty" doc:"The progress that a running task has reported, from 0 to 1."`

	DisplayState string `json:"display_state" doc:"The word to display. It equals the state, except that a scheduled task can be suspended, and a running task can be disconnected."`

	origin        seal.Origin
	interruptions []records.Interruption // of an array
}

// A SearchResult is one page of the tasks that match a filter.
type SearchResult struct {
	Coverage
	Tasks  []TaskRow         `json:"tasks"`         // One page of matches.
	IDs    []task.ID         `json:"ids,omitempty"` // Replaces the tasks if only IDs were requested.
	Total  int               `json:"total" doc:"The number of matches on all pages."`
	Groups map[ops.Group]int `json:"groups,omitzero" doc:"The number of tasks in each group that match the filters other than the state. Absent if the search has not counted them."`
	Next   task.ID           `json:"next,omitempty" doc:"The cursor of the next page."`

	Partial bool `json:"partial,omitempty" doc:"The search has not read the other pages, so total is a lower bound."`
}

// These are the limits on the size of a page.
const (
	defaultRows = 50
	maxRows     = 500
	maxIDs      = 10_000
)

var stateNames = strings.Fields("waiting active done failed closed retried held scheduled suspended blocked assigned running cancelling timed_out cancelled expired skipped lost dead")

func (f Filter) validate() error {
	for _, state := range f.States {
		if !slices.Contains(stateNames, state) {
			return ops.InvalidError(fmt.Sprintf("unknown state %.40q: want %s", state, strings.Join(stateNames, ", ")))
		}
	}
	most := maxRows
	if f.OnlyIDs {
		most = maxIDs
	}
	switch {
	case !slices.Contains([]string{"", KindTask, KindArray, KindWorkflow}, f.Kind):
		return ops.InvalidError(fmt.Sprintf("unknown kind %.40q: want task, array or workflow", f.Kind))
	case f.Limit > most:
		return ops.InvalidError(fmt.Sprintf("limit is %d, the maximum is %d", f.Limit, most))
	case len(f.Text) > maxText || len(f.Labels) > 20 || len(f.States) > len(stateNames):
		return ops.InvalidError(fmt.Sprintf("the filter is too long: use at most %d bytes of text and 20 labels", maxText))
	}
	return nil
}

// smallQueue is the number of tasks up to which every search loads the index, in order to count all matches.
const smallQueue = 5000

// Search returns one page of the matching tasks, newest first. It searches until the page is full.
//
// A complete index answers with exact counts. Without it, the search tries short listings, and loads the index only if
// they leave the page open.
func (s *Service) Search(ctx context.Context, filter Filter, mayRead MayRead) (r SearchResult, err error) {
	if err := filter.validate(); err != nil {
		return r, err
	}
	if !filter.needsIndex() && !s.hasCompleteIndex() {
		p := newSearchPage(filter, mayRead, time.Now())
		l, err := s.searchListing(ctx, p, filter.Cursor, max(firstListing, filter.Limit+1))
		if err == nil && l.Total > smallQueue && p.Next == "" && l.More && len(p.words) > 0 {
			l, err = s.searchListing(ctx, p, l.Next, textListing)
		}
		if err != nil || l.Total > smallQueue && (p.Next != "" || !l.More) {
			return p.listedResult(l.More), err
		}
	}
	f, err := s.follow(ctx)
	if err == nil && !filter.needsIndex() {
		err = f.awaitLoad(ctx)
	}
	if err != nil {
		return r, err
	}
	p, cutOff, err := f.search(ctx, filter, mayRead)
	if err != nil || cutOff == "" {
		return p.SearchResult, err
	}
	n, _ := cutOff.Seq()
	before := (n + 1).TaskID()
	if filter.Cursor != "" && task.CompareIDs(filter.Cursor, before) < 0 {
		before = filter.Cursor
	}
	err = s.searchOlder(ctx, p, before)
	return p.listedResult(p.Next != ""), err
}

// search returns the matches in the index. If the caller must search the older tasks, it also returns the newest of them.
func (f *follower) search(ctx context.Context, filter Filter, mayRead MayRead) (p *searchPage, cutOff task.ID, err error) {
	searchIndex := func(x *index) {
		if !filter.needsIndex() {
			cutOff = x.cutOff
		}
		p = x.search(filter, cutOff, mayRead, time.Now())
	}
	f.with(searchIndex)
	// Reread the unfinished rows, so that a list shows the effect of an action immediately.
	var unfinished []task.ID
	for _, row := range p.Tasks {
		if row.Group == ops.GroupWaiting {
			unfinished = append(unfinished, row.ID)
		}
	}
	if err = f.reread(ctx, unfinished); len(unfinished) > 0 {
		f.with(searchIndex)
	}
	return p, cutOff, err
}

// search returns the matches among the tasks that are newer than cutOff, which may be empty.
func (x *index) search(f Filter, cutOff task.ID, mayRead MayRead, now time.Time) *searchPage {
	all := x.entries()
	if e := x.byID[f.DependenciesOf]; e != nil {
		f.dependencies = make(map[task.ID]bool)
		for _, id := range e.after {
			f.dependencies[id] = true
		}
	}
	f.failures = x.failedLike(f.FailedLike, mayRead, now)
	p := newSearchPage(f, mayRead, now)
	p.Coverage = x.coverage()
	for _, e := range slices.Backward(all) {
		if cutOff != "" && task.CompareIDs(e.id, cutOff) <= 0 {
			break
		}
		p.add(x, e)
	}
	return p
}

// A searchPage collects the matches among tasks that arrive newest first. It is full when Next is set.
type searchPage struct {
	SearchResult
	filter  Filter
	words   []string
	mayRead MayRead
	now     millis

	room int
	last task.ID // the oldest task on the page
}

func newSearchPage(f Filter, mayRead MayRead, now time.Time) *searchPage {
	return &searchPage{
		SearchResult: SearchResult{Tasks: []TaskRow{}, Groups: make(map[ops.Group]int)},
		filter:       f, words: f.words(), mayRead: mayRead, now: millisOf(now), room: cmp.Or(f.Limit, defaultRows),
	}
}

// add counts an entry of the index x if it matches, and lists it if it belongs on the page.
func (p *searchPage) add(x *index, e *entry) {
	f := &p.filter
	if !x.matches(e, f) || !e.contains(p.words, p.mayRead) {
		return
	}
	state, group := x.stateOf(e, p.now)
	p.Groups[group]++
	selects := func(s string) bool { return s == state || s == listedState(state) || s == string(group) }
	if len(f.States) > 0 && !slices.ContainsFunc(f.States, selects) {
		return
	}
	switch p.Total++; {
	case p.room == 0:
		p.Next = p.last
	case f.Cursor != "" && task.CompareIDs(e.id, f.Cursor) >= 0:
	case f.OnlyIDs:
		p.IDs, p.last, p.room = append(p.IDs, e.id), e.id, p.room-1
	default:
		p.Tasks, p.last, p.room = append(p.Tasks, x.row(e, p.mayRead, p.now)), e.id, p.room-1
	}
}

// listedResult returns the result of a search that has used listings. Those omit the other states and the earlier pages.
func (p *searchPage) listedResult(hasUnreadTasks bool) SearchResult {
	r := p.SearchResult
	r.Truncated, r.Partial = false, hasUnreadTasks || p.filter.Cursor != ""
	if r.Partial || len(p.filter.States) > 0 {
		r.Groups = nil
	}
	return r
}

// matches applies the filters other than the text and the states.
func (x *index) matches(e *entry, f *Filter) bool {
	is := func(want, have string) bool { return want == "" || want == have }
	for _, label := range f.Labels {
		key, want, hasValue := strings.Cut(label, "=")
		if have, ok := e.labels[key]; !ok || hasValue && have != want {
			return false
		}
	}
	return is(f.Kind, e.kind) && is(f.Owner, e.owner) && is(f.Queue, e.queue) && is(f.Schedule, e.schedule) &&
		is(f.Handler, e.handler) &&
		(f.DependentsOf == "" || slices.Contains(e.after, f.DependentsOf)) && (f.DependenciesOf == "" || f.dependencies[e.id]) &&
		(f.RetryRoot == "" || f.RetryRoot == e.id || f.RetryRoot == cmp.Or(e.retryRoot, e.retryOf)) &&
		(f.FailedLike == "" || f.failures[e.id]) && f.spans(e) &&
		submit.Query{Since: f.Since, Until: f.Until}.MatchesPeriod(e.submitted.time(), e.ended.time()) &&
		(f.Worker == "" || x.ranOn(e, f.Worker)) &&
		(f.FailedOn == "" || slices.ContainsFunc(e.attempts, func(a attempt) bool {
			return (a.failed() || a.outcome == task.OutcomeLost) && isWorker(a.worker, f.FailedOn)
		}))
}

// spans reports whether a task lies in the filter's period.
func (f *Filter) spans(e *entry) bool {
	at := e.submitted
	if f.ByEnd {
		at = e.ended
	}
	return (at != 0 || !f.ByEnd) && (f.From.IsZero() || at >= millisOf(f.From)) && (f.To.IsZero() || at <= millisOf(f.To))
}

func isWorker(instance, worker string) bool {
	return instance != "" && (instance == worker || strings.HasPrefix(instance, worker) && task.InstanceName(instance) == worker)
}

func (x *index) ranOn(e *entry, worker string) bool {
	t := x.assigned(e)
	if t != nil && e.kind == KindArray {
		return slices.ContainsFunc(x.overview.Workers, func(w ops.Worker) bool {
			return isWorker(w.Instance, worker) && slices.ContainsFunc(w.Tasks, func(unit task.ID) bool { return strings.HasPrefix(string(unit), string(e.id)) })
		})
	}
	return t != nil && isWorker(t.Worker, worker) || slices.ContainsFunc(e.attempts, func(a attempt) bool { return isWorker(a.worker, worker) })
}

// contains reports whether the text that the caller may read contains all the lowercase words.
func (e *entry) contains(words []string, mayRead MayRead) bool {
	for _, word := range words {
		has := func(text string) bool { return strings.Contains(strings.ToLower(text), word) }
		if !has(e.name) && !has(e.commandFor(mayRead)) && !has(e.errorFor(mayRead)) && word != string(e.id) && (word[0] > '9' || word != e.id.Short()) {
			return false
		}
	}
	return true
}

// commandFor returns the command, or "" if it is a command line that the caller may not read.
func (e *entry) commandFor(mayRead MayRead) string {
	if e.handler != "" || mayRead(e.owner, e.submitted.time(), e.origin) {
		return e.command
	}
	return ""
}

func (e *entry) errorFor(mayRead MayRead) string {
	switch {
	case e.array != nil && e.array.counts.Failures() > 0:
		return ops.ElementsCause(&e.array.counts)
	case e.cause != "" && mayRead(e.owner, e.submitted.time(), e.origin):
		return e.cause
	}
	return e.how
}

func (x *index) row(e *entry, mayRead MayRead, now millis) TaskRow {
	last := e.lastAttempt()
	r := TaskRow{
		ID: e.id, Kind: e.kind, Name: e.name, Command: e.commandFor(mayRead), Owner: e.owner, Queue: e.queue, Labels: e.labels,
		Worker: last.worker, Attempts: last.number, Submitted: e.submitted.time(), Ended: e.ended.time(),
		Error: e.errorFor(mayRead), RetriedAs: x.retriedAs[e.id], StepOf: e.stepOf, Schedule: e.schedule, origin: e.origin,
	}
	r.Handler = e.handler
	if r.Command != e.command {
		r.Command = ops.PrivateCommand
	}
	if e.arguments != "" && mayRead(e.owner, r.Submitted, e.origin) {
		r.Arguments = e.arguments
	}
	r.DisplayState, r.Group = x.stateOf(e, now)
	r.State = listedState(r.DisplayState)
	if e.array != nil {
		r.Elements, r.interruptions = new(e.array.counts), e.array.interruptions
	}
	switch t := x.assigned(e); {
	case e.kind != KindTask:
		if r.Worker = ""; r.Group != ops.GroupWaiting && r.Group != ops.GroupClosed {
			r.Started = x.readyAt(e, now).time()
		}
	case t != nil:
		if r.Worker, r.Attempts = t.Worker, last.number+1; t.Phase != submit.StateAssigned {
			r.Started = startOf(t).time()
		}
		if t.Progress != nil {
			r.Part = t.Progress.Part
		}
	case e.ended != 0:
		r.Started = last.started.time()
	}
	if r.State == ops.StateScheduled {
		r.Next = max(e.starts, e.again).time()
	}
	return r
}

// startOf returns when the current attempt of an assigned task started.
func startOf(t *ops.Task) millis {
	if t.Progress != nil && !t.Progress.Started.IsZero() {
		return millisOf(t.Progress.Started)
	}
	return millisOf(t.Assigned)
}
