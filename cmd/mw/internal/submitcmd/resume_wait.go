package submitcmd

import (
	"cmp"
	"context"
	"os"
	"os/signal"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// CheckResumeFetch rejects "mw resume --fetch" for a task whose original command could not have had that flag.
func CheckResumeFetch(c *cli.Context, t ops.Task) error {
	switch {
	case !c.IsSet("fetch"):
		return nil
	case t.Spec.Workflow != nil || t.Spec.StepOf != "":
		err := cmdline.Usagef(c, "--fetch does not apply to a workflow, because only its steps have files")
		return cmdline.WithHint(err, `use --wait, and then "mw files --with-retries -C DIR %s/STEP"`, cmp.Or(t.Spec.StepOf, t.ID).Short())
	case t.Spec.Dir != "" || t.Spec.Handler != "":
		err := cmdline.Usagef(c, "--fetch: %s has no files, because it does not run in a scratch directory", t.ID)
		return cmdline.WithHint(err, "use --wait instead")
	case c.String("fetch") == "":
		return cmdline.Usagef(c, "--fetch needs a path, got an empty string")
	}
	return checkFetchDir(c)
}

// AttachResumed waits for the new run of a resumed task in the foreground, like the command that submitted the task.
// The reruns are the tasks that the resume has submitted. A signal may already have cancelled c.Context.
func AttachResumed(c *cli.Context, client ops.Queue, signals chan os.Signal, resumed ops.Task, reruns []ops.Rerun) error {
	// The lookups continue for a while after a signal, because the new run must then be cancelled.
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.Context))
	defer cancel()
	defer context.AfterFunc(c.Context, func() { time.AfterFunc(foreground.ShutdownTimeout, cancel) })()
	ref := ops.OwnRerun(reruns).As
	var own ops.Details
	var err error
	if ref.ID != "" {
		own, err = client.Describe(ctx, ref.ID, ops.Lookups{})
	}
	spec := own.Spec
	switch {
	case err != nil:
		return err
	case ref.ID == "" && (resumed.Spec.StepOf != "" || resumed.Spec.Workflow != nil):
		return nil
	case ref.ID == "":
		return fetchSucceeded(c, client, resumed.ID)
	case spec.Workflow != nil:
		signal.Stop(signals) // The first signal cancels c.Context; the second kills the process.
		return attachResumedWorkflow(c, client, ref)
	case spec.Array != nil:
		a, err := client.Select(ctx, ref.ID)
		if err != nil {
			return err
		}
		return attachArray(c, client, signals, a, spec, false, nil)
	case spec.AwaitsItems():
		signal.Stop(signals)
		return attachFanOut(c, client, ref, spec)
	}
	return attachSubmitted(c, signals, &foreground.Canceller{Client: client, Task: ref, FetchDir: c.String("fetch")}, spec, false)
}

// fetchSucceeded implements --fetch for a task that needed no new run.
func fetchSucceeded(c *cli.Context, client ops.Queue, id task.ID) error {
	r, err := client.WaitWithRetries(c.Context, ops.Ref{ID: id})
	if err == nil && c.IsSet("fetch") {
		err = foreground.NewDownload(client, c.String("fetch"), nil).Fetch(c.Context, r)
	}
	return cmp.Or(err, cmdline.Exit(r.ExitCode()))
}

// attachResumedWorkflow waits for a workflow's new run, and prints the output of the steps that it does not reuse.
func attachResumedWorkflow(c *cli.Context, client ops.Queue, run ops.Ref) error {
	steps, err := awaitSteps(c.Context, client, run.ID)
	if err != nil && c.Context.Err() == nil { // After a signal, attachAll cancels the run.
		return err
	}
	w, index := ops.WorkflowRef{Ref: run}, make(map[task.ID]int)
	var plan []task.Step
	for _, s := range steps {
		if s.Reused {
			continue
		}
		step := task.Step{Name: s.Name, Spec: s.Task.Spec}
		for _, a := range s.Task.Spec.After {
			if i, isInRun := index[a.Task]; isInRun {
				step.After = append(step.After, task.StepAfter{Step: i, Each: a.Each})
			}
		}
		index[s.Task.ID] = len(plan)
		plan, w.Steps = append(plan, step), append(w.Steps, ops.Ref{ID: s.Task.ID})
	}
	return attachAll(c, client, plan, w, true)
}
