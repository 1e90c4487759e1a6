package worker

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/store/taskmetrics"
	"github.com/mwqueue/mw/internal/sys/certexpiry"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/internal/sys/procmetrics"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/internal/progress"
)

// stats collects the worker's Prometheus metrics. The zero value is ready to use, and its methods
// are safe for concurrent use.
type stats struct {
	tasks taskmetrics.Counters

	mu      sync.Mutex // protects the fields below
	running map[*progress.Attempt]metrics.Pair
	slots   struct{ busy, free, drained int }
}

// metricsKey returns the key under which the worker counts a task. A task without a name is not listed under its
// handler, because queries can select the empty name.
func metricsKey(s *task.Spec) taskmetrics.Key {
	if s.Name == "" {
		return taskmetrics.Key{Queue: s.QueueName()}
	}
	return taskmetrics.KeyOf(s)
}

// observeStart records how long a task or array element waited before its first attempt.
func (t *stats) observeStart(a *attempt) {
	if a.ordinal() == 1 {
		t.tasks.CountWait(metricsKey(&a.spec), time.Duration(a.assigned.Waited)*time.Second+time.Since(a.readAt))
	}
}

// trackRunning counts an attempt as running until the returned function is called.
func (t *stats) trackRunning(s *task.Spec, a *progress.Attempt) (ended func()) {
	labels := t.tasks.Labels(metricsKey(s))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == nil {
		t.running = make(map[*progress.Attempt]metrics.Pair)
	}
	t.running[a] = labels
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.running, a)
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
// [metrics.MaxNames] task names get their own series. Tasks with further names are listed under their handlers.
func (w *Worker) Metrics() http.Handler {
	return metrics.Handler(func(_ context.Context, p *metrics.Page) {
		w.stats.tasks.Write(p)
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
	sums, counts := make(map[metrics.Pair]float64), make(map[metrics.Pair]int)
	for a, labels := range t.running {
		if last := a.Last(); !last.At.IsZero() {
			sums[labels] += last.Part
			counts[labels]++
		}
	}
	p.Metric("mw_task_progress_ratio", metrics.Gauge, "Mean reported progress of running tasks, from 0 to 1.")
	for _, of := range slices.SortedFunc(maps.Keys(sums), taskmetrics.CompareLabels) {
		p.Value(sums[of]/float64(counts[of]), "queue", of.Queue, "name", of.Name)
	}
}
