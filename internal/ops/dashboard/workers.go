package dashboard

import (
	"cmp"
	"context"
	"slices"
	"strings"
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
	Done   int `json:"done" doc:"The successful attempts of the last hour, without array elements."`
	Failed int `json:"failed" doc:"The attempts of the last hour that failed or timed out, without array elements."`
}

// A WorkerPage is one page of workers. Workers with problems come first.
type WorkerPage struct {
	Workers []WorkerRow    `json:"workers"`
	Total   int            `json:"total"`
	States  map[string]int `json:"states" doc:"The number of matching workers in each state."`
}

// Workers returns the workers whose instance, host or labels contain the text. If exact is
// true, it returns the instances with that name.
func (s *Service) Workers(ctx context.Context, text string, exact bool, offset int) (p WorkerPage, err error) {
	f, err := s.follow(ctx)
	if err != nil {
		return p, err
	}
	f.with(func(x *index) { p.Workers = x.workers(time.Now()) })
	p.Workers = slices.DeleteFunc(p.Workers, func(w WorkerRow) bool {
		if exact {
			return !isWorker(w.Instance, text)
		}
		about := w.Instance + " " + w.Host + " " + w.State
		for key, value := range w.Labels {
			about += " " + key + "=" + value
		}
		return !strings.Contains(strings.ToLower(about), strings.ToLower(text))
	})
	p.Total, p.States = len(p.Workers), make(map[string]int)
	for _, w := range p.Workers {
		p.States[w.State]++
	}
	p.Workers = page(p.Workers, offset, workersPerPage)
	return p, nil
}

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
	slices.SortFunc(rows, func(a, b WorkerRow) int {
		return cmp.Or(boolInt(b.isSick())-boolInt(a.isSick()), cmp.Compare(a.Instance, b.Instance))
	})
	return rows
}

func (w WorkerRow) isSick() bool {
	return w.State == ops.WorkerUnhealthy || w.State == ops.WorkerSuspect || w.State == ops.WorkerQuarantined
}
