package ops

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task/timetable"
)

// A ScheduleGraph holds schedules by name, to examine how they wait for each other.
type ScheduleGraph map[string]Schedule

// NewScheduleGraph returns the graph of a list of schedules.
func NewScheduleGraph(all []Schedule) ScheduleGraph {
	g := make(ScheduleGraph, len(all))
	for _, s := range all {
		g[s.Name] = s
	}
	return g
}

// Plan adds a valid schedule to the graph, as if it were stored at the given time.
func (g ScheduleGraph) Plan(s Schedule, now time.Time) {
	stored, exists := g[s.Name]
	table, err := timetable.Parse(s.Cron, s.Zone)
	switch {
	case exists && stored.Cron == s.Cron && stored.Zone == s.Zone, stored.State == SchedulePaused:
		s.Last, s.Next, s.Task = stored.Last, stored.Next, stored.Task
	case err == nil:
		s.Next = []time.Time{table.Next(now)}
	}
	g[s.Name] = s
}

func (g ScheduleGraph) names() []string { return slices.Sorted(maps.Keys(g)) }

// Dependents returns the sorted names of the schedules that wait for the named schedule.
func (g ScheduleGraph) Dependents(name string) []string {
	return slices.DeleteFunc(g.names(), func(other string) bool { return !slices.Contains(g[other].Spec.AfterSchedules, name) })
}

// Cycles returns a shortest cycle through each of the named schedules, unless an earlier cycle contains that schedule.
// Each member of a cycle waits for the next, and the last member waits for the first.
func (g ScheduleGraph) Cycles(names []string) (cycles [][]string) {
	for _, name := range names {
		if slices.ContainsFunc(cycles, func(cycle []string) bool { return slices.Contains(cycle, name) }) {
			continue
		}
		if cycle := g.cycleThrough(name); cycle != nil {
			cycles = append(cycles, cycle)
		}
	}
	return cycles
}

func (g ScheduleGraph) cycleThrough(start string) []string {
	seen := make(map[string]bool)
	for paths := [][]string{{start}}; len(paths) > 0; paths = paths[1:] {
		path := paths[0]
		for _, upstream := range g[path[len(path)-1]].Spec.AfterSchedules {
			if upstream == start {
				return path
			}
			if !seen[upstream] {
				seen[upstream] = true
				paths = append(paths, append(slices.Clip(path), upstream))
			}
		}
	}
	return nil
}

// A MissingRun is a past time of a schedule that has no run, and that another schedule's run will wait for.
type MissingRun struct {
	workflow.Upstream
	Waiter string // the name of the waiting schedule
}

// MissingRuns returns the times that the next runs would wait for in vain, because the awaited schedule started later.
// It examines the waits that involve one of the named schedules. The backfill of such a time may wait too, so the
// result also has the times that it needs, before it.
func (g ScheduleGraph) MissingRuns(ctx context.Context, q Queue, names []string, now time.Time) ([]MissingRun, error) {
	search := missingRunSearch{graph: g, queue: q, now: now, seen: make(map[scheduledTime]bool)}
	for _, name := range g.names() {
		s := g[name]
		for _, upstream := range s.Spec.AfterSchedules {
			if len(s.Next) == 0 || !slices.Contains(names, name) && !slices.Contains(names, upstream) {
				continue
			}
			if err := search.visit(ctx, []string{name}, upstream, s.Next[0]); err != nil {
				return nil, err
			}
		}
	}
	return search.found, nil
}

type scheduledTime struct {
	schedule string
	unix     int64
}

type missingRunSearch struct {
	graph ScheduleGraph
	queue Queue
	now   time.Time
	seen  map[scheduledTime]bool
	found []MissingRun
}

// visit examines the wait for a schedule by a run with the given time. That run belongs to the last of the waiters.
func (m *missingRunSearch) visit(ctx context.Context, waiters []string, name string, runAt time.Time) error {
	s := m.graph[name]
	at, isSkipped := skippedTime(s, runAt, m.now)
	key := scheduledTime{name, at.Unix()}
	if !isSkipped || m.seen[key] || slices.Contains(waiters, name) {
		return nil
	}
	m.seen[key] = true
	if exists, err := timeHasRun(ctx, m.queue, name, at); exists || err != nil {
		return err
	}
	for _, upstream := range s.Spec.AfterSchedules {
		if err := m.visit(ctx, append(slices.Clip(waiters), name), upstream, at); err != nil {
			return err
		}
	}
	m.found = append(m.found, MissingRun{workflow.Upstream{State: workflow.UpstreamMissing, Schedule: name, At: at}, waiters[len(waiters)-1]})
	return nil
}

// skippedTime returns the time of a schedule that a run with the given time waits for. It reports whether that time
// is past, and is neither the latest time that the master has processed nor one that it will process.
func skippedTime(s Schedule, runAt, now time.Time) (at time.Time, isSkipped bool) {
	at = s.awaitedTime(runAt)
	isPending := len(s.Next) > 0 && s.Next[0].Unix() <= at.Unix()
	wasProcessed := s.Task != nil && s.Last.Unix() == at.Unix()
	return at, !at.IsZero() && !at.After(now) && !isPending && !wasProcessed
}

// awaitedTime returns the time of the schedule for which a dependent run with the given time waits, or the zero time if
// there is none.
func (s Schedule) awaitedTime(runAt time.Time) time.Time {
	table, err := timetable.Parse(s.Cron, s.Zone)
	if err != nil {
		return time.Time{}
	}
	var phase time.Time
	if strings.HasPrefix(s.Cron, "@every") {
		if phase = s.Last; len(s.Next) > 0 {
			phase = s.Next[0]
		}
	}
	return workflow.AwaitedTime(table, phase, runAt)
}

// timeHasRun reports whether a time of a schedule has succeeded or has an unfinished run.
func timeHasRun(ctx context.Context, q Queue, name string, at time.Time) (exists bool, _ error) {
	err := q.Backfill(ctx, name, Backfill{From: at, To: at, DryRun: true}, func(run BackfillRun) error {
		exists = run.Exists
		return nil
	})
	if err == nil {
		return exists, nil
	}
	// The schedule is only planned, or belongs to another owner. A listing lacks the runs that have left the history.
	for t, err := range ScheduleRuns(ctx, q, name, true) {
		if errors.Is(err, submit.ErrNoSchedule) {
			break
		}
		if err != nil {
			return false, err
		}
		if t.Spec.ScheduledAt.Unix() == at.Unix() && (t.Ended.IsZero() || t.Group == GroupDone) {
			return true, nil
		}
	}
	return false, nil
}
