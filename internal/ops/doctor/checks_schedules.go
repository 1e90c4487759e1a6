package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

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
	q.upstreamWaits, err = submit.ReadWaits(ctx, s, slices.Compact(ids))
	return err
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

// findBlockedRuns reports the oldest workflow that each schedule blocks.
func findBlockedRuns(f *Facts) (found []Finding) {
	reported := make(map[string]bool)
	for _, w := range workflow.BlockedWaits(f.Queue.upstreamWaits, f.Now) {
		if !reported[w.Schedule] {
			reported[w.Schedule] = true
			found = append(found, Finding{About: w.Schedule, Text: "workflow " + w.Waiter.Short() + " " + w.Text, Do: w.Remedy})
		}
	}
	return found
}
