package taskcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/submitcmd"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// ResumeCommand returns the "mw resume" command.
func ResumeCommand() *cli.Command {
	return &cli.Command{
		Name:      "resume",
		Usage:     "repair a workflow, array or task that did not succeed",
		UsageText: "mw resume [flags] ID…",
		Description: `Submits again the steps, array elements and tasks that did not succeed, and
everything that depends on them, and prints the new IDs. All other work is
reused. Holds and start times stay in effect.

A workflow gets a new run with one new ID. Resuming a step resumes its workflow.
You can resume the same ID repeatedly; mw continues from the newest run.
A scheduled run is refused if a backfill has repaired its time, or is doing so.
It keeps its old definition, unless you pass --current.

New values for resources apply to the tasks that failed or were cancelled, and
to the steps that --from or --file selects. The exit code is 1 if the task has
not finished. If everything has succeeded, mw resume prints no ID and exits 0.

With --wait, mw resume behaves like the original "mw submit" or "mw each": it
prints the new run's output instead of its ID, and exits with its exit code.
Ctrl-C cancels the new run. It does not wait for dependents outside a workflow.

Examples:
   mw resume --wait 42
   mw resume --fetch out 42        also download the files of all runs
   mw resume --dry-run 42
   mw resume --file fixed.yaml 42
   mw resume --current 42          after "mw cron apply" has corrected a step
   mw resume --wait --mem 16G --timeout 2h 42`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "wait", Usage: "wait for the new run, print its output, and exit with its exit code"},
			&cli.StringFlag{Name: "fetch", Usage: "like --wait, and download the files of a task, or of all runs of an array, into `DIR`, overwriting existing files"},
			&cli.BoolFlag{Name: "dry-run", Usage: "print the plan instead of submitting anything"},
			&cli.StringSliceFlag{Name: "from", Usage: "also rerun `STEP` and everything that depends on it, or a durable function's failed step; repeatable"},
			&cli.StringFlag{Name: "file", Usage: "use the corrected workflow in `FILE`, and also rerun its changed steps"},
			&cli.BoolFlag{Name: "current", Usage: "use the present definition of the run's schedule, and also rerun its changed steps"},
			&cli.StringSliceFlag{Name: "param", KeepSpace: true, Usage: "with --file, change the workflow parameter `K=V`; repeatable"},
			submitcmd.ScratchFlag(),
		}, submitcmd.ChangeFlags(), cmdline.GlobalFlags()),
		Action: resume,
	}
}

func resume(c *cli.Context) (err error) {
	how := retries.PlanRequest{From: c.StringSlice("from"), Current: c.Bool("current"), DryRun: c.Bool("dry-run")}
	waits := c.Bool("wait") || c.IsSet("fetch")
	switch how.Changes, err = submitcmd.ReadChanges(c); {
	case err != nil:
		return err
	case c.IsSet("param") && !c.IsSet("file"):
		return cmdline.Usagef(c, "--param needs --file")
	case c.IsSet("scratch") && !c.IsSet("file"):
		return cmdline.Usagef(c, "--scratch needs --file")
	case c.IsSet("file") && how.Current:
		return cmdline.Usagef(c, "--file cannot be used with --current")
	case c.IsSet("file") && c.NArg() > 1:
		return cmdline.Usagef(c, "--file takes one ID, because each run has its own parameters")
	case waits && how.DryRun:
		return cmdline.Usagef(c, "--wait and --fetch cannot be used with --dry-run")
	case waits && c.NArg() > 1:
		return cmdline.WithHint(cmdline.Usagef(c, "--wait and --fetch take one ID"), "to wait for several, use: mw wait $(mw resume ID…)")
	}
	ids, client, err := openTasks(c, 0)
	if err != nil {
		return err
	}
	defer client.Close()
	if c.IsSet("file") {
		if how.File, err = readCorrection(c, client, ids[0]); err != nil {
			return err
		}
	}
	for _, id := range ids {
		noteLaterEffects(c.Context, client, id, how.From)
	}
	if waits {
		return resumeAndWait(c, client, ids[0], how)
	}
	return submitResume(c, client, ids, how, func(r ops.Rerun) error { return foreground.Detach(c, r.As) })
}

// resumeAndWait implements --wait and --fetch.
func resumeAndWait(c *cli.Context, client ops.Queue, id task.ID, how retries.PlanRequest) error {
	t, err := client.Describe(c.Context, id, ops.Lookups{})
	if err != nil {
		return err
	}
	if err := submitcmd.CheckResumeFetch(c, t.Task); err != nil {
		return err
	}
	signals, stop := foreground.NotifySignals(c)
	defer stop()
	var reruns []ops.Rerun
	err = submitResume(c, client, []task.ID{id}, how, func(r ops.Rerun) error {
		reruns = append(reruns, r)
		console.Notef("resumed %s as %s", r.Of, r.As.ID)
		return nil
	})
	mustCancel := c.Context.Err() != nil && len(reruns) > 0 // The wait cancels the new run.
	if err != nil && !mustCancel {
		return err
	}
	return submitcmd.AttachResumed(c, client, signals, t.Task, reruns)
}

// submitResume resumes the tasks, or prints the plan of a dry run. The announce function receives each new task.
func submitResume(c *cli.Context, client ops.Queue, ids []task.ID, how retries.PlanRequest, announce func(ops.Rerun) error) error {
	var plan []retries.Decision
	var failed error
	var planned []ops.Rerun
	reusesUploads := false
	err := client.ResumeMany(c.Context, ids, how, func(r ops.Rerun, err error) {
		if r.As.ID != "" {
			err = cmp.Or(err, announce(r)) // The ID is printed even after an error.
			notePlan(r)
		}
		switch {
		case err == nil:
			plan, reusesUploads = append(plan, r.Plan...), reusesUploads || r.ReusesUploads
			planned = append(planned, r)
		case failed != nil || errors.Is(err, submit.ErrSucceeded):
			console.Notef("%s", cmdline.ErrorText(err))
		default:
			failed = err
		}
	})
	if reusesUploads {
		console.Notef("reusing the files that were uploaded for the original; if you have changed them, submit again instead")
	}
	if how.DryRun && len(plan) > 0 {
		err = cmp.Or(err, planListing(plan).Print(c))
		for _, r := range planned {
			noteReuseAcrossTeardown(r)
		}
	}
	noteScheduleChanges(planned)
	err = cmp.Or(err, failed)
	switch _, invalid := errors.AsType[ops.InvalidError](err); {
	case invalid:
		return cmdline.Usagef(c, "%v", err)
	case errors.Is(err, submit.ErrNotEnded):
		return &cmdline.Failure{Err: err, Code: 1}
	case errors.Is(err, ops.ErrWouldSkip):
		return cmdline.WithHint(err, "resume the dependency instead")
	}
	return err
}

// noteScheduleChanges reports the parts of a schedule's present definition that the new runs do not use.
func noteScheduleChanges(reruns []ops.Rerun) {
	outdated := make(map[string][]string) // the resumed IDs, by schedule
	var keptParams []string
	for _, r := range reruns {
		if r.ChangedSchedule != "" {
			outdated[r.ChangedSchedule] = append(outdated[r.ChangedSchedule], r.Of.Short())
		}
		keptParams = append(keptParams, r.KeptParams...)
	}
	for _, name := range slices.Sorted(maps.Keys(outdated)) {
		const format = "warning: the schedule %s has changed, and this resume keeps the old definition; to use the present definition: mw resume --current %s"
		console.Notef(format, name, strings.Join(outdated[name], " "))
	}
	submitcmd.NoteKeptParams(keptParams)
}

// noteLaterEffects prints the plan for a failed step of a durable function that --from runs again.
// The resume itself reports any error.
func noteLaterEffects(ctx context.Context, client ops.Queue, id task.ID, from []string) {
	if len(from) == 0 {
		return
	}
	l, _ := client.Journal(ctx, id)
	keys, _ := durable.FindFailures(l.Entries, from)
	for _, key := range keys {
		var later []string
		at := slices.IndexFunc(l.Entries, func(e journal.Entry) bool { return e.Key == key })
		for _, e := range l.Entries[at+1:] {
			if e.Done && !e.Cancelled && (e.Kind == journal.Step || e.IsAnnounced()) {
				later = append(later, e.Label())
			}
		}
		const maxListed = 5
		if len(later) > maxListed {
			later = append(later[:maxListed], "more")
		}
		if len(later) > 0 {
			console.Notef("%s: %s runs again, and these later calls stay in effect: %s", id, key.Label(), strings.Join(later, ", "))
		}
	}
}

// readCorrection reads --file with the parameters of the workflow's newest run.
func readCorrection(c *cli.Context, client ops.Queue, id task.ID) (*task.Spec, error) {
	for {
		t, err := client.Describe(c.Context, id, ops.Lookups{Retry: true})
		switch next := cmp.Or(t.Spec.StepOf, t.RetriedAs); {
		case err != nil:
			return nil, err
		case t.Spec.Workflow == nil && t.Spec.StepOf == "":
			return nil, cmdline.Usagef(c, "--file corrects a workflow, but %s is not a workflow", id)
		case t.Spec.Workflow != nil && t.RetriedAs == "":
			return submitcmd.ReadCorrection(c, client, t.Spec)
		default:
			id = next
		}
	}
}

// notePlan reports the parts of a resume or retry that the user may not expect.
func notePlan(r ops.Rerun) {
	for _, d := range r.Plan {
		target := r.As.ID.Short()
		if d.Task != r.Of {
			target += "/" + d.Name
		}
		if d.Repeats && d.Conditional {
			console.Notef("%s may run again, unless a condition skips it: %s", d.Name, d.Reason)
		} else if d.Repeats {
			console.Notef("%s runs again: %s", d.Name, d.Reason)
		}
		if d.Action == retries.ActionDrop {
			console.Notef("%s is dropped: %s", d.Name, d.Reason)
		}
		if d.Held {
			console.Notef(`%s is held until "mw release %[1]s"`, target)
		}
		if !d.At.IsZero() {
			console.Notef("%s waits until %s", target, d.At.Local().Format(time.DateTime))
		}
	}
	noteReuseAcrossTeardown(r)
}

// noteReuseAcrossTeardown names the reused steps whose work a teardown may have removed, and the remedies.
func noteReuseAcrossTeardown(r ops.Rerun) {
	type scope struct{ setup, teardown string }
	var scopes []scope
	steps, total := make(map[scope][]string), 0
	for _, d := range r.Plan {
		if d.Setup == "" {
			continue
		}
		s, name := scope{d.Setup, d.Teardown}, d.Name
		if d.Action == retries.ActionComplete {
			name += fmt.Sprintf(" (%d of %d elements)", d.ReusedElements, d.ReusedElements+d.Elements)
		}
		if steps[s] == nil {
			scopes = append(scopes, s)
		}
		steps[s] = append(steps[s], name)
		total++
	}
	for _, s := range scopes {
		console.Notef(`reusing work that ran between %s and its teardown %s: %s; `+
			`if %[2]s removes that work, use "mw resume --from STEP %[4]s", or list the step under undoes`,
			s.setup, s.teardown, strings.Join(steps[s], ", "), r.Of.Short())
	}
	if r.As.ID != "" && total == ops.MaxAcrossTeardown {
		console.Notef("only the first %d such steps are named", total)
	}
}

func planListing(plan []retries.Decision) cmdline.Listing[retries.Decision] {
	return cmdline.Listing[retries.Decision]{
		Rows:   plan,
		Header: []string{"NAME", "ID", "ACTION", "REASON"},
		Cells: func(d retries.Decision) []string {
			if d.Conditional {
				d.Reason += "; a condition may skip it"
			}
			if d.Setup != "" {
				d.Reason += "; ran between " + d.Setup + " and " + d.Teardown
			}
			if d.Held {
				d.Reason += "; held"
			}
			if !d.At.IsZero() {
				d.Reason += "; waits until " + d.At.Local().Format(time.DateTime)
			}
			return []string{d.Name, cmp.Or(d.Task.Short(), "-"), string(d.Action), d.Reason}
		},
		ID: func(d retries.Decision) string { return string(d.Task) },
	}
}
