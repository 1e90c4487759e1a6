package taskcmd

import (
	"cmp"
	"errors"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/submitcmd"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// RetryCommand returns the "mw retry" command.
func RetryCommand() *cli.Command {
	return repairCommand(&cli.Command{
		Name:  "retry",
		Usage: "continue work that did not succeed, or run successful work again",
		Description: `Submits again the tasks, steps and array elements that did not succeed, and
everything that depends on them, and prints the new IDs. All other work is
reused, including the completed steps of a durable function. A failed step
continues its workflow. --from-start reuses nothing.

If an ID names successful work, all of that work runs again. Its dependents
do not. Filters select only unsuccessful work that has not been retried yet.
Without --state, they omit cancelled tasks.

The original task is unchanged, except that "mw ps" shows it as "retried". The
exit code is 1 if the work, or a retry of it, has not finished.

With --wait, mw behaves like the original "mw submit" or "mw each": it prints
the new run's output instead of its ID, and exits with its exit code. Ctrl-C
cancels the new run. It does not wait for dependents outside a workflow.

Examples:
   mw retry --state failed --since 2h    repair everything after a bad deploy
   mw retry --dry-run --handler shop.invoice
   mw retry --wait --mem 16G --timeout 2h 42
   mw retry --fetch out 42               also download the files of all runs
   mw retry --file fixed.yaml 42
   mw retry --current 42                 after "mw cron apply" has fixed a step
   mw retry 42.7                         one element of an array`,
	})
}

// ResumeCommand returns the "mw resume" command.
func ResumeCommand() *cli.Command {
	return repairCommand(&cli.Command{
		Name:  "resume",
		Usage: "like retry, but do nothing if the work has succeeded",
		Description: `Continues work that did not succeed, exactly as "mw retry" does. If everything
has succeeded, mw resume prints no ID and exits with 0, so a script can safely
repeat it.

Examples:
   mw resume --wait key=nightly-import
   mw resume --state failed --since 2h`,
	})
}

// repairCommand adds the flags and the action that retry and resume share.
func repairCommand(command *cli.Command) *cli.Command {
	failures := []string{
		string(task.StatusFailed), string(task.StatusTimedOut), string(task.StatusDead), string(task.StatusLost),
		string(task.StatusExpired), string(task.StatusSkipped),
	}
	sel := selector{
		needsName: true, workflows: true, states: append(slices.Clone(failures), string(task.StatusCancelled)),
		defaultStates: failures, prompt: "Run them again",
	}
	command.UsageText = "mw " + command.Name + " [flags] ID…\n   mw " + command.Name + " [flags] --state STATE | --since TIME | --name NAME | --all"
	command.Flags = slices.Concat([]cli.Flag{
		&cli.BoolFlag{Name: "wait", Usage: "wait for the new run, print its output, and exit with its exit code"},
		&cli.StringFlag{Name: "fetch", Usage: "like --wait, and download the files of a task, or of all runs of an array, into `DIR`, overwriting existing files"},
		&cli.BoolFlag{Name: "dry-run", Usage: "print the plan instead of submitting anything"},
		&cli.BoolFlag{Name: "from-start", Usage: "start over: repeat all steps and elements, and discard a durable function's journal"},
		&cli.StringSliceFlag{Name: "from", Usage: "also rerun `STEP` and everything that depends on it, or a durable function's failed step; repeatable"},
		&cli.StringFlag{Name: "file", Usage: "use the corrected workflow in `FILE`, and also rerun its changed steps"},
		&cli.BoolFlag{Name: "current", Usage: "use the present definition of the run's schedule and the present input files, and also rerun the changed steps"},
		&cli.BoolFlag{Name: "original", Usage: "use the run's original definition and uploads, although its schedule or its input files have changed"},
		&cli.BoolFlag{Name: "reuse", Usage: "reuse successful steps, although a cleanup may have removed their work"},
		&cli.StringSliceFlag{Name: "param", KeepSpace: true, Usage: "with --file, change the workflow parameter `K=V`; repeatable"},
		submitcmd.ScratchFlag(),
	}, submitcmd.ChangeFlags(), sel.flags(), cmdline.GlobalFlags())
	command.Action = func(c *cli.Context) error {
		how, err := readRepairFlags(c)
		if err != nil {
			return err
		}
		onElements := func(e elementSelection) error { return e.repair(c, how) }
		return sel.run(c, onElements, func(client ops.Queue, selected selection) error {
			how.Matched = selected.Matched
			return repair(c, client, selected.IDs, how)
		})
	}
	return command
}

// readRepairFlags returns the request of a retry or a resume, except for its corrected workflow.
func readRepairFlags(c *cli.Context) (how retries.PlanRequest, err error) {
	how = retries.PlanRequest{
		Retry: c.Command.Name == "retry", From: c.StringSlice("from"), FromStart: c.Bool("from-start"),
		Current: c.Bool("current"), Original: c.Bool("original"), Reuse: c.Bool("reuse"), DryRun: c.Bool("dry-run"),
	}
	hasElements := slices.ContainsFunc(c.Args().Slice(), namesElements)
	isSingle := c.NArg() <= 1 && !hasFilters(c)
	switch how.Changes, err = submitcmd.ReadChanges(c); {
	case err != nil:
	case hasElements:
		err = checkElementFlags(c)
	case selectsState(c, string(task.StatusDone), submit.StateRetried):
		err = cmdline.Usagef(c, "a filter selects only unsuccessful work that has not been retried")
		err = cmdline.WithHint(err, "to run other tasks again, name them: mw retry --from-start $(mw ps -o id FILTER…)")
	case c.IsSet("param") && !c.IsSet("file"):
		err = cmdline.Usagef(c, "--param needs --file")
	case c.IsSet("scratch") && !c.IsSet("file"):
		err = cmdline.Usagef(c, "--scratch needs --file")
	case c.IsSet("file") && (how.Current || how.Original):
		err = cmdline.Usagef(c, "--file cannot be used with --current or --original")
	case c.IsSet("file") && !isSingle:
		err = cmdline.Usagef(c, "--file takes one ID, because each run has its own parameters")
	case waitsForRepair(c) && how.DryRun:
		err = cmdline.Usagef(c, "--wait and --fetch cannot be used with --dry-run")
	case waitsForRepair(c) && !isSingle:
		err = cmdline.Usagef(c, "--wait and --fetch take one ID")
		err = cmdline.WithHint(err, "to wait for several, use: mw wait $(mw %s …)", c.Command.Name)
	}
	return how, err
}

func waitsForRepair(c *cli.Context) bool { return c.Bool("wait") || c.IsSet("fetch") }

// repair retries or resumes whole tasks.
func repair(c *cli.Context, client ops.Queue, ids []task.ID, how retries.PlanRequest) (err error) {
	if len(ids) == 0 {
		return nil
	}
	if c.IsSet("file") {
		if how.File, err = readCorrection(c, client, ids[0]); err != nil {
			return err
		}
	}
	if waitsForRepair(c) {
		return repairAndWait(c, client, ids[0], how)
	}
	return submitRepair(c, client, ids, how, func(r ops.Rerun) error { return foreground.Detach(c, r.As) })
}

// repairAndWait implements --wait and --fetch.
func repairAndWait(c *cli.Context, client ops.Queue, id task.ID, how retries.PlanRequest) error {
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
	err = submitRepair(c, client, []task.ID{id}, how, func(r ops.Rerun) error {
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

// submitRepair repairs the tasks, or prints the plan of a dry run. The announce function receives each new task.
func submitRepair(c *cli.Context, client ops.Queue, ids []task.ID, how retries.PlanRequest, announce func(ops.Rerun) error) error {
	var planned []ops.Rerun
	var refusals []error
	collect := func(r ops.Rerun, err error) {
		r.As, err = foreground.ResolveInterrupted(c.Context, client, r.As, err)
		if r.As.ID != "" {
			err = cmp.Or(err, announce(r)) // The ID is printed even after an error.
			notePlan(r)
		}
		if err == nil {
			planned = append(planned, r)
		} else if !r.Dependent || r.RetriedAs == "" {
			refusals = append(refusals, err)
		}
	}
	err := submitcmd.WithLocalInputs(c, client, how, ops.Selection{}, func(how retries.PlanRequest) error {
		planned, refusals = nil, nil // A request that asks for comparisons submits nothing.
		return client.Repair(c.Context, ids, how, collect)
	})
	var plan []retries.Decision
	var keptParams []string
	for _, r := range planned {
		plan, keptParams = append(plan, r.Plan...), append(keptParams, r.KeptParams...)
	}
	if how.DryRun && len(plan) > 0 {
		err = cmp.Or(err, planListing(plan).Print(c))
	}
	submitcmd.NoteKeptParams(keptParams)
	return reportRefusals(c, how, refusals, err)
}

// reportRefusals prints the refusals of a repair, except for the one that it returns. That is the error that has ended
// the repair, or else the refusal with the highest exit code.
func reportRefusals(c *cli.Context, how retries.PlanRequest, refusals []error, ended error) error {
	var failures []error
	needless, blocked := 0, 0
	for _, err := range refusals {
		switch hasSucceeded := errors.Is(err, submit.ErrSucceeded); {
		case hasSucceeded && how.Matched:
			needless++
		case hasSucceeded && how.Retry:
			console.Notef(`%s; "mw retry --from-start" runs it again`, cmdline.ErrorText(err))
		case hasSucceeded:
			console.Notef("%s", cmdline.ErrorText(err))
		case how.Matched && errors.Is(err, ops.ErrWouldSkip):
			blocked++
		default:
			failures = append(failures, explainRefusal(c, err))
		}
	}
	if needless > 0 {
		console.Notef("%d need no repair: they have succeeded or were already retried, or their parents have handled them", needless)
	}
	if blocked > 0 {
		console.Notef("%d not retried because their dependencies would cause them to be skipped again", blocked)
		failures = append(failures, cmdline.Exit(1))
	}
	slices.SortStableFunc(failures, func(a, b error) int { return cmdline.ExitCode(a) - cmdline.ExitCode(b) })
	if ended != nil {
		failures = append(failures, explainRefusal(c, ended))
	}
	if len(failures) == 0 {
		return nil
	}
	for _, err := range failures[:len(failures)-1] {
		noteFailure(err)
	}
	return failures[len(failures)-1]
}

// explainRefusal adds the exit code and the hint to the error of a repair.
func explainRefusal(c *cli.Context, err error) error {
	switch _, invalid := errors.AsType[ops.InvalidError](err); {
	case invalid:
		return cmdline.Usagef(c, "%v", err)
	case errors.Is(err, submit.ErrNotEnded):
		return &cmdline.Failure{Err: err, Code: 1}
	case errors.Is(err, ops.ErrWouldSkip):
		return cmdline.WithHint(err, "%s the dependency instead", c.Command.Name)
	}
	return err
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
