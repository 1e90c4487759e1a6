package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// An upstreamWait is a workflow that waits for a schedule.
type upstreamWait struct {
	workflow.Upstream
	waiter task.ID
	since  time.Time // when the master recorded the state
}

// collectUpstreamWaits reads what the waiting workflows wait for, oldest first. Besides a sample, it covers the latest
// run of each collected schedule, because that run can block its schedule for longer than the sample reaches back.
func (q *Queue) collectUpstreamWaits(ctx context.Context, s *coordinator.Session, client *submit.Client) error {
	if len(q.Schedules) == 0 {
		return nil
	}
	sample := submit.Query{Limit: waitingTasks, NoControl: true, Workflows: true, States: []string{submit.StateWaiting}}
	waiting, err := client.Tasks(ctx, sample)
	if err != nil {
		return err
	}
	tasks := waiting.Tasks
	for _, schedule := range q.Schedules {
		tasks = append(tasks, schedule.Last)
	}
	var ids []task.ID
	for _, t := range tasks {
		if t.State == submit.StateWaiting && len(t.Spec.AfterSchedules) > 0 {
			ids = append(ids, t.ID)
		}
	}
	slices.SortFunc(ids, task.CompareIDs)
	for _, id := range slices.Compact(ids) {
		data, stat, err := s.Get(ctx, workflow.UpstreamPath(id))
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) && !errors.Is(err, coordinator.ErrNoAuth) {
			return err
		}
		q.upstreamWaits = append(q.upstreamWaits, upstreamWait{workflow.ParseUpstream(data), id, stat.Mtime})
	}
	return nil
}

func findBrokenSchedules(f *Facts) (found []Finding, known bool) {
	for _, s := range f.Queue.Schedules {
		why := s.Error
		if s.Err != nil {
			why = s.Err.Error()
		}
		if why != "" && !s.Paused {
			found = append(found, Finding{About: s.Name, Text: fmt.Sprintf("schedule %s cannot submit tasks: %s", s.Name, why), Do: "mw cron show " + s.Name})
		}
	}
	return append(found, findBlockedRuns(f)...), true
}

// findBlockedRuns reports the oldest workflow that waits for a repair of each schedule.
func findBlockedRuns(f *Facts) (found []Finding) {
	reported := make(map[string]bool)
	for _, w := range f.Queue.upstreamWaits {
		text, remedy := w.Explain()
		if remedy != "" && !reported[w.Schedule] && !w.expectsRun(f) {
			reported[w.Schedule] = true
			found = append(found, Finding{About: w.Schedule, Text: "workflow " + w.waiter.Short() + " " + text, Do: remedy})
		}
	}
	return found
}

// upstreamLag is how long the master may take to record a run that was submitted together with its waiter.
const upstreamLag = 5 * time.Second

// expectsRun reports whether the awaited time may still get a run without a repair, as with --overlap queue.
func (w upstreamWait) expectsRun(f *Facts) bool {
	isBehind := slices.ContainsFunc(f.Queue.Schedules, func(s submit.Schedule) bool {
		processed := s.Schedule.Last
		return s.Name == w.Schedule && !s.Paused && !processed.IsZero() && processed.Before(w.At)
	})
	return w.State == workflow.UpstreamMissing && (isBehind || f.Now.Sub(w.since) < upstreamLag)
}
