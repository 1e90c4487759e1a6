package lookup

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
)

// A PastRuns holds the scheduled times whose last run has succeeded and left the history, sorted by time.
type PastRuns []span

// maxSpans limits the size of a ledger. Beyond it, the oldest spans become one span with gaps.
const maxSpans = 100

// A span is a series of consecutive times of one timetable. Its times are Unix times in seconds.
//
//mw:record Successful runs: One of up to 100 entries in the list `succeeded` of a schedule.
type span struct {
	From  int64   `json:"from"`           // the first time, in Unix seconds
	Until int64   `json:"until"`          // the end of the series, which it does not include
	Cron  string  `json:"cron,omitempty"` // the expression whose times the series covers
	Zone  string  `json:"zone,omitempty"` // the expression's time zone
	Task  task.ID `json:"task"`           // the newest run
	Gaps  bool    `json:"gaps,omitempty"` // only some of the times have succeeded
}

// IsScheduled reports whether a time can be on a schedule's timetable. The time of a manual run rarely is.
func IsScheduled(s task.Schedule, at time.Time) bool {
	return span{From: at.Unix(), Until: at.Unix() + 1, Cron: s.Cron, Zone: s.Zone}.contains(at.Unix())
}

func (s span) contains(at int64) bool {
	switch {
	case at < s.From || at >= s.Until:
		return false
	case s.Gaps:
		return true
	case strings.HasPrefix(s.Cron, "@every"):
		return (at-s.From)%(s.next(s.From)-s.From) == 0
	}
	table, err := timetable.Parse(s.Cron, s.Zone)
	return err == nil && table.Next(time.Unix(at-1, 0)).Unix() == at
}

// next returns the scheduled time after the given time, or the next second if there is none.
func (s span) next(at int64) int64 {
	table, err := timetable.Parse(s.Cron, s.Zone)
	if err != nil {
		return at + 1
	}
	return max(at+1, table.Next(time.Unix(at, 0)).Unix())
}

// With returns the ledger with the outcome of a finished run of the schedule.
func (l PastRuns) With(s task.Schedule, r PastRun) PastRuns {
	at := r.At.Unix()
	switch {
	case !r.isDecisive():
		return l
	case r.Status.IsFailure():
		return l.without(at, r.ID).compact()
	case !IsScheduled(s, r.At):
		return l
	}
	l = slices.Clone(l)
	if i := slices.IndexFunc(l, func(s span) bool { return !s.Gaps && s.contains(at) }); i >= 0 {
		l[i].Task = newest(l[i].Task, r.ID)
		return l
	}
	added := span{From: at, Cron: s.Cron, Zone: s.Zone, Task: r.ID}
	added.Until = added.next(at)
	return append(l, added).compact()
}

// Since returns the part of the ledger that may stem from runs after the given task.
func (l PastRuns) Since(id task.ID) PastRuns {
	return slices.DeleteFunc(slices.Clone(l), func(s span) bool { return !isNewer(s.Task, id) })
}

// without removes a time at which the given task has failed, unless a later run may have succeeded.
func (l PastRuns) without(at int64, failed task.ID) (rest PastRuns) {
	for _, s := range l {
		if s.Gaps || !s.contains(at) || isNewer(s.Task, failed) {
			rest = append(rest, s)
			continue
		}
		before, after := s, s
		before.Until, after.From = at, s.next(at)
		rest = append(rest, before, after)
	}
	return slices.DeleteFunc(rest, func(s span) bool { return s.From >= s.Until })
}

// compact sorts the spans, joins adjacent spans, and enforces maxSpans.
func (l PastRuns) compact() (joined PastRuns) {
	slices.SortFunc(l, func(a, b span) int { return cmp.Compare(a.From, b.From) })
	for _, s := range l {
		i := slices.IndexFunc(joined, func(p span) bool { return p.Until == s.From && p.Cron == s.Cron && p.Zone == s.Zone })
		if i < 0 {
			joined = append(joined, s)
		} else {
			joined[i].Until, joined[i].Task = s.Until, newest(joined[i].Task, s.Task)
		}
	}
	for len(joined) > maxSpans {
		a, b := joined[0], joined[1]
		joined[1] = span{From: a.From, Until: max(a.Until, b.Until), Task: newest(a.Task, b.Task), Gaps: true}
		joined = joined[1:]
	}
	return joined
}

func newest(a, b task.ID) task.ID {
	if isNewer(a, b) {
		return a
	}
	return b
}
