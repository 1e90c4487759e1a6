package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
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
	Runs  []ScheduleRun `json:"runs" doc:"Newest first, including retries. With by_time, the latest scheduled time comes first."`
	Next  string        `json:"next,omitempty" doc:"The cursor of the next page of runs."`
	Steps []string      `json:"steps" doc:"One page of step names. If there are several pages, failed steps come first."`
	Total int           `json:"total" doc:"The number of step names on all pages."`

	Pending *PendingRun `json:"pending,omitempty" doc:"A blocked run, or else the oldest unfinished run, on any page."`
}

// A ScheduleRun is one column of a [RunGrid].
type ScheduleRun struct {
	TaskRow
	ScheduledAt time.Time          `json:"scheduled_at,omitzero"` // The time for which the run was scheduled.
	RepairedBy  task.ID            `json:"repaired_by,omitempty"` // The later run that has succeeded for the time of an unsuccessful run.
	Steps       map[string]StepRow `json:"steps,omitempty" doc:"By name."`
}

// A RunPage selects one page of a [RunGrid].
type RunPage struct {
	ByTime     bool   // Order the runs by their scheduled time, and only then by their submission.
	Cursor     string // The field Next of the previous page.
	StepOffset int
}

// A runPosition is a run's place in the order of a [RunPage]. As a cursor, it stays valid when the run leaves the history.
type runPosition struct {
	at millis // 0 unless the order is by time
	id task.ID
}

func (p RunPage) positionOf(e *entry) runPosition {
	if !p.ByTime {
		return runPosition{id: e.id}
	}
	return runPosition{cmp.Or(e.scheduledAt, e.submitted), e.id} // The records of older releases lack the scheduled time.
}

func (p runPosition) compare(other runPosition) int {
	return cmp.Or(cmp.Compare(p.at, other.at), task.CompareIDs(p.id, other.id))
}

func (p runPosition) cursor() string {
	if p.at == 0 {
		return string(p.id)
	}
	return fmt.Sprintf("%s_%d", p.id, p.at)
}

// parseRunCursor returns the zero position for an empty cursor.
func parseRunCursor(cursor string) (runPosition, error) {
	if cursor == "" {
		return runPosition{}, nil
	}
	idText, atText, _ := strings.Cut(cursor, "_")
	id, idErr := task.ParseID(idText)
	at, atErr := strconv.ParseInt(cmp.Or(atText, "0"), 10, 64)
	if idErr != nil || atErr != nil {
		return runPosition{}, ops.InvalidError(fmt.Sprintf("invalid cursor %.60q: use the field next of the previous page", cursor))
	}
	return runPosition{millis(at), id}, nil
}

// runs returns one page of a schedule's runs, and the cursor of the next page.
func (x *index) runs(schedule string, p RunPage) (runs []*entry, next string, err error) {
	end, err := parseRunCursor(p.Cursor)
	if err != nil {
		return nil, "", err
	}
	for _, e := range slices.Backward(x.entries()) {
		if e.isRun() && e.schedule == schedule && (end.id == "" || p.positionOf(e).compare(end) < 0) {
			runs = append(runs, e)
		}
	}
	slices.SortFunc(runs, func(a, b *entry) int { return p.positionOf(b).compare(p.positionOf(a)) })
	if len(runs) <= runsPerPage {
		return runs, "", nil
	}
	return runs[:runsPerPage], p.positionOf(runs[runsPerPage-1]).cursor(), nil
}

// Runs returns one page of a schedule's runs, with one page of their steps.
func (s *Service) Runs(ctx context.Context, schedule string, p RunPage, mayRead MayRead) (RunGrid, error) {
	f, err := s.follow(ctx)
	if err != nil {
		return RunGrid{}, err
	}
	grid := RunGrid{Runs: []ScheduleRun{}, Steps: []string{}}
	var unfinished unfinishedRuns
	f.with(func(x *index) {
		now, repaired := millisOf(time.Now()), x.repairedRuns()
		grid.Coverage, unfinished = x.coverage(), x.unfinishedRuns(schedule, now)
		var runs []*entry
		runs, grid.Next, err = x.runs(schedule, p)
		for _, e := range runs {
			grid.Runs = append(grid.Runs, ScheduleRun{TaskRow: x.row(e, mayRead, now), ScheduledAt: e.scheduledAt.time(), RepairedBy: repaired[e.id]})
		}
	})
	if err == nil {
		grid.Pending, err = s.pendingRun(ctx, unfinished)
	}
	if err != nil {
		return grid, err
	}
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
	grid.Steps = page(grid.Steps, p.StepOffset, stepsPerPage)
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
