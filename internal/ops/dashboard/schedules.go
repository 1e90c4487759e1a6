package dashboard

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

const (
	schedulesPerPage = 50
	runsPerPage      = 20
)

// Schedules returns one page of the schedules whose name or owner contains the text, and the number of
// matches on all pages.
func (s *Service) Schedules(ctx context.Context, text string, offset int) ([]ops.Schedule, int, error) {
	all, err := s.queue.Schedules(ctx)
	all = slices.DeleteFunc(all, func(s ops.Schedule) bool {
		return !strings.Contains(strings.ToLower(s.Name+" "+s.Owner), strings.ToLower(text))
	})
	return page(all, offset, schedulesPerPage), len(all), err
}

// A RunGrid holds the recent runs of a schedule, and the states of their steps.
type RunGrid struct {
	Coverage
	Runs  []ScheduleRun `json:"runs" doc:"Newest first, including retries."`
	Next  task.ID       `json:"next,omitempty" doc:"The cursor of the next page of runs."`
	Steps []string      `json:"steps" doc:"One page of step names. If there are several pages, failed steps come first."`
	Total int           `json:"total" doc:"The number of step names on all pages."`
}

// A ScheduleRun is one column of a [RunGrid].
type ScheduleRun struct {
	TaskRow
	ScheduledAt time.Time          `json:"scheduled_at,omitzero"` // The time for which the run was scheduled.
	Steps       map[string]StepRow `json:"steps,omitempty" doc:"By name."`
}

// Runs returns a schedule's runs that are older than the cursor, with the steps from the given offset on.
func (s *Service) Runs(ctx context.Context, schedule string, cursor task.ID, offset int, mayRead MayRead) (RunGrid, error) {
	f, err := s.follow(ctx)
	if err != nil {
		return RunGrid{}, err
	}
	grid := RunGrid{Runs: []ScheduleRun{}, Steps: []string{}}
	f.with(func(x *index) {
		grid.Coverage = x.coverage()
		for _, e := range slices.Backward(x.entries()) {
			if e.schedule != schedule || e.stepOf != "" || e.hookOf != "" || cursor != "" && task.CompareIDs(e.id, cursor) >= 0 {
				continue
			}
			if len(grid.Runs) == runsPerPage {
				grid.Next = grid.Runs[runsPerPage-1].ID
				break
			}
			grid.Runs = append(grid.Runs, ScheduleRun{TaskRow: x.row(e, mayRead, millisOf(time.Now())), ScheduledAt: e.scheduledAt.time()})
		}
	})
	all := make([][]StepRow, len(grid.Runs))
	failed := make(map[string]bool) // has a key for every name
	for i, run := range grid.Runs {
		if run.Kind != KindWorkflow {
			continue
		}
		if all[i], err = s.stepsOf(ctx, run.TaskRow); err != nil {
			return grid, err
		}
		for _, step := range all[i] {
			if _, known := failed[step.Name]; !known {
				grid.Steps = append(grid.Steps, step.Name)
			}
			failed[step.Name] = failed[step.Name] || step.Group == ops.GroupFailed
		}
	}
	if grid.Total = len(grid.Steps); grid.Total > stepsPerPage {
		slices.SortStableFunc(grid.Steps, func(a, b string) int { return boolInt(failed[b]) - boolInt(failed[a]) })
	}
	grid.Steps = page(grid.Steps, offset, stepsPerPage)
	for i, steps := range all {
		grid.Runs[i].Steps = make(map[string]StepRow)
		for _, step := range steps {
			if slices.Contains(grid.Steps, step.Name) {
				grid.Runs[i].Steps[step.Name] = step
			}
		}
	}
	return grid, nil
}

// stepsOf returns the public rows of a workflow's steps. It caches them if the workflow has finished.
func (s *Service) stepsOf(ctx context.Context, run TaskRow) ([]StepRow, error) {
	return s.steps.get(run.ID, func() (rows []StepRow, valid time.Duration, err error) {
		steps, err := s.queue.Steps(ctx, run.ID)
		if errors.Is(err, submit.ErrNoTask) {
			err = nil
		}
		for _, step := range steps {
			rows = append(rows, newStepRow(step, nobody))
		}
		if !run.Ended.IsZero() {
			valid = idleTimeout
		}
		return rows, valid, err
	})
}
