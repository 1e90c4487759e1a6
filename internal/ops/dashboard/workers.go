package dashboard

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

const (
	recentPeriod   = time.Hour
	workersPerPage = 50
	maxWorkerTasks = 50
)

// A WorkerRow describes a worker instance with its load and its recent attempts.
type WorkerRow struct {
	ops.Worker
	ops.WorkerLoad
	Done   int `json:"done" doc:"The successful attempts of tasks and elements in the last hour."`
	Failed int `json:"failed" doc:"The attempts of tasks and elements that failed or timed out in the last hour."`
}

// A WorkerPage is one page of workers. Workers with problems come first.
type WorkerPage struct {
	Coverage
	Workers []WorkerRow    `json:"workers"` // One page of workers. Workers with problems come first.
	Total   int            `json:"total"`   // The number of matches on all pages.
	States  map[string]int `json:"states" doc:"The number of matching workers in each state."`
	Partial []task.ID      `json:"partial,omitempty" doc:"Up to 20 arrays of which some elements are missing from the counts and failures."`

	Disconnected int `json:"disconnected,omitempty" doc:"The number of matching workers that are gone, but whose commands may still be running."`

	Stopped int `json:"stopped,omitempty" doc:"The number of matching nodes that are down because their worker was shut down."`

	FailedElements []ElementFailure `json:"failed_elements,omitempty" doc:"With the parameter exact, the worker's last ten failed elements, from the arrays of the last 24 hours."`
}

// Workers returns the workers whose instance, host or labels contain the text. If exact is
// true, it returns the instances with that name.
func (s *Service) Workers(ctx context.Context, text string, exact bool, offset int, mayRead MayRead) (p WorkerPage, err error) {
	f, err := s.follow(ctx)
	if err != nil {
		return p, err
	}
	now := time.Now()
	since := now.Add(-recentPeriod)
	var ran, failed []TaskRow
	f.with(func(x *index) {
		p.Coverage, p.Workers = x.coverage(), x.workers(now)
		ran, failed = x.arraysDuring(TimelineFilter{Period: Period{since, now}}, millisOf(now)), x.arraysWithFailures(now)
	})
	if p.Workers, err = s.withNodes(ctx, p.Workers); err != nil {
		return p, err
	}
	var bars []Bar
	var wg sync.WaitGroup
	wg.Go(func() { bars, p.Partial = s.elementBars(ctx, ran) })
	failures, partial := s.elementFailures(ctx, failed)
	wg.Wait()
	p.Partial = page(slices.Compact(slices.SortedFunc(slices.Values(append(p.Partial, partial...)), task.CompareIDs)), 0, maxPartial)
	if addElements(p.Workers, bars, failures, millisOf(since)); exact {
		p.FailedElements = newestFailures(failures, text, mayRead)
	}
	p.Workers = slices.DeleteFunc(p.Workers, func(w WorkerRow) bool {
		if exact {
			return !isWorker(w.Instance, text)
		}
		about := w.Instance + " " + w.Host + " " + w.State + " " + w.DisplayState()
		for key, value := range w.Labels {
			about += " " + key + "=" + value
		}
		return !strings.Contains(strings.ToLower(about), strings.ToLower(text))
	})
	p.Total, p.States = len(p.Workers), make(map[string]int)
	for _, w := range p.Workers {
		p.States[w.State]++
		p.Disconnected += boolInt(w.Disconnected)
		p.Stopped += boolInt(w.Stopped)
	}
	p.Workers = page(p.Workers, offset, workersPerPage)
	return p, nil
}

// withNodes adds the nodes that are down, and completes the other rows from their node records.
func (s *Service) withNodes(ctx context.Context, rows []WorkerRow) ([]WorkerRow, error) {
	byInstance, workers := make(map[string]WorkerRow, len(rows)), make([]ops.Worker, len(rows))
	for i, row := range rows {
		byInstance[row.Instance], workers[i] = row, row.Worker
	}
	workers, err := s.queue.WithNodes(ctx, workers)
	rows = make([]WorkerRow, len(workers))
	for i, w := range workers {
		rows[i] = byInstance[w.Instance]
		rows[i].Worker = w
	}
	sortWorkers(rows)
	return rows, err
}

// addElements adds the attempts of array elements to the workers' counts.
func addElements(workers []WorkerRow, bars []Bar, failures []arrayFailures, since millis) {
	done, failed := make(map[string]int), make(map[string]int) // by instance
	for _, b := range bars {
		done[b.instance] += boolInt(b.Outcome == string(task.OutcomeDone) && millis(b.End) >= since)
	}
	for _, f := range failures {
		for instance, w := range f.byInstance {
			for _, end := range w.ends {
				failed[instance] += boolInt(end >= since)
			}
		}
	}
	for i := range workers {
		w := &workers[i]
		w.Done, w.Failed = w.Done+done[w.Instance], w.Failed+failed[w.Instance]
	}
}

// workers returns all workers. Their counts omit array elements.
func (x *index) workers(now time.Time) []WorkerRow {
	loads, rows := x.overview.Loads(), make([]WorkerRow, len(x.overview.Workers))
	byInstance := make(map[string]*WorkerRow, len(rows))
	for i, w := range x.overview.Workers {
		w.Tasks = page(w.Tasks, 0, maxWorkerTasks)
		rows[i] = WorkerRow{Worker: w, WorkerLoad: loads[w.Instance]}
		byInstance[w.Instance] = &rows[i]
	}
	since := millisOf(now.Add(-recentPeriod))
	for _, e := range x.entries() {
		for _, a := range e.attempts {
			if w := byInstance[a.worker]; w != nil && a.ended >= since && e.kind == KindTask {
				w.Done += boolInt(a.outcome == task.OutcomeDone)
				w.Failed += boolInt(a.failed())
			}
		}
	}
	sortWorkers(rows)
	return rows
}

// sortWorkers puts the workers with problems first, and the nodes that are down last.
func sortWorkers(rows []WorkerRow) {
	rank := func(w WorkerRow) int {
		return boolInt(w.State == ops.WorkerDown) - boolInt(w.isSick() || w.Disconnected)
	}
	slices.SortFunc(rows, func(a, b WorkerRow) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Instance, b.Instance)) })
}

func (w WorkerRow) isSick() bool {
	return w.State == ops.WorkerUnhealthy || w.State == ops.WorkerSuspect || w.State == ops.WorkerQuarantined
}
