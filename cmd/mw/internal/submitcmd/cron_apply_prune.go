package submitcmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

// planPrune finds the schedules from the listed directories that no file defines. It returns the names of those to
// remove, and a warning about each other one.
func planPrune(c *cli.Context, client ops.Queue, files []*scheduleFile) (pruned, kept []string, _ error) {
	var sources []directorySource
	defined, formerOwners := make(map[string]bool), make(map[string]bool)
	for _, f := range files {
		defined[f.scheduleName] = true
		if f.isListed && !slices.Contains(sources, f.source) {
			sources = append(sources, f.source)
		}
		if recordedSource(f.stored.Spec).matches(f.source) {
			formerOwners[f.stored.Owner] = true
		}
	}
	if len(sources) == 0 {
		return nil, nil, nil
	}
	all, err := client.Schedules(c.Context)
	if err != nil {
		return nil, nil, err
	}
	mayHaveRenamed := slices.ContainsFunc(files, (*scheduleFile).isNew)
	for _, s := range all {
		source, isOwn := recordedSource(s.Spec), s.Owner == caller.From(c.Context).Name
		if defined[s.Name] || !slices.ContainsFunc(sources, source.matches) {
			continue
		}
		problem := fmt.Sprintf("no file in %s defines the schedule %s", source.directory, s.Name)
		remedy := fmt.Sprintf(`if it is obsolete, run "mw cron rm %s"`, s.Name)
		switch {
		case !slices.Contains(sources, source): // Only one of the two sources has an origin.
			if isOwn && mayHaveRenamed {
				kept = append(kept, problem+", which may come from another project; "+remedy)
			}
		case isOwn && c.Bool("prune"):
			pruned = append(pruned, s.Name)
		case isOwn:
			kept = append(kept, problem+"; to remove it, pass --prune")
		case formerOwners[s.Owner]: // The caller takes over that owner's directory.
			kept = append(kept, problem+", which belongs to "+s.Owner+"; "+remedy)
		}
	}
	// Another project with the same source defines none of its schedules. So does a directory whose only file was renamed.
	if len(pruned) > 1 && len(formerOwners) == 0 {
		const format = `--prune would remove all schedules from this source: %s; ` +
			`if they come from another project, rename the directory, or else remove them with "mw cron rm"`
		return nil, nil, cmdline.Usagef(c, format, strings.Join(pruned, ", "))
	}
	return pruned, kept, checkPruned(c, files, pruned)
}

// checkPruned refuses to remove a schedule that one of the files waits for.
func checkPruned(c *cli.Context, files []*scheduleFile, pruned []string) error {
	for _, f := range files {
		for _, name := range f.spec.AfterSchedules {
			if slices.Contains(pruned, name) {
				return cmdline.Usagef(c, "%s: after: --prune would remove the schedule %s, which no file defines; change the field, or restore the file", f.name, name)
			}
		}
	}
	return nil
}

// prune removes schedules, unless this is a dry run, and prints their names.
func prune(c *cli.Context, client ops.Queue, names []string) error {
	for _, name := range names {
		if !c.Bool("dry-run") {
			if err := client.DeleteSchedule(c.Context, name); err != nil && !errors.Is(err, submit.ErrNoSchedule) {
				return cmdline.WithHint(err, partlyApplied)
			}
		}
		if _, err := fmt.Fprintf(c.App.Writer, "%s: removed\n", name); err != nil {
			return err
		}
	}
	return nil
}
