package taskcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// mergesRuns reports whether the arguments of a command that reads an array stand for all of the array's runs.
func mergesRuns(c *cli.Context) bool {
	return !hasFilters(c) && (countsRetries(c, 0) || namesStep(c.Args().First()))
}

// widenRetry handles an array that may retry only some elements of an earlier array. If merge is true,
// it returns the earlier array, whose merged results include the retry. Otherwise, or if the runs
// cannot be merged, it prints a notice and returns s. It fails if the arguments stand for all runs, and one is gone.
func widenRetry(c *cli.Context, client ops.Queue, s ops.Selection, merge bool) (ops.Selection, error) {
	whole, gone, err := ops.WholeArray(c.Context, client, s)
	if err != nil {
		return s, err
	}
	if gone != "" && (merge || countsRetries(c, 0)) {
		err := fmt.Errorf("%s retries only some elements of %s, whose elements are no longer stored", whole.ID, gone)
		return s, cmdline.WithHint(err, `"mw %s %s" reads only the elements of that retry`, c.Command.Name, whole.ID.Short())
	}
	if gone != "" {
		console.Notef("%s may hold only some elements: it retries %s, whose elements are no longer stored", whole.ID, gone)
	}
	if whole.ID == s.ID {
		return s, nil
	}
	o, err := client.Outcome(c.Context, whole.ID)
	if err != nil {
		return s, err
	}
	name := c.Command.Name
	hint := `; "mw ` + name + ` --with-retries ` + s.ID.Short() + `" prints all elements`
	if o.Succeeded() && o.Decider == whole.ID { // The merged results of a successful array omit its retries.
		hint = `; "mw ` + name + ` ` + whole.ID.Short() + `" prints the earlier ` + name
	} else if merge {
		return whole, nil
	}
	console.Notef("%s is a retry that holds only %d of %d elements%s", s.ID, ops.Count(s.Ranges), ops.Count(whole.Ranges), hint)
	return s, nil
}

// chooseRun returns the run that a command reads for the task that its argument names. With --with-retries, that
// is the repaired run. Otherwise it is the task itself, and a notice names any repair.
func chooseRun(c *cli.Context, client ops.Queue, id task.ID) (task.ID, error) {
	if !c.Bool("with-retries") && (hasFilters(c) || countsRetries(c, 0)) {
		return id, nil
	}
	repaired, err := repairedStep(c, client, id)
	if err == nil && c.Bool("with-retries") && !hasFilters(c) {
		repaired, err = followLaterRuns(c.Context, client, repaired)
	}
	if err != nil {
		return id, err
	}
	o, err := client.Outcome(c.Context, repaired)
	if err == nil && (!o.IsArray || o.Superseded && o.Elements == nil) {
		repaired = o.Decider
	}
	repaired = cmp.Or(o.Current, repaired)
	if c.Bool("with-retries") {
		return repaired, err
	}
	if repaired != id || err == nil && len(o.Retries()) > 0 && !mergesRuns(c) {
		console.Notef("%s was resumed or retried; --with-retries selects the repaired run", id)
	}
	return id, nil
}

// followLaterRuns returns the newest run of a workflow or step. A success is final, so if only the earlier run has
// succeeded, it prints a warning and returns id.
func followLaterRuns(ctx context.Context, client ops.Queue, id task.ID) (task.ID, error) {
	newest, err := ops.NewestRun(ctx, client, id)
	if err != nil || newest == id {
		return id, err
	}
	later, err := client.Outcome(ctx, newest)
	if err != nil || later.Succeeded() {
		return newest, err
	}
	if own, err := client.Outcome(ctx, id); err != nil || !own.Succeeded() {
		return newest, err
	}
	state := cmp.Or(string(later.Status), "unfinished")
	console.Notef("warning: %s has succeeded, but its later run %s is %s; to use that run, pass its ID", id, newest, state)
	return id, nil
}

// repairedStep returns the counterpart of ID/STEP in the workflow's newest run. For any other argument, it returns id.
func repairedStep(c *cli.Context, client ops.Queue, id task.ID) (task.ID, error) {
	run, step, ok := cutStep(c.Args().First())
	for ok {
		t, err := client.Describe(c.Context, run, ops.Lookups{Retry: true})
		if run = t.RetriedAs; err != nil || run == "" {
			return id, err
		}
		switch newer, err := ops.FindStep(c.Context, client, run, step); {
		case err == nil:
			id = newer
		case !errors.Is(err, submit.ErrNoTask):
			return id, err
		}
	}
	return id, nil
}

// showArrayLogs prints the output of a whole array. If merge is true, it includes the array's other runs.
func showArrayLogs(c *cli.Context, client ops.Queue, s ops.Selection, merge bool, out *logOutput) error {
	if !merge {
		return elementSelection{s, client}.logs(c, out)
	}
	s, err := widenRetry(c, client, s, true)
	if err != nil {
		return err
	}
	parts, err := ops.SplitByRun(c.Context, client, s)
	for i := 0; i < len(parts) && (err == nil || errors.Is(err, foreground.ErrIncomplete)); i++ {
		err = cmp.Or(elementSelection{parts[i], client}.logs(c, out), err)
	}
	return err
}

// forRepairedElements applies a command to the runs that hold the selected elements.
func forRepairedElements(c *cli.Context, e elementSelection, do func(elementSelection) error) error {
	r, err := ops.ReadRepairedArray(c.Context, e.client, e.ID)
	if err != nil {
		return err
	}
	if len(r.Runs) == 1 {
		return do(e)
	}
	whole, err := e.client.Select(c.Context, r.Array)
	if err != nil {
		return err
	}
	whole.Ranges = e.Ranges
	if name := c.Command.Name; name == "results" || name == "files" { // These commands merge the runs themselves.
		if err := c.Set("with-retries", "true"); err != nil {
			return err
		}
		return do(elementSelection{whole, e.client})
	}
	parts, err := ops.SplitByRun(c.Context, e.client, whole)
	if err == nil && len(parts) == 0 {
		return do(e)
	}
	for _, part := range parts {
		err = cmp.Or(err, do(elementSelection{part, e.client}))
	}
	return err
}
