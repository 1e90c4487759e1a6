package ops

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// An OutdatedSchedule has runs that used the work which a backfill replaces, directly or through another schedule.
type OutdatedSchedule struct {
	Name  string    `json:"name"`  // The name of the dependent schedule.
	Times int       `json:"times"` // The number of its times that have such a run.
	From  time.Time `json:"from"`  // The first of those times.
	To    time.Time `json:"to"`    // The last of those times.
}

// BackfillCommand returns the command that runs the outdated times again.
func (o OutdatedSchedule) BackfillCommand() string {
	return fmt.Sprintf("mw cron backfill %s --all --from %s --to %s", o.Name, o.From.Format(time.RFC3339), o.To.Format(time.RFC3339))
}

// FindOutdatedSchedules returns the dependent schedules of a backfill of steps, given its reports. A schedule comes after
// the schedules that it waits for, which is the order in which to repeat them.
func FindOutdatedSchedules(ctx context.Context, q Queue, name string, reports []BackfillRun) (found []OutdatedSchedule, _ error) {
	repeated := make(map[int64]time.Time)
	for _, run := range reports {
		if run.Resumes != "" && run.Refused == "" {
			repeated[run.At.Unix()] = run.At
		}
	}
	if len(repeated) == 0 {
		return nil, nil
	}
	all, err := q.Schedules(ctx)
	if err != nil {
		return nil, err
	}
	graph, outdated := NewScheduleGraph(all), map[string]map[int64]time.Time{name: repeated}
	for _, dependent := range graph.downstream(name) {
		if outdated[dependent], err = graph.outdatedTimes(ctx, q, dependent, outdated); err != nil {
			return nil, err
		}
		if times := slices.SortedFunc(maps.Values(outdated[dependent]), time.Time.Compare); len(times) > 0 {
			found = append(found, OutdatedSchedule{Name: dependent, Times: len(times), From: times[0], To: times[len(times)-1]})
		}
	}
	return found, nil
}

// downstream returns the schedules that wait for the named schedule, directly or indirectly, in topological order.
func (g ScheduleGraph) downstream(name string) (order []string) {
	seen := make(map[string]bool)
	var visit func(string)
	visit = func(name string) {
		if seen[name] {
			return
		}
		seen[name] = true
		for _, dependent := range slices.Backward(g.Dependents(name)) {
			visit(dependent)
		}
		order = append(order, name)
	}
	visit(name)
	slices.Reverse(order)
	return order[1:]
}

// outdatedTimes returns the times of a schedule whose listed runs have waited for an outdated time, and have then
// started. Times are keyed by their Unix time.
func (g ScheduleGraph) outdatedTimes(ctx context.Context, q Queue, name string, outdated map[string]map[int64]time.Time) (map[int64]time.Time, error) {
	times := make(map[int64]time.Time)
	for t, err := range ScheduleRuns(ctx, q, name, true) {
		if errors.Is(err, submit.ErrNoSchedule) {
			break
		}
		if err != nil {
			return nil, err
		}
		at := t.Spec.ScheduledAt
		isAwaited := func(upstream string) bool {
			_, isOutdated := outdated[upstream][g[upstream].awaitedTime(at).Unix()]
			return isOutdated
		}
		if hasStarted(t) && slices.ContainsFunc(g[name].Spec.AfterSchedules, isAwaited) {
			times[at.Unix()] = at
		}
	}
	return times, nil
}

// hasStarted reports whether the run of a workflow may have started a step.
func hasStarted(t Task) bool {
	switch task.Status(t.State) {
	case task.StatusCancelled, task.StatusExpired, task.StatusSkipped:
		return workflow.HasStarted(t.Attempts, t.Last)
	}
	return t.Group != GroupWaiting
}
