package master

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/internal/store/taskmetrics"
	"github.com/mwqueue/mw/internal/sys/certexpiry"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/internal/sys/procmetrics"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// counters holds the master's Prometheus counters, across all terms. The zero value is ready to
// use, and is safe for concurrent use.
type counters struct {
	external atomic.Pointer[func(*metrics.Page)] // see Master.IncludeMetrics

	tasks taskmetrics.Counters // the outcomes that the scheduler and this master's API have recorded

	idsLeft atomic.Pointer[uint32] // nil on a standby, and if the server's task counter wraps

	journals, failedSweeps, endedUnread atomic.Int64 // see leader.sweepJournals

	streams streamCounters

	mu        sync.Mutex // protects the fields below
	term      int32      // 0 while not leading
	takeovers int
	deaths    int         // worker deaths
	lost      board.Tally // outcomes of the dead workers' tasks
}

// beginTerm records the start of a term. Call the returned function when the term ends.
func (t *counters) beginTerm(term int32) (end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.term = term
	t.takeovers++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.term = 0
	}
}

// countDeath counts a worker's death; see [departures.confirm].
func (t *counters) countDeath() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deaths++
}

// countEvent counts the recovered tasks in a scheduler event.
func (t *counters) countEvent(n board.News) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lost.Reassigned += n.Tally.Reassigned
	t.lost.Queued += n.Tally.Queued
	t.lost.Dead += n.Tally.Dead
}

// endingOf returns the final status that a move writes, or "" if it writes none. It also returns ""
// for an array, because the metrics count its elements; see [counters.countMove].
func endingOf(m board.Move) task.Status {
	switch m.Kind {
	case board.Cancel, board.CancelLost, board.Replace:
		return task.StatusCancelled
	case board.Skip:
		return task.StatusSkipped
	case board.Refuse:
		return task.StatusFailed
	}
	return m.Kind.Ending()
}

// endedTasks describes the tasks whose specs a batch of moves has read; see [writer.hooksOf]. The scheduler does not
// keep the names of tasks.
type endedTasks map[board.Unit]endedTask

type endedTask struct {
	key       taskmetrics.Key
	isRequest bool // a control request, which is not a user's task
}

// countMove counts the final status or the lost attempt that a committed move has recorded.
func (t *counters) countMove(m *board.Move, b *board.Board, ended endedTasks) {
	status := endingOf(*m)
	isRetry := (m.Kind == board.Reassign || m.Kind == board.Requeue) && m.Outcome != ""
	if status == "" && len(m.Counts) == 0 && !isRetry {
		return
	}
	of, wasRead := ended[m.Unit]
	if !wasRead {
		if m.Spec != "" {
			spec, _ := task.ParseSpec([]byte(m.Spec)) // An invalid spec has no name.
			of.key = taskmetrics.KeyOf(&spec)
		}
		of.key.Queue = b.QueueOf(m.Unit)
	}
	switch {
	case of.isRequest:
	case isRetry:
		t.tasks.CountAttempt(of.key, &task.Attempt{Outcome: m.Outcome}, "")
	case len(m.Counts) > 0:
		t.tasks.CountArrayEnd(of.key, array.ParseCounts(m.Counts))
	default:
		t.tasks.CountEnded(of.key, status, 1)
	}
}

// A load is a snapshot of the leader's scheduler state, for the metrics.
type load struct {
	queues           []board.Load
	workers, drained int
	sick             map[string]int
	counts           board.Counts
	hooks            records.HookHealth
	orderKeys        records.OrderReport
	suspended        int
	backlog          limits.Backlog
	slotsWanted      map[string]int // by queue
	disconnected     int
	droppedFailure   time.Time
	blockedWaits     int
	unserved         []placement.Unserved
	slots            slotCounts
	memory           limits.MemoryUsage
}

type slotCounts struct{ busy, free, drained int }

func (l *leader) load() load {
	var slots slotCounts
	slots.busy, slots.free, slots.drained = l.b.Slots()
	workers, drained := l.b.Alive()
	dropped := cmp.Or(l.history.LastDroppedFailure(), l.droppedBeforeTerm)
	return load{l.b.Loads(), workers, drained, l.b.Sick(), l.b.Counts(), l.b.Hooks(), l.b.BlockedOrderKeys(), l.b.Suspended(), l.b.Backlog(), l.b.SlotsWanted(), l.b.Disconnected(),
		dropped, l.waits.countBlocked(l.clock.now()), l.b.Unserved(), slots, l.b.Memory()}
}

// TaskMetrics returns the task counters that [Master.Metrics] serves. It is for mw's own packages.
func (m *Master) TaskMetrics() *taskmetrics.Counters { return &m.counters.tasks }

// IncludeMetrics sets a function that writes further metrics of this process to [Master.Metrics].
func (m *Master) IncludeMetrics(write func(*metrics.Page)) { m.counters.external.Store(&write) }

// Metrics returns the handler of GET /metrics. It serves the master's counters in Prometheus format
// and, while the master leads, the load of the queues.
func (m *Master) Metrics() http.Handler {
	return metrics.Handler(func(ctx context.Context, p *metrics.Page) {
		certexpiry.WriteMetrics(p, m.cfg.KeyFile, m.cfg.CertFile, m.cfg.CAFile, m.cfg.APICertFile)
		procmetrics.Write(p)
		if write := m.counters.external.Load(); write != nil {
			(*write)(p)
		}
		m.counters.tasks.Write(p)
		term := m.counters.write(p)
		if term == 0 {
			return
		}
		m.counters.writeJournals(p)
		m.counters.streams.write(p)
		ctx, cancel := context.WithTimeout(ctx, viewTimeout)
		defer cancel()
		reply := make(chan load, 1)
		select {
		case m.loads <- reply:
			writeLoad(p, <-reply)
		case <-ctx.Done():
		}
		m.blobs.Load().WriteMetrics(ctx, p)
	})
}

// write writes the counters to p, and returns the current term, or 0 on a standby.
func (t *counters) write(p *metrics.Page) (term int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p.Metric("mw_master_leading", metrics.Gauge, "1 if this master leads, else 0.")
	p.Value(float64(min(t.term, 1)))
	p.Metric("mw_master_term", metrics.Gauge, "The number of this master's current term, or 0 if it is not leading.")
	p.Value(float64(t.term))
	p.Metric("mw_master_takeovers_total", metrics.Counter, "Number of times this master became the leader.")
	p.Value(float64(t.takeovers))
	if left := t.idsLeft.Load(); left != nil {
		p.Metric("mw_task_ids_left", metrics.Gauge,
			"Tasks that can be submitted before the task counter needs maintenance. Only on Apache ZooKeeper; updated once a minute.")
		p.Value(float64(*left))
	}
	p.Metric("mw_worker_deaths_total", metrics.Counter, "Workers that died or disappeared with assigned tasks while this master was leading. A temporary host counts only if its worker crashes.")
	p.Value(float64(t.deaths))
	p.Metric("mw_tasks_lost_total", metrics.Counter, "Tasks and element ranges recovered from dead workers, by outcome: reassigned, queued or dead.")
	p.Value(float64(t.lost.Reassigned), "then", "reassigned")
	p.Value(float64(t.lost.Queued), "then", "queued")
	p.Value(float64(t.lost.Dead), "then", "dead")
	return t.term
}

func writeLoad(p *metrics.Page, l load) {
	p.Metric("mw_tasks_disconnected", metrics.Gauge, "Attempts that stay assigned to disconnected workers until their tolerance ends.")
	p.Value(float64(l.disconnected))
	p.Metric("mw_workers", metrics.Gauge,
		"Registered workers: ready, drained, unhealthy, suspect or quarantined. Only ready workers get their normal share of tasks.")
	p.Value(float64(l.workers), "state", "ready")
	p.Value(float64(l.drained), "state", "drained")
	for _, state := range []workerhealth.State{workerhealth.Unhealthy, workerhealth.Suspect, workerhealth.Quarantined} {
		p.Value(float64(l.sick[string(state)]), "state", string(state))
	}
	p.Metric("mw_cluster_slots", metrics.Gauge, "Slots of all workers, including those of the libraries: busy, free or drained. "+
		"The idle slots of an unhealthy or quarantined worker count as drained.")
	p.Value(float64(l.slots.busy), "state", "busy")
	p.Value(float64(l.slots.free), "state", "free")
	p.Value(float64(l.slots.drained), "state", "drained")
	p.Metric("mw_tasks_pending", metrics.Gauge, "Tasks and array elements that cannot start yet: scheduled (later), on hold (held), "+
		"blocked by dependencies or order keys (after), stalled because the server refused an operation (refused), "+
		"or not yet read by the master (unread).")
	for _, of := range []struct {
		why string
		n   int
	}{
		{"later", l.counts.Delayed}, {"held", l.counts.Held}, {"after", l.counts.Behind}, {"refused", l.counts.Parked}, {"unread", l.counts.Unexamined},
	} {
		p.Value(float64(of.n), "why", of.why)
	}
	blocked := 0
	for _, b := range l.hooks.Blocked {
		blocked += b.Count
	}
	p.Metric("mw_tasks_suspended", metrics.Gauge, "Durable functions that sleep or wait for a message.")
	p.Value(float64(l.suspended))
	p.Metric("mw_hooks_blocked", metrics.Gauge, "Hooks that no worker can run, that are in a paused queue, or that are overdue.")
	p.Value(float64(blocked))
	p.Metric("mw_hooks_failed_total", metrics.Counter, "Hooks that ended in a failure state while this master was leading.")
	p.Value(float64(l.hooks.FailedTotal))
	p.Metric("mw_hooks_failed_timestamp_seconds", metrics.Gauge,
		"Unix time of the latest failure of a hook that was not retried or removed, or 0.")
	var lastFailure int64
	for _, f := range l.hooks.Failures {
		lastFailure = max(lastFailure, f.Ended.Unix())
	}
	p.Value(float64(lastFailure))
	p.Metric("mw_order_keys_blocked", metrics.Gauge, "Order keys that a failed task blocks.")
	p.Value(float64(l.orderKeys.Blocked))
	p.Metric("mw_order_key_deadlocks", metrics.Gauge, "Cycles of tasks that wait for each other through an order key.")
	p.Value(float64(len(l.orderKeys.Deadlocks)))
	p.Metric("mw_schedule_waits_blocked", metrics.Gauge,
		"Workflows that wait for another schedule's time that has failed or cannot run by itself.")
	p.Value(float64(l.blockedWaits))
	p.Metric("mw_history_failures_dropped_timestamp_seconds", metrics.Gauge,
		"Unix time at which the full history last deleted a failed task before its age limit, or 0.")
	p.Value(float64(max(0, l.droppedFailure.Unix())))
	p.Metric("mw_tasks_unserved", metrics.Gauge,
		"Waiting tasks and array elements that no live worker can run, except in paused queues. Absent if there are none.")
	for _, u := range l.unserved {
		p.Value(float64(u.Count), "queue", u.Queue, "handler", u.Handler)
	}
	writeBacklog(p, l.backlog)
	writeMemory(p, l.memory)
	var queues metrics.Series[board.Load]
	wanted := make(map[*board.Load]int)
	for _, q := range l.queues {
		of := queues.Get(q.Queue, "")
		of.Waiting += q.Waiting
		of.Assigned += q.Assigned
		wanted[of] += l.slotsWanted[q.Queue]
		if !q.Paused {
			of.Oldest = max(of.Oldest, q.Oldest)
		}
	}
	each := func(name, help string, value func(*board.Load) float64) {
		p.Metric(name, metrics.Gauge, help)
		for of, q := range queues.All() {
			p.Value(value(q), "queue", of.Queue)
		}
	}
	each("mw_queue_waiting", "Tasks and array elements that are waiting for a worker, including the elements that an array's -j delays.",
		func(q *board.Load) float64 { return float64(q.Waiting) })
	each("mw_queue_oldest_waiting_seconds", "Waiting time of the oldest ready task. For an array, the time since its last assignment. 0 if no task is waiting or the queue is paused.",
		func(q *board.Load) float64 { return q.Oldest.Seconds() })
	each("mw_queue_slots_wanted", "Slots that assigned tasks occupy, plus slots for the tasks that wait only for a worker.", func(q *board.Load) float64 { return float64(wanted[q]) })
	each("mw_queue_assigned", "Tasks and element ranges that are assigned to workers.", func(q *board.Load) float64 { return float64(q.Assigned) })
}
