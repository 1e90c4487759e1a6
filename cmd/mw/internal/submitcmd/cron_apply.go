package submitcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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
		Name: "apply", Usage: "create or update schedules from workflow files", UsageText: "mw cron apply [flags] FILE|DIR…",
		Description: `Makes each schedule equal to its workflow file, and prints what has changed. A
file needs the field "schedule". The schedule gets the workflow's name, or else
the file's name without its extension. All files are checked before any schedule
changes. A schedule keeps its history and its paused state.

DIR stands for its .yaml, .yml and .json files that have a schedule, without
subdirectories. The schedules record DIR as their source: its path in the Git
repository and the name of the remote "origin", or else only the directory's
name. The command names your schedules from that source that no file defines,
and --prune removes them, together with any pause.

Example:
   mw cron apply --dry-run --prune pipelines`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "dry-run", Usage: "print the changes without making them"},
			&cli.BoolFlag{Name: "prune", Usage: "remove your schedules from DIR that no file defines"},
			anyOwnerFlag(),
			ScratchFlag(),
		}, cmdline.ServiceFlags()...),
		Action: applySchedules,
	}
}

// A scheduleFile is a workflow file that defines a schedule.
type scheduleFile struct {
	*workflowFile
	scheduleName string
	schedule     task.Schedule   // has a spec only after [scheduleFile.compare]
	source       directorySource // of the directory that contains the file
	isListed     bool            // the command line names that directory instead of the file

	stored ops.Schedule // zero for a new schedule

	// [scheduleFile.compare] sets these fields.
	wanted  ops.Schedule
	changes []string // how it differs from the stored schedule
}

func (f *scheduleFile) isNew() bool { return f.stored.Name == "" }

func applySchedules(c *cli.Context) error {
	files, err := readScheduleFiles(c)
	if err != nil {
		return err
	}
	return connect.WithClient(c, func(client ops.Queue) error {
		var names []string
		for _, f := range files {
			names = append(names, f.scheduleName)
			if f.stored, err = client.Schedule(c.Context, f.scheduleName); err != nil && !errors.Is(err, submit.ErrNoSchedule) {
				return err
			}
		}
		completeSources(files)
		var wanted []ops.Schedule
		var created []string
		for _, f := range files {
			if err := f.checkUpstreams(c, client, names...); err != nil {
				return err
			}
			if err := f.compare(c, client); err != nil {
				return err
			}
			if wanted = append(wanted, f.wanted); f.isNew() {
				created = append(created, f.scheduleName)
			}
		}
		plan, err := planPrune(c, client, files)
		if err != nil {
			return err
		}
		for _, f := range upstreamsFirst(files) {
			if err := f.apply(c, client); err != nil {
				return err
			}
		}
		if err := prune(c, client, plan.pruned); err != nil {
			return err
		}
		for _, warning := range plan.warnings {
			console.Notef("warning: %s", console.Sanitize(warning))
		}
		warnAboutPauses(plan.orphans, plan.pruned, created)
		warnAboutWaits(c, client, wanted, plan.pruned)
		if c.Bool("dry-run") {
			console.Notef("dry run: nothing was changed")
		}
		foreground.HintNoMaster(c.Context, client, idleSchedules)
		return nil
	})
}

// readScheduleFiles parses the files and directories on the command line.
func readScheduleFiles(c *cli.Context) (files []*scheduleFile, _ error) {
	if c.NArg() == 0 {
		return nil, cmdline.Usagef(c, "apply needs at least one workflow file or directory")
	}
	sources := make(map[string]directorySource)
	for _, arg := range c.Args().Slice() {
		paths, dir := []string{arg}, filepath.Dir(arg)
		info, err := os.Stat(arg)
		isDirectory := err == nil && info.IsDir()
		if isDirectory {
			dir = arg
			if paths, err = scheduleFilesIn(c, dir); err != nil {
				return nil, err
			}
		}
		if _, known := sources[dir]; !known {
			if sources[dir], err = sourceOfDirectory(c.Context, dir); err != nil {
				return nil, err
			}
		}
		for _, path := range paths {
			f, err := readScheduleFile(c, path, files)
			if err != nil {
				return nil, err
			}
			f.source, f.isListed = sources[dir], isDirectory
			files = append(files, f)
		}
	}
	if c.Bool("prune") && !slices.ContainsFunc(files, func(f *scheduleFile) bool { return f.isListed }) {
		return nil, cmdline.Usagef(c, "--prune needs a directory: pass the directory instead of its files")
	}
	return files, nil
}

// readScheduleFile parses one file, whose schedule must have another name than those of the earlier files.
func readScheduleFile(c *cli.Context, path string, earlier []*scheduleFile) (*scheduleFile, error) {
	w, err := readWorkflowFile(c, path)
	if err != nil {
		return nil, err
	}
	f := &scheduleFile{workflowFile: w}
	if f.scheduleName, f.schedule, err = w.definedSchedule(c); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(earlier, func(other *scheduleFile) bool { return other.scheduleName == f.scheduleName }); i >= 0 {
		const format = `%s and %s both define the schedule %s: give one of them another "name"`
		return nil, cmdline.Usagef(c, format, earlier[i].name, path, f.scheduleName)
	}
	if err := w.makeRecurring(c); err != nil {
		return nil, err
	}
	if err := ops.CheckUpstreams(f.scheduleName, w.spec); err != nil {
		return nil, cmdline.Usagef(c, "%s: %v", path, err)
	}
	return f, nil
}

// completeSources gives a directory without an origin, such as an unpacked archive, the repository that its schedules
// have recorded.
func completeSources(files []*scheduleFile) {
	completed := make(map[directorySource]directorySource)
	for _, f := range files {
		if recorded := recordedSource(f.stored.Spec); recorded.repository != "" && recorded.matches(f.source) {
			completed[f.source] = recorded
		}
	}
	for _, f := range files {
		f.source = cmp.Or(completed[f.source], f.source)
	}
}

// compare completes the file's schedule with its inputs and its source, and compares it with the stored schedule.
func (f *scheduleFile) compare(c *cli.Context, client ops.Queue) error {
	if err := checkOwner(c, f.stored); err != nil {
		return err
	}
	f.hashOnly = c.Bool("dry-run")
	if err := f.uploadInputs(c, client); err != nil {
		return err
	}
	f.schedule.Spec = task.Inline(f.spec.WithLabels(f.sourceToRecord().labels()).WithRequires().Encode())
	if err := f.schedule.Validate(); err != nil {
		return cmdline.Usagef(c, "%s: %s", f.name, cmdline.ErrorText(err))
	}
	f.wanted = ops.ScheduleView(f.scheduleName, f.schedule.WithOwner(caller.From(c.Context).Name))
	switch token := connect.Token(c.Context); {
	case f.isNew():
		f.changes = []string{"created, with the times " + timesText(f.wanted)}
	case token.Owner != "" && !token.Owns(f.stored.Owner):
		err := fmt.Errorf("%s: the schedule %s belongs to another owner", f.name, f.scheduleName)
		return &cmdline.Failure{Err: err, Code: cmdline.ExitDenied, Hint: `all owners share one set of names, so give the workflow another "name"`}
	default:
		f.changes = scheduleChanges(f.stored, f.wanted)
		if token.Owner != "" && f.stored.Spec.Seal == "" {
			f.changes = append(f.changes, "verified the owner")
		}
	}
	return nil
}

// sourceToRecord returns the source of the new schedule. A single file records none, but keeps its own.
func (f *scheduleFile) sourceToRecord() directorySource {
	switch recorded := recordedSource(f.stored.Spec); {
	case f.isListed:
		return f.source
	case recorded.matches(f.source):
		return recorded
	}
	return directorySource{}
}

// otherSource describes where the stored schedule came from, or returns "" unless that is known to be another source.
func (f *scheduleFile) otherSource() string {
	if recorded := recordedSource(f.stored.Spec); recorded.directory != "" && !recorded.matches(f.source) {
		return "the directory " + recorded.String()
	}
	if crontab := f.stored.Spec.Labels[sourceLabel]; crontab != "" {
		return "the crontab " + crontab
	}
	return ""
}

// apply stores a changed schedule, unless this is a dry run, and prints its changes.
func (f *scheduleFile) apply(c *cli.Context, client ops.Queue) error {
	if len(f.changes) == 0 {
		f.changes = []string{"unchanged"}
	} else if !c.Bool("dry-run") {
		if _, err := client.PutSchedule(storingContext(c), f.scheduleName, f.schedule); err != nil {
			return cmdline.WithHint(suggestAnyOwner(fmt.Errorf("%s: %w", f.name, err)), partlyApplied)
		}
	}
	if other := f.otherSource(); other != "" {
		console.Notef("warning: %s replaces the schedule %s from another source, %s", f.name, f.scheduleName, console.Sanitize(other))
	}
	for _, change := range f.changes {
		if _, err := fmt.Fprintf(c.App.Writer, "%s: %s\n", f.scheduleName, console.Sanitize(change)); err != nil {
			return err
		}
	}
	return nil
}

const partlyApplied = "only the changes above were made; it is safe to repeat the command"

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
