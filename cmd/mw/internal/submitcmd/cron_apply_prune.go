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

// A prunePlan holds the schedules from the listed directories that no file defines.
type prunePlan struct {
	pruned   []string       // the names of the schedules to remove
	warnings []string       // one for each schedule that is kept
	orphans  []ops.Schedule // the caller's own schedules, whether they are removed or kept
}

func planPrune(c *cli.Context, client ops.Queue, files []*scheduleFile) (p prunePlan, _ error) {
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
		return p, nil
	}
	all, err := client.Schedules(c.Context)
	if err != nil {
		return p, err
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
				p.warnings = append(p.warnings, problem+", which may come from another project; "+remedy)
			}
		case isOwn && c.Bool("prune"):
			p.pruned, p.orphans = append(p.pruned, s.Name), append(p.orphans, s)
		case isOwn:
			p.warnings = append(p.warnings, problem+"; to remove it, pass --prune")
			p.orphans = append(p.orphans, s)
		case formerOwners[s.Owner]: // The caller takes over that owner's directory.
			p.warnings = append(p.warnings, problem+", which belongs to "+s.Owner+"; "+remedy)
		}
	}
	// Another project with the same source defines none of its schedules. So does a directory whose only file was renamed.
	if len(p.pruned) > 1 && len(formerOwners) == 0 {
		const format = `--prune would remove all schedules from this source: %s; ` +
			`if they come from another project, rename the directory, or else remove them with "mw cron rm"`
		return p, cmdline.Usagef(c, format, strings.Join(p.pruned, ", "))
	}
	return p, checkPruned(c, files, p.pruned)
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
