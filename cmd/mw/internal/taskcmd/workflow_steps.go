package taskcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// cutStep parses an argument of the form ID/STEP.
func cutStep(arg string) (workflow task.ID, step string, ok bool) {
	number, step, _ := strings.Cut(arg, "/")
	workflow, err := task.ParseID(number)
	return workflow, step, err == nil && step != "" && !strings.HasPrefix(arg, "-")
}

// stepsOf returns the selected steps of t, or none if t is not a workflow.
func stepsOf(c *cli.Context, client ops.Queue, t ops.Task, q ops.StepQuery) (ops.StepList, error) {
	if t.Spec.Workflow == nil {
		return ops.StepList{}, nil
	}
	return client.FindSteps(c.Context, t.ID, q)
}

// stepText names the workflow and step that a task belongs to, or returns "".
func stepText(spec task.Spec) string {
	if spec.StepOf == "" {
		return ""
	}
	return fmt.Sprintf("%s of workflow %s", spec.Step, spec.StepOf)
}

// stepJSON is the JSON output for a workflow's step.
type stepJSON struct {
	Name string `json:"name"`
	view.TaskJSON
	Reused bool          `json:"reused,omitempty"`
	Took   task.Duration `json:"took,omitzero"`

	ReusedElements int `json:"reused_elements,omitempty"`
}

func newStepsJSON(steps []ops.Step, env bool) (all []stepJSON) {
	for _, s := range steps {
		all = append(all, stepJSON{s.Name, view.NewTaskJSON(s.Task, env), s.Reused, s.Took, s.ReusedElements})
	}
	return all
}

// maxStepRows is the number of steps that the table of "mw status" shows.
const maxStepRows = ops.NotableSteps

// printSteps prints a table of a workflow's steps. If there are too many, it prefers the steps that
// are running or have failed.
func printSteps(c *cli.Context, client ops.Queue, workflow ops.Task, steps ops.StepList) error {
	if len(steps.Steps) == 0 {
		return nil
	}
	rows := slices.Clone(steps.Steps)
	if steps.Total > maxStepRows {
		rank := map[ops.Group]int{ops.GroupFailed: -3, ops.GroupActive: -2, ops.GroupWaiting: -1}
		slices.SortStableFunc(rows, func(a, b ops.Step) int { return rank[a.Task.Group] - rank[b.Task.Group] })
		rows = rows[:min(len(rows), maxStepRows)]
		defer console.Notef("%d of %d steps listed; -o json lists all", len(rows), steps.Total)
	}
	tw, now := console.NewTable(c.App.Writer), time.Now()
	fmt.Fprintln(tw, "\nSTEP\tID\tSTATE\tTOOK\tDETAILS")
	for _, s := range rows {
		took := "-"
		if s.Took > 0 {
			took = console.FormatDuration(time.Duration(s.Took))
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\n", console.Sanitize(console.Abbreviate(s.Name, 40)), s.Task.ID.Short(),
			console.Sanitize(console.Abbreviate(view.StateText(s.Task, now), 20)), took, console.Sanitize(stepDetails(s)))
	}
	printStepWarnings(tw, steps)
	isReplaced := strings.HasPrefix(workflow.Last.Error, "replaced by ") // by a debounced submit
	isUnsuccessful := workflow.Group == ops.GroupFailed || workflow.Group == ops.GroupClosed && !isReplaced
	if isUnsuccessful && !ops.IsRepaired(c.Context, client, workflow.ID) {
		fmt.Fprintf(tw, "\n%s\n", view.ResumeHint(workflow.ID))
	}
	return tw.Flush()
}

// printStepWarnings prints the steps' warnings in full, because the table shortens or omits them.
func printStepWarnings(w io.Writer, steps ops.StepList) {
	warned := slices.DeleteFunc(slices.Clone(steps.Steps), func(s ops.Step) bool { return s.Task.Last.Warning == "" })
	if len(warned) > 0 {
		fmt.Fprintln(w)
	}
	for _, s := range warned[:min(len(warned), maxStepRows)] {
		text := fmt.Sprintf("warning: %s (%s): %s", s.Name, s.Task.ID.Short(), s.Task.Last.Warning)
		fmt.Fprintln(w, console.Sanitize(console.Abbreviate(text, maxWarningText)))
	}
	if more := max(0, len(warned)-maxStepRows) + steps.OmittedWarnings; more > 0 {
		fmt.Fprintf(w, "%d more steps have warnings\n", more)
	}
}

func stepDetails(s ops.Step) string {
	var parts []string
	switch t := s.Task; {
	case t.Last.SkippedFor != "" && t.Last.SkippedFor == t.ID:
		parts = append(parts, console.Abbreviate(t.Last.Error, 80))
	case t.Last.SkippedFor != "" && t.Elements != nil:
		parts = append(parts, view.ElementsText(t)+" because of "+t.Last.SkippedFor.Short())
	case t.Last.SkippedFor != "":
		parts = append(parts, "because of "+t.Last.SkippedFor.Short())
	case view.ElementsText(t) != "":
		parts = append(parts, view.ElementsText(t))
	case t.Last.Error+t.Last.Warning != "":
		parts = append(parts, console.Abbreviate(t.Last.Error+t.Last.Warning, 80))
	case t.Group == ops.GroupDone && t.Spec.AwaitsItems():
		parts = append(parts, "no items")
	case t.Exit != nil && *t.Exit != 0:
		parts = append(parts, "exit code "+view.ExitText(t.Exit))
	}
	if s.Task.Spec.AllowFailure && s.Task.Group == ops.GroupFailed {
		parts = append(parts, "allowed failure")
	}
	if s.ReusedElements > 0 {
		parts = append(parts, fmt.Sprintf("%d more done in earlier runs", s.ReusedElements))
	}
	if s.Reused {
		parts = append(parts, "reused")
	}
	if len(parts) == 0 {
		return "-"
	}
	return strings.Join(parts, "; ")
}

// stepPollInterval is how often "mw logs --follow" checks whether the master has created a workflow's
// steps or a fan-out's elements.
const stepPollInterval = 250 * time.Millisecond

// showManagedLogs prints the output of a workflow, and returns false for any other task. With --follow,
// it first waits until the master has created a workflow's steps or a fan-out's elements.
func showManagedLogs(c *cli.Context, client ops.Queue, id task.ID, out *logOutput) (handled bool, err error) {
	for {
		found, err := client.Lookup(c.Context, []task.ID{id})
		if err != nil || len(found) == 0 {
			return false, err
		}
		t := found[0]
		list, err := stepsOf(c, client, t, ops.StepQuery{})
		switch {
		case err != nil:
			return true, err
		case len(list.Steps) > 0:
			return true, showStepLogs(c, client, list.Steps, out)
		case t.Spec.Workflow != nil && t.Group == ops.GroupDone:
			return true, fmt.Errorf("the history has not kept the list of steps of %s: %w", id, submit.ErrNoTask)
		case t.Spec.Workflow == nil && !t.Spec.AwaitsItems() || !t.Ended.IsZero() || !c.Bool("follow"):
			return false, nil
		case !interrupt.Sleep(c.Context, stepPollInterval):
			return true, c.Context.Err()
		}
	}
}

// showStepLogs prints the output of each step that has started. With --follow, it waits for each step
// in turn.
func showStepLogs(c *cli.Context, client ops.Queue, steps []ops.Step, out *logOutput) error {
	code := 0
	for _, s := range steps {
		t := s.Task
		hasRun := t.Attempts > 0 && (t.Last.SkippedFor == "" || t.Last.Worker != "") || t.Group == ops.GroupActive || t.Elements != nil || t.State == ops.StateDeleted
		if !hasRun && (!c.Bool("follow") || !t.Ended.IsZero()) {
			continue
		}
		console.Notef("output of step %s (%s):", s.Name, t.ID.Short())
		err := showLogs(c, client, t.ID, s.ReusedElements > 0, out)
		if c.Context.Err() != nil {
			return err
		}
		code = cmp.Or(noteFailure(err), code)
	}
	return cmdline.Exit(code)
}
