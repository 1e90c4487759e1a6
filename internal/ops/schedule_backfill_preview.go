package ops

import (
	"context"
	"time"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
)

// ParsePeriod returns the backfill of a period whose ends are dates or times, as people write them, in the time zone of
// a schedule. An empty end means now. An [InvalidError] starts with the name of the wrong end, "from" or "to".
func ParsePeriod(s Schedule, from, to string) (Backfill, error) {
	zone, err := time.LoadLocation(s.Zone)
	if err != nil {
		return Backfill{}, err
	}
	b := Backfill{To: time.Now()}
	if b.From, err = notation.PeriodStart(from, zone); err != nil {
		return b, InvalidError("from: " + err.Error())
	}
	if to == "" {
		return b, nil
	}
	if b.To, err = notation.PeriodEnd(to, zone); err != nil {
		return b, InvalidError("to: " + err.Error())
	}
	return b, nil
}

// An UnmatchedRun is a successful run in the period of a backfill that matches none of the backfill's times, as after a
// change of the schedule. The backfill may repeat its work.
type UnmatchedRun struct {
	Task task.ID   `json:"task"` // The run's ID.
	At   time.Time `json:"at"`   // The time for which the run was scheduled.
}

// FindUnmatchedRun returns the newest [UnmatchedRun] of a backfill with the given reports. It returns nil if there is
// none, if the backfill runs nothing, or if it is meant to repeat successful times.
func FindUnmatchedRun(ctx context.Context, q Queue, name string, b Backfill, reports []BackfillRun) (*UnmatchedRun, error) {
	times, runsAny := make(map[int64]bool), false
	for _, run := range reports {
		times[run.At.Unix()] = true
		runsAny = runsAny || !run.Exists
	}
	if b.All || len(b.Steps) > 0 || !runsAny {
		return nil, nil
	}
	for t, err := range ScheduleRuns(ctx, q, name, true) {
		if err != nil {
			return nil, err
		}
		at := t.Spec.ScheduledAt
		if t.Group == GroupDone && !times[at.Unix()] && !at.Before(b.From) && !at.After(b.To) {
			return &UnmatchedRun{Task: t.ID, At: at}, nil
		}
	}
	return nil, nil
}

// A BackfillPreview is the result of a backfill's dry run.
type BackfillPreview struct {
	Times     []BackfillRun `json:"times"`               // Oldest first, and never empty.
	Unmatched *UnmatchedRun `json:"unmatched,omitempty"` // A successful run for another time of the period.

	Outdated []OutdatedSchedule `json:"outdated,omitempty"` // The dependent schedules whose runs a backfill of steps outdates.
}

// PreviewBackfill performs a dry run for a period in the form of [ParsePeriod].
func PreviewBackfill(ctx context.Context, q Queue, name, from, to string, all bool, steps []string) (p BackfillPreview, err error) {
	s, err := q.Schedule(ctx, name)
	if err != nil {
		return p, err
	}
	b, err := ParsePeriod(s, from, to)
	if err != nil {
		return p, err
	}
	b.All, b.Steps, b.DryRun = all, steps, true
	err = q.Backfill(ctx, name, b, func(run BackfillRun) error {
		p.Times = append(p.Times, run)
		return nil
	})
	if err == nil {
		p.Unmatched, err = FindUnmatchedRun(ctx, q, name, b, p.Times)
	}
	if err == nil {
		p.Outdated, err = FindOutdatedSchedules(ctx, q, name, p.Times)
	}
	return p, err
}
