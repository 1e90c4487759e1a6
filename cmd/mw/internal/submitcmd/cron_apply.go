package submitcmd

import (
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func cronApplyCommand() *cli.Command {
	return &cli.Command{
		Name: "apply", Usage: "create or update schedules from workflow files", UsageText: "mw cron apply [flags] FILE…",
		Description: `Makes each schedule equal to its workflow file, and prints what has changed. A
file needs "version: 2" and the field "schedule". The schedule gets the
workflow's name, or else the file's name without its extension.

All files are checked before any schedule changes. A schedule keeps its history
and its paused state. No schedule is removed; use "mw cron rm" for that.

Example:
   mw cron apply --dry-run pipelines/*.yaml`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "dry-run", Usage: "print the changes without making them"},
		}, cmdline.ServiceFlags()...),
		Action: applySchedules,
	}
}

// A scheduleFile is a workflow file that defines a schedule.
type scheduleFile struct {
	*workflowFile
	scheduleName string
	schedule     task.Schedule // has a spec only after [scheduleFile.compare]
	changes      []string      // how the file differs from the stored schedule
}

func applySchedules(c *cli.Context) error {
	files, err := readScheduleFiles(c)
	if err != nil {
		return err
	}
	return connect.WithClient(c, func(client ops.Queue) error {
		var names []string
		for _, f := range files {
			names = append(names, f.scheduleName)
		}
		for _, f := range files {
			if err := f.checkUpstreams(c, client, names...); err != nil {
				return err
			}
			if err := f.compare(c, client); err != nil {
				return err
			}
		}
		for _, f := range upstreamsFirst(files) {
			if err := f.apply(c, client); err != nil {
				return err
			}
		}
		if c.Bool("dry-run") {
			console.Notef("dry run: nothing was changed")
		}
		foreground.HintNoMaster(c.Context, client, idleSchedules)
		return nil
	})
}

// readScheduleFiles parses the files on the command line.
func readScheduleFiles(c *cli.Context) (files []*scheduleFile, _ error) {
	if c.NArg() == 0 {
		return nil, cmdline.Usagef(c, "apply needs at least one workflow file")
	}
	for _, path := range c.Args().Slice() {
		w, err := readWorkflowFile(c, path)
		if err != nil {
			return nil, err
		}
		f := &scheduleFile{workflowFile: w}
		if f.scheduleName, f.schedule, err = w.definedSchedule(c); err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(files, func(other *scheduleFile) bool { return other.scheduleName == f.scheduleName }); i >= 0 {
			const format = `%s and %s both define the schedule %s: give one of them another "name"`
			return nil, cmdline.Usagef(c, format, files[i].name, path, f.scheduleName)
		}
		if err := w.makeRecurring(c); err != nil {
			return nil, err
		}
		if err := ops.CheckUpstreams(f.scheduleName, w.spec); err != nil {
			return nil, cmdline.Usagef(c, "%s: %v", path, err)
		}
		files = append(files, f)
	}
	return files, nil
}

// compare completes the file's schedule with its inputs, and compares it with the stored schedule.
func (f *scheduleFile) compare(c *cli.Context, client ops.Queue) error {
	f.hashOnly = c.Bool("dry-run")
	if err := f.uploadInputs(c, client); err != nil {
		return err
	}
	f.schedule.Spec = task.Inline(f.spec.WithRequires().Encode())
	if err := f.schedule.Validate(); err != nil {
		return cmdline.Usagef(c, "%s: %s", f.name, cmdline.ErrorText(err))
	}
	wanted := ops.ScheduleView(f.scheduleName, f.schedule.WithOwner(caller.From(c.Context).Name))
	stored, err := client.Schedule(c.Context, f.scheduleName)
	switch token := connect.Token(c.Context); {
	case errors.Is(err, submit.ErrNoSchedule):
		f.changes = []string{"created, with the times " + timesText(wanted)}
	case err != nil:
		return err
	case token.Owner != "" && !token.Owns(stored.Owner):
		err := fmt.Errorf("%s: the schedule %s belongs to another owner", f.name, f.scheduleName)
		return &cmdline.Failure{Err: err, Code: cmdline.ExitDenied, Hint: `all owners share one set of names, so give the workflow another "name"`}
	default:
		f.changes = scheduleChanges(stored, wanted)
		if token.Owner != "" && stored.Spec.Seal == "" {
			f.changes = append(f.changes, "verified the owner")
		}
	}
	return nil
}

// apply stores a changed schedule, unless this is a dry run, and prints its changes.
func (f *scheduleFile) apply(c *cli.Context, client ops.Queue) error {
	if len(f.changes) == 0 {
		f.changes = []string{"unchanged"}
	} else if !c.Bool("dry-run") {
		if _, err := client.PutSchedule(c.Context, f.scheduleName, f.schedule); err != nil {
			return cmdline.WithHint(fmt.Errorf("%s: %w", f.name, err), "only the schedules above were applied; it is safe to repeat the command")
		}
	}
	for _, change := range f.changes {
		if _, err := fmt.Fprintf(c.App.Writer, "%s: %s\n", f.scheduleName, console.Sanitize(change)); err != nil {
			return err
		}
	}
	return nil
}

// upstreamsFirst puts each file after the files that it waits for, so that no run finds its upstream schedule missing.
func upstreamsFirst(files []*scheduleFile) (sorted []*scheduleFile) {
	left := make(map[string]*scheduleFile)
	for _, f := range files {
		left[f.scheduleName] = f
	}
	var visit func(name string)
	visit = func(name string) {
		f := left[name]
		if f == nil {
			return
		}
		delete(left, name)
		for _, upstream := range f.spec.AfterSchedules {
			visit(upstream)
		}
		sorted = append(sorted, f)
	}
	for _, f := range files {
		visit(f.scheduleName)
	}
	return sorted
}
