package ops

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
)

// maxMissedTimes is the number of missed times that a schedule's view considers.
const maxMissedTimes = 100

// missedTimes returns the latest times for which the master has submitted no task, newest first. It omits the times
// whose backfill has succeeded and left the history, because no listing shows that run.
func (d Direct) missedTimes(ctx context.Context, s submit.Schedule) (times []time.Time, err error) {
	if s.Log == nil || len(s.Log.Missed) == 0 {
		return nil, nil
	}
	for _, series := range slices.Backward(s.Log.Missed) {
		table, err := timetable.Parse(series.Cron, series.Zone)
		for at := series.Before; err == nil && len(times) < maxMissedTimes; {
			if at = table.Last(series.After, at.Add(-time.Nanosecond)); at.IsZero() {
				break
			}
			times = append(times, at.In(table.Zone()))
		}
	}
	var runs lookup.PastRunIndex
	err = d.withSession(ctx, func(session *coordinator.Session) (err error) {
		runs.Expired, err = lookup.ReadPastRuns(ctx, session, s.Name)
		return err
	})
	return slices.DeleteFunc(times, func(at time.Time) bool {
		state, _ := runs.State(at)
		return state == lookup.RunSucceeded
	}), err
}

// RepairedRuns maps the ID of each unsuccessful run to a later run among the given runs that has succeeded for the same
// time, if that success still stands.
func RepairedRuns(runs []Task) map[task.ID]task.ID {
	var index lookup.PastRunIndex
	for _, t := range runs {
		if run := pastRunOf(t); run.Status != "" && !run.At.IsZero() {
			index.Add(run)
		}
	}
	repaired := make(map[task.ID]task.ID)
	for _, t := range runs {
		isUnsuccessful := !t.Ended.IsZero() && t.State != string(task.StatusDone)
		if success := index.RepairOf(t.ID, t.Spec.ScheduledAt); isUnsuccessful && success != "" {
			repaired[t.ID] = success
		}
	}
	return repaired
}
