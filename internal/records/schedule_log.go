package records

import (
	"cmp"
	"slices"
	"time"
)

// MissedAllCapability is the capability of masters to submit every missed run. A master without it treats such a
// schedule as invalid.
const MissedAllCapability = "missed_all"

// A ScheduleLog records what the master has done with the due times of a schedule. It keeps a due time from running
// twice after the clock was set back, whatever a client does to the schedule's position. A nil log is empty. The
// methods do not modify the log.
//
//mw:record Schedule log: The field `log` of a schedule. Only the master changes it.
type ScheduleLog struct {
	// Last is the value that the master has most recently written to the schedule's field of that name. Any other
	// value of that field comes from a client.
	Last time.Time `json:"last"`

	Ran    []RunSeries    `json:"ran,omitempty"`    // the due times that have a task, oldest first; at most 16 entries
	Missed []MissedSeries `json:"missed,omitempty"` // the latest due times that got no task, oldest first; at most 16 entries
}

// A RunSeries is a period in which the master submits no further task.
//
//mw:record Series of runs: An entry in the list `ran` of a schedule's log.
type RunSeries struct {
	First time.Time `json:"first"` // the first due time
	Last  time.Time `json:"last"`  // the last due time
}

// A MissedSeries holds consecutive due times that got no task, because of an outage or the overlap policy.
//
//mw:record Series of missed times: An entry in the list `missed` of a schedule's log.
type MissedSeries struct {
	After  time.Time `json:"after"`          // the start of the period, which it does not include
	Before time.Time `json:"before"`         // the end of the period, which it does not include
	Cron   string    `json:"cron"`           // the schedule's expression at that time
	Zone   string    `json:"zone,omitempty"` // the schedule's time zone at that time
}

// maxSeries limits each list of a [ScheduleLog].
const maxSeries = 16

func (l *ScheduleLog) clone() *ScheduleLog {
	if l == nil {
		return &ScheduleLog{}
	}
	return &ScheduleLog{Last: l.Last, Ran: slices.Clone(l.Ran), Missed: slices.Clone(l.Missed)}
}

// Next returns the first due time after the given time that has not run, or the zero time. The "next" function is the
// schedule's timetable. The "base" result is the argument for which that function has returned the due time.
func (l *ScheduleLog) Next(next func(time.Time) time.Time, after time.Time) (at, base time.Time) {
	at = next(after)
	if l == nil {
		return at, after
	}
	for _, s := range l.Ran {
		if after.Before(s.Last) && !at.Before(s.First) {
			at, after = next(s.Last), s.Last
		}
	}
	return at, after
}

// OpenUntil returns the latest time, up to now, for which nothing has run since the due time "at".
func (l *ScheduleLog) OpenUntil(at, now time.Time) time.Time {
	if l == nil {
		return now
	}
	for _, s := range l.Ran {
		if s.First.After(at) && !s.First.After(now) {
			return s.First.Add(-time.Nanosecond)
		}
	}
	return now
}

// WithRun returns the log with a run for the due time "at". The "previous" parameter is the due time before it.
func (l *ScheduleLog) WithRun(previous, at time.Time) *ScheduleLog {
	l = l.withoutMissedFrom(at)
	l.Last = at
	i, _ := slices.BinarySearchFunc(l.Ran, at, func(s RunSeries, at time.Time) int { return s.First.Compare(at) })
	if i > 0 && l.Ran[i-1].Last.Equal(previous) {
		l.Ran[i-1].Last = at
		return l
	}
	l.Ran = slices.Insert(l.Ran, i, RunSeries{First: at, Last: at})
	if len(l.Ran) > maxSeries {
		l.Ran = joinClosest(l.Ran)
	}
	return l
}

// joinClosest joins the two closest neighbors in the older half of a list. No run is forgotten, and the long and the
// recent periods without runs stay open for a corrected clock.
func joinClosest(ran []RunSeries) []RunSeries {
	distance := func(i int) time.Duration { return ran[i+1].First.Sub(ran[i].Last) }
	closest := 0
	for i := range len(ran) / 2 {
		if distance(i) < distance(closest) {
			closest = i
		}
	}
	ran[closest].Last = ran[closest+1].Last
	return slices.Delete(ran, closest+1, closest+2)
}

// WithMissed returns the log with a series of missed times, of which "first" and "last" are the outermost.
func (l *ScheduleLog) WithMissed(s MissedSeries, first, last time.Time) *ScheduleLog {
	l = l.withoutMissedFrom(first)
	l.Last, s.Before = last, cmp.Or(s.Before, last.Add(time.Second))
	if n := len(l.Missed); n > 0 {
		if latest := &l.Missed[n-1]; latest.Before.Equal(first) && latest.Cron == s.Cron && latest.Zone == s.Zone {
			latest.Before = s.Before
			return l
		}
	}
	l.Missed = append(l.Missed, s)
	l.Missed = l.Missed[max(0, len(l.Missed)-maxSeries):]
	return l
}

// Rewound returns the log after the clock was set back to the given time. If the wrong clock has made the schedule
// miss that time, Last returns to the start of the missed series, so that the series is processed again.
func (l *ScheduleLog) Rewound(now time.Time) *ScheduleLog {
	l = l.clone()
	l.Last = now
	if i := slices.IndexFunc(l.Missed, func(s MissedSeries) bool { return s.Before.After(now) }); i >= 0 {
		l.Last = earlier(now, l.Missed[i].After)
		l.Missed = l.Missed[:i]
	}
	return l
}

// withoutMissedFrom returns a copy of the log without the missed times from "at" on, which are being processed again.
func (l *ScheduleLog) withoutMissedFrom(at time.Time) *ScheduleLog {
	l = l.clone()
	l.Missed = slices.DeleteFunc(l.Missed, func(s MissedSeries) bool { return !s.After.Before(at) })
	for i := range l.Missed {
		l.Missed[i].Before = earlier(l.Missed[i].Before, at)
	}
	return l
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
