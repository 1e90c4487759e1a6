package web

import (
	"cmp"
	"net/http"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// maxWorkerTasks is the maximum number of task IDs in a workerRow.
const maxWorkerTasks = 20

// A workerRow is one entry of /page/workers.
type workerRow struct {
	Instance string            `json:"instance"`
	Name     string            `json:"name"`
	State    string            `json:"state"` // Copied from [ops.Worker].Activity.
	Label    string            `json:"label"` // Copied from [ops.Worker].State. The UI displays it.
	Slots    int               `json:"slots"`
	Tasks    []task.ID         `json:"tasks"` // The first few assigned tasks.
	Load     int               `json:"load"`  // The number of assigned tasks.
	Since    time.Time         `json:"since,omitzero"`
	Queues   []string          `json:"queues,omitempty"` // Empty if the worker serves all queues.
	Labels   map[string]string `json:"labels,omitempty"`
}

func (p *Page) workers(r *http.Request) (any, error) {
	workers, err := p.queue.Workers(r.Context())
	rows := make([]workerRow, len(workers))
	for i, w := range workers {
		rows[i] = workerRow{
			Instance: w.Instance, Name: w.Name, State: w.Activity, Label: w.State, Slots: w.Slots, Load: len(w.Tasks),
			Tasks: w.Tasks[:min(len(w.Tasks), maxWorkerTasks)], Since: w.Since, Queues: w.Queues, Labels: w.Labels,
		}
	}
	return rows, err
}

func (p *Page) queues(r *http.Request) (any, error) {
	queues, counted, err := p.queue.Queues(r.Context())
	if err != nil {
		return nil, err
	}
	limits, limitsCounted, err := p.queue.Limits(r.Context())
	return map[string]any{"queues": queues, "counted": counted, "limits": limits, "limitsCounted": limitsCounted}, err
}

// A scheduleRow is one entry of /page/schedules.
type scheduleRow struct {
	Name    string    `json:"name"`
	Cron    string    `json:"cron"`
	Zone    string    `json:"zone"`
	Paused  bool      `json:"paused"`
	State   string    `json:"state"`
	Next    time.Time `json:"next,omitzero"`
	Last    *taskRow  `json:"last,omitempty"` // The schedule's most recent task.
	Error   string    `json:"error,omitempty"`
	Command string    `json:"command"`
}

func (p *Page) schedules(r *http.Request) (any, error) {
	schedules, err := p.queue.Schedules(r.Context())
	rows := make([]scheduleRow, len(schedules))
	for i, s := range schedules {
		rows[i] = newScheduleRow(s)
	}
	return rows, err
}

func newScheduleRow(s ops.Schedule) scheduleRow {
	row := scheduleRow{Name: s.Name, Cron: s.Cron, Zone: s.Zone, Paused: s.Paused, State: s.State, Error: cmp.Or(s.Broken, s.Error), Command: s.Command}
	if len(s.Next) > 0 {
		row.Next = s.Next[0]
	}
	if s.Task != nil {
		row.Last = new(newTaskRow(*s.Task))
	}
	return row
}
