package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/internal/syntax/textwidth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

const (
	failurePeriod = 24 * time.Hour   // how long a failed task counts as a problem
	stuckAfter    = 30 * time.Second // how long a task must wait before its reason is examined
	maxProblems   = 50
	maxStuck      = 5                 // queues whose oldest waiting task is examined
	maxWaiters    = task.MaxSchedules // workflows whose wait for another schedule is examined
	minFailures   = 5                 // failures without a success that make a worker a problem
)

// A ClusterProblem is a condition that needs attention.
type ClusterProblem struct {
	Severity string    `json:"severity" doc:"Either error or warning."`
	Subject  string    `json:"subject" doc:"One of cluster, worker, queue, schedule and task."`
	Name     string    `json:"name,omitempty" doc:"The subject's name or ID."`
	Title    string    `json:"title"`            // A one-line summary.
	Detail   string    `json:"detail,omitempty"` // The cause or the remedy.
	At       time.Time `json:"at,omitzero"`      // When the problem occurred, if known.
	Count    int       `json:"count,omitempty" doc:"The number of failures, schedules or blocked workflows that the problem represents. For failures, the field name holds the ID of the newest task."`
	IsGroup  bool      `json:"is_group,omitempty" doc:"The problem represents several failures. To list them, search with failed_like and the field name."`
	Handler  string    `json:"handler,omitempty" doc:"The handler that all tasks of the group call."`

	array *TaskRow // an array with failed elements, if the caller may read their causes
}

// ClusterProblems lists the current problems, the most important first.
type ClusterProblems struct {
	Coverage
	Problems []ClusterProblem `json:"problems"` // The most important first.
	Total    int              `json:"total"`    // The number of problems, including those that are not listed.
}

const (
	severityError   = "error"
	severityWarning = "warning"
)

// Problems returns the current problems.
func (s *Service) Problems(ctx context.Context, mayRead MayRead) (p ClusterProblems, err error) {
	f, err := s.follow(ctx)
	if err != nil {
		return p, err
	}
	servers, err := s.servers.get(struct{}{}, func() ([]ops.Server, time.Duration, error) {
		servers, err := s.queue.Servers(ctx)
		return servers, 5 * time.Second, err
	})
	if err != nil {
		return p, err
	}
	schedules, err := s.queue.Schedules(ctx)
	if err != nil {
		return p, err
	}
	store, err := s.store.get(struct{}{}, func() (blobstore.StoreHealth, time.Duration, error) {
		health, err := s.queue.StoreHealth(ctx)
		return health, 2 * time.Second, err
	})
	if err != nil {
		return p, err
	}
	dropped, err := s.droppedFailures(ctx)
	if err != nil {
		return p, err
	}
	memory, err := s.memoryProblems(ctx)
	if err != nil {
		return p, err
	}
	var cluster, failures []ClusterProblem
	var oldest []TaskRow
	var waiters []task.ID
	now := time.Now()
	f.with(func(x *index) {
		p.Coverage, cluster, failures, oldest = x.coverage(), x.clusterProblems(now), x.failures(mayRead, now), x.longestWaiting(now)
		waiters = x.scheduleWaiters()
	})
	blocked, err := s.blockedWaits(ctx, waiters, now)
	if err != nil {
		return p, err
	}
	cluster = slices.Concat(memory, storeProblems(store), cluster, historyProblems(dropped, now))
	for _, server := range servers {
		if server.Error != "" {
			cluster = append(cluster, ClusterProblem{Severity: severityError, Subject: "cluster", Title: "Server " + server.Server + " is down", Detail: server.Error})
		}
	}
	cluster = slices.Concat(cluster, scheduleProblems(schedules), waitProblems(blocked))
	for _, row := range oldest {
		// An error is ignored, because the task may have been deleted.
		if reason, _ := s.queue.PendingReason(ctx, row.ID); reason.Topic == "workers" {
			cluster = append(cluster, ClusterProblem{Severity: severityWarning, Subject: "task", Name: row.ID.Short(), Title: titleOf(row.Kind, cmp.Or(row.Name, row.Handler), row.ID) + " cannot start", Detail: reason.Text, At: row.Submitted})
		}
	}
	p.Total, p.Problems = len(cluster)+len(failures), mostImportant(cluster, failures)
	s.addCommonCauses(ctx, p.Problems)
	return p, nil
}

// mostImportant selects and sorts the problems to list. The problems of servers and workers come first,
// so that no number of failures can hide them.
func mostImportant(cluster, failures []ClusterProblem) []ClusterProblem {
	rank := func(p ClusterProblem) int {
		return 2*boolInt(p.Subject != "cluster" && p.Subject != "worker") + boolInt(p.Severity == severityWarning)
	}
	slices.SortStableFunc(cluster, func(a, b ClusterProblem) int { return rank(a) - rank(b) })
	return append(append([]ClusterProblem{}, page(cluster, 0, maxProblems/2)...), page(failures, 0, maxProblems/2)...)
}

// scheduleProblems returns one problem for each reason why schedules cannot create tasks.
func scheduleProblems(schedules []ops.Schedule) (all []ClusterProblem) {
	groups := make(map[string]int) // positions in all
	for _, s := range schedules {
		why := cmp.Or(s.Broken, s.Error)
		if i, ok := groups[why]; ok {
			all[i].Count++
			all[i].Title = fmt.Sprintf("%d schedules cannot create tasks, including %s", all[i].Count, all[i].Name)
		} else if why != "" {
			title := "Schedule " + s.Name + " cannot create tasks"
			groups[why] = len(all)
			all = append(all, ClusterProblem{Severity: severityError, Subject: "schedule", Name: s.Name, Title: title, Detail: why, Count: 1})
		}
	}
	return all
}

// scheduleWaiters returns the oldest workflows that may be waiting for another schedule.
func (x *index) scheduleWaiters() (ids []task.ID) {
	for _, e := range x.entries() {
		if e.awaitsSchedule && e.state == submit.StateWaiting && len(ids) < maxWaiters {
			ids = append(ids, e.id)
		}
	}
	return ids
}

func (s *Service) blockedWaits(ctx context.Context, waiters []task.ID, now time.Time) ([]workflow.BlockedWait, error) {
	session, err := s.sessions.Session(ctx)
	if err != nil {
		return nil, err
	}
	waits, err := submit.ReadWaits(ctx, session, waiters)
	return workflow.BlockedWaits(waits, now), err
}

// waitProblems returns one problem for each schedule that blocks workflows. It describes the oldest of them.
func waitProblems(blocked []workflow.BlockedWait) (all []ClusterProblem) {
	groups := make(map[string]int) // positions in all
	for _, w := range blocked {
		if i, ok := groups[w.Schedule]; ok {
			all[i].Count++
			all[i].Title = fmt.Sprintf("Schedule %s blocks %d workflows", w.Schedule, all[i].Count)
			continue
		}
		groups[w.Schedule] = len(all)
		all = append(all, ClusterProblem{
			Severity: severityError, Subject: "task", Name: w.Waiter.Short(), At: w.Since, Count: 1,
			Title:  fmt.Sprintf("Schedule %s blocks a workflow", w.Schedule),
			Detail: fmt.Sprintf("Workflow %s %s (%s)", w.Waiter.Short(), w.Text, w.Remedy),
		})
	}
	return all
}

func (s *Service) droppedFailures(ctx context.Context) (records.DroppedFailures, error) {
	session, err := s.sessions.Session(ctx)
	if err != nil {
		return records.DroppedFailures{}, err
	}
	data, _, _ := session.Get(ctx, task.HistoryPath) // A cluster may have no history.
	return records.ParseDroppedFailures(data), nil
}

// memoryProblems reports that the servers' memory budget is full or nearly full.
func (s *Service) memoryProblems(ctx context.Context) ([]ClusterProblem, error) {
	session, err := s.sessions.Session(ctx)
	if err != nil {
		return nil, err
	}
	data, _, _ := session.Get(ctx, limits.BacklogPath) // The record is missing while no limit is near.
	m := limits.ParseBacklog(data).Memory()
	p := ClusterProblem{Severity: severityWarning, Subject: "cluster", Title: "The servers' memory budget is nearly full", Detail: m.String() + "; " + limits.MemoryRemedy}
	switch {
	case m.Problem() == "":
		return nil, nil
	case m.IsFull():
		p.Severity, p.Title = severityError, "The servers' memory budget is full, so submits are refused"
	}
	return []ClusterProblem{p}, nil
}

// historyProblems reports that the history has recently deleted failures early, so the list of failures is incomplete.
func historyProblems(d records.DroppedFailures, now time.Time) []ClusterProblem {
	if d.Problem(now) == "" {
		return nil
	}
	return []ClusterProblem{{Severity: severityWarning, Subject: "cluster", Title: "The full history deleted failures early", Detail: records.DroppedFailuresRemedy, At: d.At}}
}

// storeProblems omits masters that lack a working store, because one master's disk is a supported location.
func storeProblems(h blobstore.StoreHealth) (all []ClusterProblem) {
	for _, p := range h.Problems {
		title := strings.ToUpper(p.Title[:1]) + p.Title[1:]
		one := ClusterProblem{Severity: severityWarning, Subject: "cluster", Title: title, Detail: p.Detail}
		if p.Kind == blobstore.ProblemOutage {
			one.Severity, one.At = severityError, h.Since
		}
		if p.Kind != blobstore.ProblemFailover {
			all = append(all, one)
		}
	}
	return all
}

func (x *index) clusterProblems(now time.Time) (all []ClusterProblem) {
	add := func(severity, subject, name, title, detail string, at time.Time) {
		all = append(all, ClusterProblem{Severity: severity, Subject: subject, Name: name, Title: title, Detail: detail, At: at})
	}
	switch o := x.overview; {
	case !o.Leads:
		add(severityError, "cluster", "", "No master is active", `Tasks are not assigned. Start a master with "mw master".`, time.Time{})
	case !o.Counted:
		add(severityWarning, "cluster", "", "The active master does not respond", `Task counts are unavailable. "mw doctor" checks the connection.`, time.Time{})
	}
	workers, accepting, succeeded := x.workers(now), 0, 0
	for _, w := range workers {
		accepting, succeeded = accepting+boolInt(w.State == ops.WorkerAlive), succeeded+w.Done
	}
	if accepting == 0 {
		add(severityError, "worker", "", "No worker accepts tasks", `Start a worker with "mw worker", or undrain a worker.`, time.Time{})
	}
	for _, w := range workers {
		switch name := task.InstanceName(w.Instance); {
		case w.isSick():
			add(severityError, "worker", name, "Worker "+name+" is "+w.State, w.Reason, time.Time{})
		case w.State == ops.WorkerAlive && w.Failed >= minFailures && w.Done == 0 && succeeded > 0:
			add(severityWarning, "worker", name, "Worker "+name+" fails every task", fmt.Sprintf("All %d attempts of the last hour failed, while other workers succeeded.", w.Failed), time.Time{})
		}
	}
	reported := make(map[string]bool)
	for _, m := range slices.Backward(x.marks) {
		if name := task.InstanceName(m.Instance); m.Kind == markDied && now.Sub(m.At) < recentPeriod && !reported[name] {
			reported[name] = true
			add(severityWarning, "worker", name, "Worker "+name+" died", fmt.Sprintf("Cause: %s. Tasks taken from it: %d.", m.Text, m.Tasks), m.At)
		}
	}
	if x.overview.PausedByRestore {
		advice := `Cancel the tasks that must not run again, and then run "` + restorepause.Remedy + `".`
		add(severityWarning, "queue", "", "The cluster is paused by a restore", advice, time.Time{})
	}
	for _, q := range x.overview.Queues {
		if q.Paused && !x.overview.PausedByRestore {
			add(severityWarning, "queue", q.Name, "Queue "+q.Name+" is paused", fmt.Sprintf("Waiting tasks: %d.", q.Waiting), time.Time{})
		}
	}
	return all
}

// failures returns the recent failures that have not been repaired: first workflows and arrays, and
// then other tasks. Repeated failures are grouped; see failureGroup. A workflow stands for its steps.
func (x *index) failures(mayRead MayRead, now time.Time) []ClusterProblem {
	var large, small []ClusterProblem
	groups := make(map[string]int) // positions in large or small
	for _, e := range x.unrepaired(now) {
		title := titleOf(e.kind, cmp.Or(e.name, e.handler), e.id)
		if e.kind == KindArray {
			title = titleOf(e.kind, cmp.Or(e.name, e.handler, abbreviate(e.commandFor(mayRead))), e.id)
		}
		p := ClusterProblem{Severity: severityError, Subject: "task", Name: e.id.Short(), Title: title + " failed", Detail: e.errorFor(mayRead), At: e.ended.time()}
		if e.ended == 0 {
			p.Severity, p.Title = severityWarning, title+" has failed elements"
		}
		if e.array != nil && e.array.counts.Failures() > 0 && mayRead(e.owner, e.submitted.time(), e.origin) {
			p.array = new(x.row(e, nobody, millisOf(now)))
		}
		list := &small
		if e.kind != KindTask {
			list = &large
		}
		key, plural := failureGroup(e, p.Detail)
		if i, ok := groups[key]; ok {
			group := &(*list)[i]
			group.Count++
			group.IsGroup, group.Handler = true, e.handler
			group.Title = fmt.Sprintf("%d %s failed", group.Count, plural)
			continue
		}
		p.Count = 1
		groups[key], *list = len(*list), append(*list, p)
	}
	return append(large, small...)
}

// unrepaired returns the tasks that count as problems, newest first: recent failures, and unfinished arrays with
// failed elements.
func (x *index) unrepaired(now time.Time) (all []*entry) {
	since, repaired := millisOf(now.Add(-failurePeriod)), x.repairedWorkflows()
	repairedRuns := x.repairedRuns()
	for _, e := range slices.Backward(x.entries()) {
		failedElements := e.ended == 0 && e.array != nil && e.array.counts.Failures() > 0
		isRepaired := x.retriedAs[e.id] != "" || repaired[e.id] || repairedRuns[e.id] != ""
		failed := e.ended >= since && task.Status(e.state).IsFailure() && !isRepaired
		if workflow := x.byID[e.stepOf]; !failed && !failedElements || workflow != nil && workflow.ended != 0 {
			continue
		}
		all = append(all, e)
	}
	return all
}

// failedLike returns the tasks that one problem groups with the given task. That task may have been repaired since.
func (x *index) failedLike(id task.ID, mayRead MayRead, now time.Time) map[task.ID]bool {
	example := x.byID[id]
	if example == nil {
		return nil
	}
	want, _ := failureGroup(example, example.errorFor(mayRead))
	group := make(map[task.ID]bool)
	for _, e := range x.unrepaired(now) {
		if key, _ := failureGroup(e, e.errorFor(mayRead)); key == want {
			group[e.id] = true
		}
	}
	return group
}

// repairedWorkflows returns the workflows whose unsuccessful steps were all retried one by one.
func (x *index) repairedWorkflows() map[task.ID]bool {
	repaired, isOutstanding := make(map[task.ID]bool), make(map[task.ID]bool)
	for _, e := range x.entries() { // Dependencies precede their dependents.
		if workflow := x.byID[e.stepOf]; workflow == nil || !task.Status(workflow.state).IsFailure() {
			continue
		}
		newest := e
		for next := x.byID[x.retriedAs[e.id]]; next != nil && task.CompareIDs(next.id, newest.id) > 0; next = x.byID[x.retriedAs[next.id]] {
			newest = next
		}
		switch task.Status(newest.state) {
		case task.StatusSkipped: // A step that its condition has skipped is not needed.
			isOutstanding[e.id] = slices.ContainsFunc(newest.after, func(id task.ID) bool { return x.isUnsuccessful(id) || isOutstanding[id] })
		default:
			isOutstanding[e.id] = x.isUnsuccessful(newest.id)
		}
		isOutstanding[e.stepOf] = isOutstanding[e.stepOf] || isOutstanding[e.id]
		repaired[e.stepOf] = (repaired[e.stepOf] || newest != e) && !isOutstanding[e.stepOf]
	}
	return repaired
}

// isUnsuccessful reports whether a task has failed or was cancelled.
func (x *index) isUnsuccessful(id task.ID) bool {
	e := x.byID[id]
	return e != nil && e.ended != 0 && e.state != string(task.StatusDone) && e.state != string(task.StatusSkipped)
}

// failureGroup returns the key that repeated failures share, and a plural noun for them. The runs of a schedule
// are one group. Other workflows and arrays are grouped by name, and tasks by name and cause. A group never
// mixes handlers.
func failureGroup(e *entry, cause string) (key, plural string) {
	if plural = e.kind + "s"; e.name != "" {
		plural += " named " + e.name
	} else if e.handler != "" {
		plural += " of " + e.handler
	}
	switch {
	case e.ended == 0, e.kind != KindTask && e.name == "":
		return string(e.id), plural
	case e.hookOf != "": // Each hook has a different name.
		plural, key = "hooks", ops.FailureKey(e.how, cause)
	case e.schedule != "":
		plural = "runs of schedule " + e.schedule
	case e.kind == KindTask:
		key = ops.FailureKey(e.how, cause)
	default:
		key = e.owner
	}
	return e.kind + "\n" + e.handler + "\n" + plural + "\n" + key, plural
}

// abbreviate shortens a command for a title.
func abbreviate(command string) string {
	const maxColumns = 60
	short, _ := textwidth.Truncate(strings.Join(strings.Fields(command), " "), maxColumns)
	return short
}

func titleOf(kind, name string, id task.ID) string {
	noun := map[string]string{KindTask: "Task", KindArray: "Array", KindWorkflow: "Workflow"}[kind]
	if name == "" {
		return noun + " " + id.Short()
	}
	return fmt.Sprintf("%s %s (%s)", noun, name, id.Short())
}

// longestWaiting returns the oldest ready task of a few queues, if that task has waited for a while.
func (x *index) longestWaiting(now time.Time) (rows []TaskRow) {
	seen, at := make(map[string]bool), millisOf(now)
	for _, e := range x.entries() {
		if len(rows) == maxStuck {
			break
		}
		if e.ended != 0 || e.kind == KindWorkflow || seen[e.queue] {
			continue
		}
		if state, _ := x.stateOf(e, at); state == submit.StateWaiting && x.readyAt(e, at) < millisOf(now.Add(-stuckAfter)) {
			seen[e.queue], rows = true, append(rows, x.row(e, nobody, at))
		}
	}
	return rows
}
