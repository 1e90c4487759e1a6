package ops

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A Summary is a short report on the whole cluster. Its JSON form is the output of "mw status".
type Summary struct {
	Servers  []Server      `json:"servers"`  // The coordination servers.
	Master   MasterSummary `json:"master"`   // The active master and its standbys.
	Workers  WorkerSummary `json:"workers"`  // Counts of workers, slots and assignments.
	Backlog  Backlog       `json:"backlog"`  // Counts of unassigned tasks.
	Warnings []string      `json:"warnings"` // Conditions that need an operator's attention.

	Memory limits.MemoryUsage `json:"memory,omitzero"` // The usage of the servers' memory budget. Absent without a master.

	Store *blobstore.StoreHealth `json:"store,omitempty"` // Nil if the cluster has no blob store.
}

// A MasterSummary describes the active master and its standbys.
type MasterSummary struct {
	Active   bool   `json:"active"`             // The cluster has an active master.
	Addr     string `json:"addr,omitempty"`     // The active master's address.
	Host     string `json:"host,omitempty"`     // The host name of the active master's machine.
	Standbys *int   `json:"standbys,omitempty"` // The number of connected standbys, or nil if unknown.

	// Unresponsive is true if the master is registered as active, but requests to it fail or time
	// out. A master that was killed stays registered until its session expires.
	Unresponsive bool `json:"unresponsive,omitempty"`
}

// A WorkerSummary counts the workers and their assignments.
type WorkerSummary struct {
	States   map[string]int `json:"states"`   // The number of workers in each state.
	Slots    int            `json:"slots"`    // The slots of the workers that accept tasks.
	Assigned int            `json:"assigned"` // Assigned tasks and ranges of array elements.

	// Disconnected is the number of workers in the state "gone" whose commands may still be running.
	Disconnected int `json:"disconnected,omitempty"`
}

// A Backlog counts the unfinished tasks that are not assigned. In the master's counts, each array
// element counts as one task.
type Backlog struct {
	// Counted is true if the master provided the counts. If it is false, only the Waiting field is
	// set: it is a lower bound, and includes scheduled, blocked and all other unassigned tasks.
	Counted   bool `json:"counted"`
	Waiting   int  `json:"waiting"`   // Tasks that wait for a worker.
	Scheduled int  `json:"scheduled"` // Tasks that wait for a start time or a retry backoff.
	Blocked   int  `json:"blocked"`   // Tasks that wait for dependencies.
	Held      int  `json:"held"`      // Tasks that wait to be released.

	// Suspended counts the durable functions that wait. The Scheduled field includes them.
	Suspended int `json:"suspended,omitempty"`

	// MinElements is a lower bound on the number of unfinished array elements. It covers the arrays
	// that are assigned or among the newest tasks.
	MinElements int `json:"min_elements"`
}

// NotReady returns the numbers of tasks that do not wait for a worker, by display state.
func (b Backlog) NotReady() map[string]int {
	return map[string]int{
		StateScheduled: b.Scheduled - b.Suspended, StateSuspended: b.Suspended, StateBlocked: b.Blocked, submit.StateHeld: b.Held,
	}
}

// masterTimeout limits the query for the master's task counts.
const masterTimeout = 2 * time.Second

// Summary reports the state of the cluster. Its cost does not depend on the number of waiting tasks.
// An unreachable server or master causes a warning, not an error.
func (d Direct) Summary(ctx context.Context) (Summary, error) {
	s := Summary{Workers: WorkerSummary{States: make(map[string]int)}, Warnings: []string{}}
	var wg sync.WaitGroup
	wg.Go(func() { s.Servers, _ = d.Servers(ctx) }) // Ignore the error, because each server's entry has its own error field.
	var hooks records.HookHealth
	polled, err := d.client.Monitor().Look(ctx)
	o := NewOverview(polled, time.Now())
	if s.Master.Active = o.Leads; o.Leads {
		wg.Go(func() { s.Master.Standbys = d.client.AskMaster(ctx).Watchers })
		hooks = d.readBacklog(ctx, &s)
	}
	wg.Wait()
	if err != nil {
		return s, err
	}
	for _, t := range o.Tasks {
		if !s.Backlog.Counted && t.Group == GroupWaiting {
			s.Backlog.Waiting++
		}
		switch a := t.Spec.Array; {
		case a == nil || !t.Ended.IsZero():
		case t.Elements != nil:
			s.Backlog.MinElements += t.Elements.Left
		case !a.Chosen: // No element has finished yet.
			s.Backlog.MinElements += a.Count
		}
	}
	for _, w := range o.Workers {
		s.Workers.States[w.State]++
		if w.Disconnected {
			s.Workers.Disconnected++
		}
		s.Workers.Assigned += len(w.Tasks)
		if w.State == WorkerAlive {
			s.Workers.Slots += w.Slots
		}
	}
	if o.PausedByRestore {
		s.warnf(`the cluster is paused by a restore; cancel the tasks that must not run again, and then run "%s"`, restorepause.Remedy)
		o.Queues = nil // The warning replaces one for each queue.
	}
	s.addWarnings(o.Workers, o.Queues)
	s.addStore(d.StoreHealth(ctx))
	s.addHookWarnings(hooks, o.Tasks)
	s.Warnings = append(s.Warnings, d.webhookWarnings(ctx)...)
	s.Warnings = append(s.Warnings, d.historyWarnings(ctx)...)
	return s, ctx.Err()
}

// historyWarnings reports that the history has recently deleted a failed task early.
func (d Direct) historyWarnings(ctx context.Context) []string {
	s, err := d.client.Session(ctx)
	if err != nil {
		return nil
	}
	data, _, _ := s.Get(ctx, task.HistoryPath) // A cluster may have no history.
	if text := records.ParseDroppedFailures(data).Warning(time.Now()); text != "" {
		return []string{text}
	}
	return nil
}

// boardCounts is a subset of the master's board.Counts.
type boardCounts struct{ Waiting, Moving, Retiring, Parked, Delayed, Behind, Held int }

func (c boardCounts) waiting() int { return c.Waiting + c.Moving - c.Retiring + c.Parked }

// readBacklog fills in the active master's address and task counts, and returns its report on hooks.
func (d Direct) readBacklog(ctx context.Context, s *Summary) records.HookHealth {
	ctx, cancel := context.WithTimeout(ctx, masterTimeout)
	defer cancel()
	var view struct { // A subset of master.View.
		Role, Addr string
		Members    []MasterInfo
		Hooks      records.HookHealth
		OrderKeys  records.OrderReport `json:"order_keys"`
		Unserved   []placement.Unserved
		Suspended  int
		Memory     limits.MemoryUsage
		Tasks      boardCounts
	}
	if err := d.client.ReadBoard(ctx, &view); err != nil || view.Role != "leading" {
		_, s.Master.Unresponsive = errors.AsType[*url.Error](err)
		s.warnf(`cannot get the task counts from the master; "mw doctor" checks the connection`)
		return records.HookHealth{}
	}
	t := view.Tasks
	s.Master.Addr = view.Addr
	if len(view.Members) > 0 {
		s.Master.Host = view.Members[0].Host
	}
	s.Backlog = Backlog{Counted: true, Waiting: t.waiting(), Scheduled: t.Delayed, Blocked: t.Behind, Held: t.Held, Suspended: view.Suspended}
	for _, p := range view.OrderKeys.Problems() {
		s.warnf("%s; run %s", p.Text, p.Remedy)
	}
	s.Memory = view.Memory
	if problem := s.Memory.Problem(); problem != "" {
		s.warnf("%s; %s", problem, limits.MemoryRemedy)
	}
	s.addUnserved(view.Unserved)
	return view.Hooks
}

// maxUnservedWarnings is the number of groups of unserved tasks that get a warning of their own.
const maxUnservedWarnings = 5

func (s *Summary) addUnserved(groups []placement.Unserved) {
	others := 0
	for i, u := range groups {
		if i < maxUnservedWarnings {
			s.Warnings = append(s.Warnings, u.Warning())
		} else {
			others += u.Count
		}
	}
	if others > 0 {
		s.warnf("waiting tasks of other queues and handlers that no live worker can run: %d", others)
	}
}

// addWarnings reports unavailable servers and the conditions that prevent tasks from starting.
func (s *Summary) addWarnings(workers []Worker, queues []QueueInfo) {
	for _, server := range s.Servers {
		if server.Error != "" {
			s.warnf("server %s: %s", server.Server, server.Error)
		}
	}
	if !s.Master.Active {
		s.warnf(`no master is active, so tasks are not assigned; start one with "mw master"`)
	}
	if slices.ContainsFunc(workers, func(w Worker) bool { return w.Disconnected }) {
		s.warnf(`some tasks are on disconnected workers; see "mw workers"`)
	}
	sick := s.Workers.States[WorkerUnhealthy] + s.Workers.States[WorkerSuspect] + s.Workers.States[WorkerQuarantined]
	if sick > 0 {
		s.warnf(`workers with problems: %d; "mw workers" shows the reasons`, sick)
	} else if s.Workers.States[WorkerAlive] == 0 {
		if i := slices.IndexFunc(workers, func(w Worker) bool { return w.State == WorkerDrained }); i >= 0 {
			s.warnf(`no worker accepts tasks; undo the drain with "mw undrain %s", or start a worker with "mw worker"`, workers[i].Instance)
		} else {
			s.warnf(`no worker accepts tasks; start one with "mw worker"`)
		}
	}
	for _, q := range queues {
		if q.Paused {
			s.warnf(`queue %s is paused; resume it with "mw queue resume %[1]s"`, q.Name)
		}
	}
}

func (s *Summary) warnf(format string, args ...any) {
	s.Warnings = append(s.Warnings, fmt.Sprintf(format, args...))
}
