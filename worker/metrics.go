package worker

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/security/certexpiry"
	"github.com/mwqueue/mw/internal/sys/procmetrics"
	"github.com/mwqueue/mw/metrics"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/progress"
)

// stats collects the worker's Prometheus metrics. The zero value is ready to use, and its methods
// are safe for concurrent use.
type stats struct {
	mu    sync.Mutex // protects the fields below
	tasks metrics.Series[taskStats]
	slots struct{ busy, free, drained int }
}

// taskStats holds the metrics of tasks and array elements with the same queue and name.
type taskStats struct {
	ended    map[task.Status]int
	retried  map[task.Outcome]int // number of attempts that led to a retry, by outcome
	warned   int                  // number of finished attempts that have a warning
	waited   metrics.Histogram
	duration metrics.Histogram
	live     map[*progress.Attempt]struct{} // running attempts
}

func (t *stats) forSpec(s *task.Spec) *taskStats {
	name := s.Name
	if s.HookOf != "" { // The default name of a hook is unique, and would use up one of the limited series.
		name = strings.TrimSuffix(name, " of "+s.HookOf.Short())
	}
	of := t.tasks.Get(s.QueueName(), name)
	if of.ended == nil {
		// Initialize the common series to zero, because Prometheus does not count a series' first
		// value as an increase.
		of.ended = map[task.Status]int{task.StatusDone: 0, task.StatusFailed: 0}
		of.retried = map[task.Outcome]int{task.OutcomeFailed: 0}
	}
	return of
}

// observeStart records how long a task or array element waited before its first attempt.
func (t *stats) observeStart(a *attempt) {
	if a.number != 1 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forSpec(&a.spec).waited.Add(time.Duration(a.assigned.Waited)*time.Second + time.Since(a.readAt))
}

// trackRunning counts an attempt as running until the returned function is called.
func (t *stats) trackRunning(s *task.Spec, a *progress.Attempt) (ended func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	of := t.forSpec(s)
	if of.live == nil {
		of.live = make(map[*progress.Attempt]struct{})
	}
	of.live[a] = struct{}{}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(of.live, a)
	}
}

// meanProgress returns the mean progress, from 0 to 1, of the running attempts that have reported
// any.
func (t *taskStats) meanProgress() (part float64, reported bool) {
	n := 0
	for a := range t.live {
		if last := a.Last(); !last.At.IsZero() {
			part += last.Part
			n++
		}
	}
	return part / float64(max(n, 1)), n > 0
}

// observeEnd counts a finished attempt. An empty status means that the task runs again. The record
// r is zero if the task ended without an attempt.
func (t *stats) observeEnd(s *task.Spec, r *task.Attempt, status task.Status) {
	t.mu.Lock()
	defer t.mu.Unlock()
	of := t.forSpec(s)
	if status != "" {
		of.ended[status]++
	} else if r.Awaits == "" {
		of.retried[r.Outcome]++
	}
	if r.Warning != "" {
		of.warned++
	}
	if !r.Started.IsZero() {
		of.duration.Add(r.Ended.Sub(r.Started))
	}
}

// observeElementEnd is like observeEnd for an array element. It omits the states that the master counts.
func (t *stats) observeElementEnd(s *task.Spec, r *task.Attempt, status task.Status) {
	if status != task.StatusExpired && status != task.StatusDead && status != task.StatusLost {
		t.observeEnd(s, r, status)
	}
}

// observeSlots updates the slot gauges.
func (t *stats) observeSlots(s *slots) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.slots.busy, t.slots.free, t.slots.drained = s.busy-s.lending, max(0, s.size-s.busy+s.lending), 0
	if s.draining || s.evicted {
		t.slots.free, t.slots.drained = 0, t.slots.free
	}
}

// Metrics returns the handler for the worker's GET /metrics, in Prometheus format. At most
// [metrics.MaxNames] task names get their own series.
func (w *Worker) Metrics() http.Handler {
	return metrics.Handler(func(_ context.Context, p *metrics.Page) {
		w.stats.write(p)
		w.blobs.writeMetrics(p)
		p.Metric("mw_worker_disconnected_tasks", metrics.Gauge, "Attempts that the worker keeps while it has no session.")
		p.Value(float64(w.disconnected.Load()))
		p.Metric("mw_worker_out_of_memory_total", metrics.Counter, "Commands that ran out of memory, at their own limit or at the host's.")
		p.Value(float64(w.outOfMemory.Load()))
		certexpiry.WriteMetrics(p, w.cfg.KeyFile, w.cfg.CertFile, w.cfg.CAFile)
		procmetrics.Write(p)
	})
}

func (t *stats) write(p *metrics.Page) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p.Metric("mw_worker_slots", metrics.Gauge, "Slots of the worker: busy, free or drained. Drained slots are idle but receive no tasks.")
	p.Value(float64(t.slots.busy), "state", "busy")
	p.Value(float64(t.slots.free), "state", "free")
	p.Value(float64(t.slots.drained), "state", "drained")
	p.Metric("mw_tasks_ended_total", metrics.Counter, metrics.TasksEnded)
	for of, n := range t.tasks.All() {
		for _, status := range slices.Sorted(maps.Keys(n.ended)) {
			p.Value(float64(n.ended[status]), "queue", of.Queue, "name", of.Name, "status", string(status))
		}
	}
	p.Metric("mw_task_retries_total", metrics.Counter, "Attempts of tasks and array elements that led to a retry, by outcome.")
	for of, n := range t.tasks.All() {
		for _, outcome := range slices.Sorted(maps.Keys(n.retried)) {
			p.Value(float64(n.retried[outcome]), "queue", of.Queue, "name", of.Name, "outcome", string(outcome))
		}
	}
	p.Metric("mw_task_warnings_total", metrics.Counter, "Finished attempts of tasks and array elements that have a warning.")
	for of, n := range t.tasks.All() {
		p.Value(float64(n.warned), "queue", of.Queue, "name", of.Name)
	}
	p.Metric("mw_task_wait_seconds", metrics.HistogramKind, "Time from when a task or array element became ready to its first attempt. Accurate to one second.")
	for of, n := range t.tasks.All() {
		p.Histogram(&n.waited, "queue", of.Queue, "name", of.Name)
	}
	p.Metric("mw_task_duration_seconds", metrics.HistogramKind, "Duration of attempts.")
	for of, n := range t.tasks.All() {
		p.Histogram(&n.duration, "queue", of.Queue, "name", of.Name)
	}
	p.Metric("mw_task_progress_ratio", metrics.Gauge, "Mean reported progress of running tasks, from 0 to 1.")
	for of, n := range t.tasks.All() {
		if part, reported := n.meanProgress(); reported {
			p.Value(part, "queue", of.Queue, "name", of.Name)
		}
	}
}
