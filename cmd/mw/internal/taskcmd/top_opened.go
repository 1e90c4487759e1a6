package taskcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/tools/top"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// maxOpenedElements limits the failed elements, and the other elements, of an opened array.
const maxOpenedElements = 500

// openedSheet defines the table with the steps of a workflow or the elements of an array.
func (w *dashboard) openedSheet() top.Sheet {
	return top.Sheet{
		Name: "opened", Empty: "Press Enter on an array or a workflow to list its elements or steps here.",
		Columns: []top.Column{
			{Title: "ID", Right: true}, {Title: "STATE", Most: 20}, {Title: "TOOK", Right: true}, {Title: "WORKER", Most: 24, Rare: true, From: 100},
			{Title: "INTERRUPTED", Most: 56, Rare: true}, errorColumn, {Title: "STEP OR VALUE"},
		},
		Actions: []top.Action{
			{Key: top.KeyEnter, Help: "output", Page: true, Do: w.output, Open: w.open, To: topOpened},
			{Key: "R", Help: "resume all", Ask: "Resume the array or workflow of %s?", Do: w.resumeOpened},
		},
	}
}

// open selects a row for the table of [dashboard.openedSheet], if the row is an array or a workflow.
func (w *dashboard) open(row top.Row) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	id := task.ID(row.ID)
	if w.openable[id] {
		w.opened = id
	}
	return w.openable[id]
}

// pollOpened returns the rows of the opened array or workflow. The tasks are those of the other tables.
func (w *dashboard) pollOpened(ctx context.Context, tasks []ops.Task) (rows top.Rows) {
	w.mu.Lock()
	id := w.opened
	w.mu.Unlock()
	var steps []ops.Step
	if id != "" {
		var err error
		if steps, err = w.client.Steps(ctx, id); errors.Is(err, submit.ErrNoWorkflow) {
			rows, err = w.elementRows(ctx, id)
		} else {
			rows = stepRows(id, steps)
		}
		if err != nil {
			rows.Note = err.Error()
		}
	}
	openable := make(map[task.ID]bool)
	add := func(t ops.Task) { openable[t.ID] = t.Spec.Workflow != nil || t.Spec.Array != nil || t.Elements != nil }
	for _, t := range tasks {
		add(t)
	}
	for _, s := range steps {
		add(s.Task)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.openable = openable
	return rows
}

func stepRows(id task.ID, steps []ops.Step) top.Rows {
	rows := top.Rows{Note: "steps of workflow " + id.Short()}
	for i, s := range steps {
		t := s.Task
		rows.All = append(rows.All, top.Row{
			ID: string(t.ID), Name: "step " + s.Name, About: t.Command, Bad: t.Group == ops.GroupFailed,
			Cells: []top.Cell{
				{Text: t.ID.Short(), Order: float64(i)}, {Text: view.StateText(t, time.Now())}, durationCell(time.Duration(s.Took)),
				{Text: console.TruncateMiddle(t.Worker, 24)}, {}, {Text: t.Cause()}, {Text: view.ProgressText(t) + s.Name},
			},
		})
	}
	return rows
}

func durationCell(d time.Duration) top.Cell {
	if d <= 0 {
		return top.Cell{}
	}
	return top.Cell{Text: console.FormatDuration(d), Order: d.Seconds()}
}

// elementRows returns the first failed elements, followed by the other elements from the first
// unfinished element on. It merges the runs of a resumed array.
func (w *dashboard) elementRows(ctx context.Context, id task.ID) (rows top.Rows, err error) {
	repaired, err := ops.ReadRepairedArray(ctx, w.client, id)
	if err != nil {
		return rows, err
	}
	all, err := repaired.Select()
	if err != nil {
		return rows, err
	}
	shown := all.Head(maxOpenedElements)
	if rows.Count = ops.Count(all.Ranges); rows.Count > maxOpenedElements {
		for _, state := range []string{submit.StateWaiting, string(task.StatusFailed)} {
			some, err := repaired.Select(array.Selection{Task: id, State: state})
			if err != nil && !errors.Is(err, ops.ErrNoElements) {
				return rows, err
			}
			shown.Ranges = ops.MergeRanges(slices.Concat(shown.Ranges, some.Head(maxOpenedElements).Ranges))
		}
	}
	list, err := repaired.Elements(ctx, w.client, shown)
	if err != nil {
		return rows, err
	}
	var causes []ops.FailureGroup
	if slices.ContainsFunc(list.Elements, func(e ops.Element) bool { return task.Status(e.State).IsFailure() }) {
		if f, _ := w.client.ElementFailures(ctx, repaired.Decider); f != nil { // list.Warning reports unreachable workers.
			causes = f.Ways
		}
	}
	rows.Note = cmp.Or(list.Warning, fmt.Sprintf("%d of %d elements of array %s", len(list.Elements), rows.Count, id.Short()))
	cause := causesByNumber(causes)
	for i, e := range list.Elements {
		row := top.Row{ID: e.ID, Name: "element " + e.ID, About: e.Value, Bad: task.Status(e.State).IsFailure()}
		order, took := float64(i), time.Duration(0)
		if row.Bad {
			order -= float64(len(list.Elements))
		}
		if e.Record != nil {
			took = e.Record.Ended.Sub(e.Record.Started)
		}
		_, number, _ := strings.Cut(e.ID, ".")
		row.Cells = []top.Cell{
			{Text: e.ID, Order: order}, {Text: e.State}, durationCell(took), {Text: console.TruncateMiddle(e.Worker, 24)}, {Text: interruptedCell(e)},
			{Text: strings.ReplaceAll(cause[number], "{}", cmp.Or(e.Value, number))}, {Text: e.Value},
		}
		rows.All = append(rows.All, row)
	}
	return rows, nil
}

// causesByNumber maps the first element numbers of each group to the group's cause.
func causesByNumber(groups []ops.FailureGroup) map[string]string {
	causes := make(map[string]string)
	for _, g := range groups {
		left := 2 * maxOpenedElements
		for _, name := range g.Elements {
			s, err := array.ParseSelection(name)
			for n := s.First; err == nil && n <= s.Last && left > 0; n, left = n+1, left-1 {
				causes[strconv.Itoa(n)] = cmp.Or(g.Text, g.How)
			}
		}
	}
	return causes
}

// elementOutput prints the output of a finished element.
func (w *dashboard) elementOutput(ctx context.Context, name string, to io.Writer) error {
	which, err := array.ParseSelection(name)
	if err != nil {
		return err
	}
	s, err := w.client.Select(ctx, which.Task, which)
	if err != nil {
		return err
	}
	found := false
	_, err = w.client.ElementOutputs(ctx, s, func(e ops.ElementOutput, stdout, stderr io.Reader) error {
		found = true
		if _, err := io.Copy(to, io.MultiReader(stdout, stderr)); err != nil {
			return err
		}
		_, err := fmt.Fprintf(to, "--- %s\n", attemptText(e.Attempt))
		return err
	})
	if err == nil && !found {
		err = fmt.Errorf("element %s has not finished, or no worker has its output", name)
	}
	return err
}

// resumeOpened reruns what did not succeed in the opened array or workflow, and opens the new run.
func (w *dashboard) resumeOpened(ctx context.Context, _ top.Row, to io.Writer) error {
	w.mu.Lock()
	id := w.opened
	w.mu.Unlock()
	reruns, err := ops.RepairTask(ctx, w.client, id, retries.PlanRequest{})
	if len(reruns) == 0 {
		return cmp.Or(err, fmt.Errorf("nothing was submitted, because a retry of %s is running or has succeeded", id.Short()))
	}
	own := ops.OwnRerun(reruns)
	if own.As.ID == "" {
		fmt.Fprintf(to, "the dependents of task %s were resumed", id.Short())
		return err
	}
	w.mu.Lock()
	w.opened = own.As.ID
	w.mu.Unlock()
	fmt.Fprintf(to, "task %s was resumed as task %s", own.Of.Short(), own.As.ID.Short())
	return err
}
