// Package taskmetrics counts the outcomes, retries, warnings, run times and waiting times of tasks for Prometheus.
//
// The process that records an attempt counts it. A worker counts its own attempts. A master counts the attempts that
// remote workers report to its API, and the outcomes that its scheduler records.
package taskmetrics

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Counters holds the task metrics of one worker or master. The zero value is ready to use, and is safe for
// concurrent use.
type Counters struct {
	mu     sync.Mutex // protects the field below
	series seriesTable
}

// A series holds the metrics of the tasks and array elements that have the same labels.
type series struct {
	labels   metrics.Pair
	ended    map[task.Status]int
	retried  map[task.Outcome]int // attempts that led to a retry
	warned   int                  // finished attempts that have a warning
	waited   metrics.Histogram
	duration metrics.Histogram
}

// newSeries sets the common counters to zero, because Prometheus does not count a series' first value as an increase.
func newSeries(labels metrics.Pair) *series {
	return &series{
		labels:  labels,
		ended:   map[task.Status]int{task.StatusDone: 0, task.StatusFailed: 0},
		retried: map[task.Outcome]int{task.OutcomeFailed: 0},
	}
}

// Labels returns the labels under which a task is counted.
func (c *Counters) Labels(k Key) metrics.Pair {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.series.get(k).labels
}

// CountWait records how long a task or array element waited for its first attempt.
func (c *Counters) CountWait(k Key, waited time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.series.get(k).waited.Add(waited)
}

// CountEnded counts tasks or array elements that have reached a final status.
func (c *Counters) CountEnded(k Key, status task.Status, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.series.get(k).ended[status] += n
}

// CountAttempt counts a task's finished attempt. An empty status means that the task runs again. The record is zero if
// the task ended without an attempt.
func (c *Counters) CountAttempt(k Key, record *task.Attempt, status task.Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.series.get(k)
	s.addRecord(record, status)
	if status != "" {
		s.ended[status]++
	}
}

// CountElementAttempt is like CountAttempt for an array element. It omits the final states that
// [Counters.CountArrayEnd] counts.
func (c *Counters) CountElementAttempt(k Key, record *task.Attempt, status task.Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.series.get(k)
	s.addRecord(record, status)
	if status != "" && status != task.StatusExpired && status != task.StatusDead && status != task.StatusLost {
		s.ended[status]++
	}
}

// CountArrayEnd counts a finished array's elements in the states that usually only the scheduler records.
func (c *Counters) CountArrayEnd(k Key, elements array.Counts) {
	endings := map[task.Status]int{
		task.StatusExpired: elements.Expired, task.StatusDead: elements.Dead, task.StatusLost: elements.Lost,
	}
	for status, n := range endings {
		if n > 0 {
			c.CountEnded(k, status, n)
		}
	}
}

func (s *series) addRecord(r *task.Attempt, status task.Status) {
	if isSuspension := r.Awaits != ""; status == "" && !isSuspension {
		s.retried[r.Outcome]++
	}
	if r.Warning != "" {
		s.warned++
	}
	if !r.Started.IsZero() {
		s.duration.Add(r.Ended.Sub(r.Started))
	}
}

// Write adds the metrics to a page.
func (c *Counters) Write(p *metrics.Page) {
	all := c.snapshot()
	p.Metric("mw_tasks_ended_total", metrics.Counter, metrics.TasksEnded)
	for _, s := range all {
		for _, status := range slices.Sorted(maps.Keys(s.ended)) {
			p.Value(float64(s.ended[status]), "queue", s.labels.Queue, "name", s.labels.Name, "status", string(status))
		}
	}
	p.Metric("mw_task_retries_total", metrics.Counter, "Attempts of tasks and array elements that led to a retry, by outcome.")
	for _, s := range all {
		for _, outcome := range slices.Sorted(maps.Keys(s.retried)) {
			p.Value(float64(s.retried[outcome]), "queue", s.labels.Queue, "name", s.labels.Name, "outcome", string(outcome))
		}
	}
	p.Metric("mw_task_warnings_total", metrics.Counter, "Finished attempts of tasks and array elements that have a warning.")
	for _, s := range all {
		p.Value(float64(s.warned), "queue", s.labels.Queue, "name", s.labels.Name)
	}
	p.Metric("mw_task_wait_seconds", metrics.HistogramKind, "Time from when a task or array element became ready to its first attempt. Accurate to one second.")
	for _, s := range all {
		p.Histogram(&s.waited, "queue", s.labels.Queue, "name", s.labels.Name)
	}
	p.Metric("mw_task_duration_seconds", metrics.HistogramKind, "Duration of attempts.")
	for _, s := range all {
		p.Histogram(&s.duration, "queue", s.labels.Queue, "name", s.labels.Name)
	}
}

// snapshot returns a sorted copy of all series, so that formatting a large page does not delay any report.
func (c *Counters) snapshot() []series {
	c.mu.Lock()
	all := make([]series, 0, len(c.series.byLabels))
	for _, s := range c.series.byLabels {
		clone := *s
		clone.ended, clone.retried = maps.Clone(s.ended), maps.Clone(s.retried)
		all = append(all, clone)
	}
	c.mu.Unlock()
	slices.SortFunc(all, func(a, b series) int { return CompareLabels(a.labels, b.labels) })
	return all
}
