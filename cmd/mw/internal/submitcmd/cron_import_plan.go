package submitcmd

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/crontab"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/seal"
	"github.com/mwqueue/mw/task"
)

// These labels record which import a schedule belongs to.
const (
	prefixLabel = "mw/crontab"
	sourceLabel = "mw/crontab-source"
)

// A crontabImport is a crontab whose entries have been converted to schedules.
type crontabImport struct {
	prefix    string
	hasPrefix bool   // the user chose the prefix
	source    string // HOST:PATH, or HOST:- for stdin
	owner     string
	schedules []task.Schedule
}

// An importStep is the effect of an import on one schedule.
type importStep struct {
	name   string
	before *ops.Schedule  // nil if the schedule is added
	after  *task.Schedule // nil if the schedule is removed
}

// plan returns a step for each entry, followed by the removals. It does no I/O.
func (m crontabImport) plan(existing []ops.Schedule) (steps []importStep, err error) {
	var entries, jobs []crontab.Job
	for _, s := range m.schedules {
		entries = append(entries, jobOf(s.Cron, specOf(s)))
	}
	var earlier []*ops.Schedule
	taken := make(map[string]bool)
	for i, s := range existing {
		taken[s.Name] = true
		if m.manages(s, entries) {
			earlier, jobs = append(earlier, &existing[i]), append(jobs, jobOf(s.Cron, s.Spec))
		}
	}
	for i, match := range crontab.Match(entries, jobs) {
		step := importStep{after: &m.schedules[i]}
		if match >= 0 {
			step.name, step.before, earlier[match] = earlier[match].Name, earlier[match], nil
		} else {
			step.name = crontab.NewName(m.prefix, entries[i].Command, taken)
		}
		if err := task.CheckSchedule(step.name); err != nil {
			return nil, err
		}
		steps = append(steps, step)
	}
	for _, s := range earlier {
		if s != nil {
			steps = append(steps, importStep{name: s.Name, before: s})
		}
	}
	return steps, m.checkSource(steps)
}

// specOf returns the spec of a valid schedule.
func specOf(s task.Schedule) task.Spec {
	spec, _ := task.ParseSpec([]byte(s.Spec))
	return spec
}

func jobOf(times string, spec task.Spec) crontab.Job {
	context := task.Spec{Env: spec.Env, Stdin: spec.Stdin, Dir: spec.Dir}.Encode()
	return crontab.Job{Times: times, Command: spec.Shell, Context: string(context)}
}

// manages reports whether the import may change or remove an existing schedule.
func (m crontabImport) manages(s ops.Schedule, entries []crontab.Job) bool {
	isOwn := s.Owner == m.owner || s.Owner == ""
	if prefix, ok := s.Spec.Labels[prefixLabel]; ok {
		isSameFile := s.Spec.Labels[sourceLabel] == m.source && !strings.HasSuffix(m.source, ":"+fromStdin)
		return prefix == m.prefix && (isOwn || isSameFile)
	}
	if s.Spec.Shell == "" || !crontab.HasName(m.prefix, s.Spec.Shell, s.Name) {
		return false
	}
	if !isOwn {
		return slices.Contains(entries, jobOf(s.Cron, s.Spec))
	}
	// Release 1.1.0 set no labels, but it always set the shell, unlike "mw cron add".
	return s.Spec.Interpreter != "" || slices.ContainsFunc(entries, func(e crontab.Job) bool { return e.Command == s.Spec.Shell })
}

// checkSource rejects steps that would destroy the jobs of another crontab with the same default prefix.
func (m crontabImport) checkSource(steps []importStep) error {
	sharesJob := slices.ContainsFunc(steps, func(s importStep) bool { return s.before != nil && s.after != nil })
	for _, s := range steps {
		if m.hasPrefix || s.before == nil || s.action() == "keep" {
			continue
		}
		if source := s.before.Spec.Labels[sourceLabel]; source != m.source && (source != "" || !sharesJob) {
			return fmt.Errorf("the schedule %s was imported from %s: pass --prefix %s to replace that import, or another prefix to keep both",
				s.name, cmp.Or(source, "a crontab with other jobs"), m.prefix)
		}
	}
	return nil
}

// action returns "add", "remove", "change" or "keep".
func (s importStep) action() string {
	switch old := s.before; {
	case old == nil:
		return "add"
	case s.after == nil:
		return "remove"
	case old.Cron != s.after.Cron, old.Zone != s.after.Zone, old.Overlap != s.after.Overlap, old.Missed != s.after.Missed,
		old.Jitter != s.after.Jitter, !bytes.Equal(importedSettings(old.Spec), importedSettings(specOf(*s.after))):
		return "change"
	}
	return "keep"
}

// importedSettings encodes the fields of a spec that come from the crontab and the flags.
func importedSettings(spec task.Spec) []byte {
	spec.Owner, spec.Labels = "", maps.Clone(spec.Labels)
	delete(spec.Labels, prefixLabel)
	delete(spec.Labels, sourceLabel)
	return seal.Remove(spec).Encode()
}

// String describes the schedule before and after the step.
func (s importStep) String() string {
	var versions []string
	if s.before != nil {
		versions = append(versions, s.before.Cron+" "+s.before.Command)
	}
	if s.after != nil {
		versions = append(versions, s.after.Cron+" "+specOf(*s.after).Shell)
	}
	if len(versions) == 2 && versions[0] == versions[1] {
		return s.name + ": " + versions[0] + " (other variables, input or flags)"
	}
	return s.name + ": " + strings.Join(versions, " -> ")
}
