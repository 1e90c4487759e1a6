package web

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	tasksPerPage    = 50
	maxCommandRunes = 500 // Longer commands are truncated.
)

// A taskRow is one entry of /page/tasks. Its fields come from [ops.Task].
type taskRow struct {
	ID        task.ID       `json:"id"`
	State     string        `json:"state"` // Copied from [ops.Task].Phase.
	Label     string        `json:"label"`
	Group     ops.Group     `json:"group"`
	Worker    string        `json:"worker,omitempty"`
	Queue     string        `json:"queue"`
	Attempts  int           `json:"attempts"`
	Exit      *int          `json:"exit,omitempty"`
	Submitted time.Time     `json:"submitted"`
	Ended     time.Time     `json:"ended,omitzero"`
	Next      time.Time     `json:"next,omitzero"`
	RetriedAs task.ID       `json:"retriedAs,omitempty"`
	Name      string        `json:"name,omitempty"`
	Command   string        `json:"command"`
	Elements  *array.Counts `json:"elements,omitempty"`
	Running   int           `json:"running,omitempty"` // The number of running elements.
	Progress  string        `json:"progress,omitempty"`
}

func newTaskRow(t ops.Task) taskRow {
	row := taskRow{
		ID: t.ID, State: t.Phase, Label: t.Label, Group: t.Group, Worker: t.Worker, Queue: t.Spec.QueueName(), Attempts: t.Attempts,
		Exit: t.Exit, Submitted: t.Submitted, Ended: t.Ended, Next: t.Next, RetriedAs: t.RetriedAs,
		Name: t.Spec.Name, Command: t.Command, Elements: t.Elements, Running: t.ElementsRunning,
	}
	if runes := []rune(row.Command); len(runes) > maxCommandRunes {
		row.Command = string(runes[:maxCommandRunes]) + "…"
	}
	if t.Progress != nil {
		row.Progress = t.Progress.String()
	}
	return row
}

// parseID parses a task ID from a request.
func parseID(text string) (task.ID, error) {
	id, err := task.ParseID(text)
	if err != nil {
		return "", ops.InvalidError(err.Error())
	}
	return id, nil
}

// tasks serves one page of tasks, newest first. The query parameters "state", "name" and "queue"
// filter the tasks, and "before" is the pagination cursor.
func (p *Page) tasks(r *http.Request) (_ any, err error) {
	params := r.URL.Query()
	query := submit.Query{
		Limit: tasksPerPage, Name: params.Get("name"), Queue: params.Get("queue"), NoControl: true, Workflows: true, Brief: true,
		States: slices.DeleteFunc(params["state"], func(s string) bool { return s == "" }),
	}
	if before := params.Get("before"); before != "" {
		if query.Before, err = parseID(before); err != nil {
			return nil, err
		}
	}
	l, err := p.queue.List(r.Context(), query)
	rows := make([]taskRow, len(l.Tasks))
	for i, t := range l.Tasks {
		rows[i] = newTaskRow(t)
	}
	return map[string]any{"tasks": rows, "total": l.Total, "read": l.Read, "next": l.Next}, err
}

// A taskPage is the response of /page/task.
type taskPage struct {
	taskRow
	Details  [][2]string  `json:"details"` // The task's settings, as pairs of name and value.
	Tries    []attemptRow `json:"tries"`
	Reasons  []reasonRow  `json:"reasons"`          // Why the task is waiting.
	Before   *int         `json:"before,omitempty"` // The number of tasks ahead in the queue.
	Hook     task.ID      `json:"hook,omitempty"`
	CanRetry bool         `json:"canRetry"`
}

// A reasonRow is one reason why a task is waiting.
type reasonRow struct {
	Text string `json:"text"`
	Page string `json:"page,omitempty"` // A link to the page that shows the cause, such as "#/queues".
}

func newReasonRow(r ops.Reason, waiting task.ID) reasonRow {
	switch {
	case r.Task != "" && r.Task != waiting:
		return reasonRow{r.Text, "#/task?id=" + r.Task.Short()}
	case r.Topic != "":
		return reasonRow{r.Text, "#/" + r.Topic}
	}
	return reasonRow{Text: r.Text}
}

// An attemptRow is one attempt on a task's timeline.
type attemptRow struct {
	Number  int       `json:"number"`
	Worker  string    `json:"worker"`
	Started time.Time `json:"started,omitzero"`
	Ended   time.Time `json:"ended,omitzero"` // Zero while the attempt is running.
	How     string    `json:"how"`
	Bad     bool      `json:"bad"`
	Error   string    `json:"error,omitempty"`
	Bytes   int64     `json:"bytes"`
}

func (p *Page) task(r *http.Request) (any, error) {
	id, err := parseID(r.URL.Query().Get("id"))
	if err != nil {
		return nil, err
	}
	t, err := p.queue.Describe(r.Context(), id, ops.Lookups{Retry: true, Pending: true})
	if err != nil {
		return nil, err
	}
	page := taskPage{
		taskRow: newTaskRow(t.Task), Details: specFields(t.Spec), Tries: []attemptRow{}, Reasons: []reasonRow{},
		Before: t.Before, Hook: t.Hook, CanRetry: t.CanRetry,
	}
	for _, reason := range t.Reasons {
		page.Reasons = append(page.Reasons, newReasonRow(reason, id))
	}
	for _, a := range t.Runs {
		page.Tries = append(page.Tries, attemptRow{
			Number: a.Number, Worker: a.Worker, Started: a.Started, Ended: a.Ended, How: a.How(),
			Bad: a.Outcome != task.OutcomeDone && a.Awaits == "", Error: a.Error, Bytes: a.StdoutBytes + a.StderrBytes,
		})
	}
	if c := t.Current; c != nil && t.Spec.Array == nil {
		page.Tries = append(page.Tries, attemptRow{Number: c.Number, Worker: c.Worker, Started: cmp.Or(c.Assigned, c.Cancelled), How: t.Phase})
	}
	return page, nil
}

// specFields lists the settings of a spec for display. It omits the values of environment variables.
func specFields(s task.Spec) [][2]string {
	all := [][2]string{}
	add := func(name, text string) {
		if text != "" && text != "0" && text != "0s" {
			all = append(all, [2]string{name, text})
		}
	}
	add("directory", s.Dir)
	for i, name := range slices.Sorted(maps.Keys(s.Env)) {
		if i == 0 {
			add("variables", name)
		} else {
			all[len(all)-1][1] += " " + name
		}
	}
	add("secrets", strings.Join(slices.Sorted(maps.Values(s.Secrets)), " "))
	add("image", s.Image)
	add("timeout", time.Duration(s.Timeout).String())
	add("priority", fmt.Sprint(s.Priority))
	add("retries", fmt.Sprint(s.Retries))
	for _, name := range slices.Sorted(maps.Keys(s.Needs)) {
		add("needs", fmt.Sprint(name, "=", s.Needs[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(s.On)) {
		add("on", name+"="+s.On[name])
	}
	for _, a := range s.After {
		add("after", a.Task.Short())
	}
	add("schedule", s.Schedule)
	add("retry of", cmp.Or(s.RetryOf, s.RetryRoot).Short())
	add("hook of", s.HookOf.Short())
	return all
}
