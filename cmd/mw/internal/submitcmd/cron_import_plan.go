package submitcmd

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/seal"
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
	source    string // see [crontabSource]
	isStream  bool   // different crontabs may have this source
	owner     string
	schedules []task.Schedule
}

// An importStep is the effect of an import on one schedule.
type importStep struct {
	name   string
	before *ops.Schedule  // nil if the schedule is added
	after  *task.Schedule // nil if the schedule is removed

	isForeign bool // the job already has a schedule from elsewhere, which stays untouched
}

// An origin describes how an existing schedule relates to an import.
type origin int

const (
	unrelated      origin = iota
	sameCrontab           // the import may change or remove the schedule
	unknownCrontab        // the import may change the schedule
	otherCrontab          // the import may change the schedule only if the user chose the prefix
)

// plan returns a step for each entry, followed by the removals. It also returns the schedules of the prefix
// that have no entry, but must not be removed. It does no I/O.
func (m crontabImport) plan(existing []ops.Schedule) (steps []importStep, kept []*ops.Schedule, err error) {
	var entries []cronJob
	for i, s := range m.schedules {
		entries, steps = append(entries, jobOf(s.Cron, specOf(s))), append(steps, importStep{after: &m.schedules[i]})
	}
	taken, byOrigin := make(map[string]bool), make(map[origin][]*ops.Schedule)
	for i, s := range existing {
		o := m.originOf(s, entries)
		taken[s.Name], byOrigin[o] = true, append(byOrigin[o], &existing[i])
	}
	obsolete := matchSteps(steps, entries, byOrigin[sameCrontab])
	kept = matchSteps(steps, entries, slices.Concat(byOrigin[unknownCrontab], byOrigin[otherCrontab]))
	for i := range steps {
		s := &steps[i]
		if s.before == nil {
			s.name = newScheduleName(m.prefix, entries[i].Command, taken)
		}
		if err := task.CheckSchedule(s.name); err != nil {
			return nil, nil, err
		}
		s.isForeign = !m.hasPrefix && slices.Contains(byOrigin[otherCrontab], s.before)
		if s.isForeign && s.action() != "keep" && m.isOfOtherOwner(s.before) {
			return nil, nil, fmt.Errorf("the schedule %s belongs to another owner, %s: "+
				"pass --prefix %s and --any-owner to replace it, or another prefix to keep both", s.name, s.before.Owner, m.prefix)
		}
		if s.isForeign && s.action() != "keep" {
			return nil, nil, fmt.Errorf("the schedule %s comes from another file, host or user: "+
				"pass --prefix %s to replace it, or another prefix to keep both", s.name, m.prefix)
		}
	}
	for _, s := range obsolete {
		steps = append(steps, importStep{name: s.Name, before: s})
	}
	return steps, kept, nil
}

func (m crontabImport) isOfOtherOwner(s *ops.Schedule) bool {
	return s.Owner != "" && s.Owner != m.owner
}

// matchSteps assigns schedules to the steps that have none, and returns the remaining schedules.
func matchSteps(steps []importStep, entries []cronJob, schedules []*ops.Schedule) []*ops.Schedule {
	var open []*importStep
	var wanted, jobs []cronJob
	for i := range steps {
		if steps[i].before == nil {
			open, wanted = append(open, &steps[i]), append(wanted, entries[i])
		}
	}
	for _, s := range schedules {
		jobs = append(jobs, storedJob(s, wanted))
	}
	left := slices.Clone(schedules)
	for i, match := range matchJobs(wanted, jobs) {
		if match >= 0 {
			open[i].name, open[i].before, left[match] = schedules[match].Name, schedules[match], nil
		}
	}
	return slices.DeleteFunc(left, func(s *ops.Schedule) bool { return s == nil })
}

// storedJob returns the job of an imported schedule. A token cannot read the command of another owner's schedule. That
// job gets the command of an entry after which it is named, so that the import refuses the entry instead of doubling it.
func storedJob(s *ops.Schedule, entries []cronJob) cronJob {
	job := jobOf(s.Cron, s.Spec)
	for _, e := range entries {
		if job.Command == "" && isScheduleNameOf(s.Spec.Labels[prefixLabel], e.Command, s.Name) {
			job.Command = e.Command
		}
	}
	return job
}

// specOf returns the spec of a valid schedule.
func specOf(s task.Schedule) task.Spec {
	spec, _ := task.ParseSpec([]byte(s.Spec))
	return spec
}

func jobOf(times string, spec task.Spec) cronJob {
	context := task.Spec{Env: spec.Env, Stdin: spec.Stdin, Dir: spec.Dir}.Encode()
	return cronJob{Times: times, Command: spec.Shell, Context: string(context)}
}

func (m crontabImport) originOf(s ops.Schedule, entries []cronJob) origin {
	prefix, isLabelled := s.Spec.Labels[prefixLabel]
	isOwn, isSameSource := s.Owner == m.owner, s.Spec.Labels[sourceLabel] == m.source
	switch {
	case !isLabelled:
		return m.originOfUnlabelled(s, entries)
	case prefix != m.prefix, !isOwn && (!isSameSource || m.isStream):
		return unrelated
	case !isOwn, !isSameSource:
		return otherCrontab
	case m.isStream && !m.hasPrefix:
		return unknownCrontab
	}
	return sameCrontab
}

// originOfUnlabelled classifies a schedule that release 1.1.0 imported, or that was added by hand.
func (m crontabImport) originOfUnlabelled(s ops.Schedule, entries []cronJob) origin {
	switch isOwn := s.Owner == m.owner || s.Owner == ""; {
	case s.Spec.Shell == "" || !isScheduleNameOf(m.prefix, s.Spec.Shell, s.Name):
	case isOwn && s.Spec.Interpreter != "": // An import always sets the shell, unlike "mw cron add".
		return unknownCrontab
	case isOwn && slices.ContainsFunc(entries, func(e cronJob) bool { return e.Command == s.Spec.Shell }),
		slices.Contains(entries, jobOf(s.Cron, s.Spec)):
		return otherCrontab
	}
	return unrelated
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
