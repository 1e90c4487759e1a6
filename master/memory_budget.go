package master

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/memoryreport"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/master/board"
)

// A memoryTracker holds the usage of the memory budget during one term. Only the leader's loop changes it.
type memoryTracker struct {
	report        memoryreport.Report // zero if the server does not report its memory
	ensembleLimit int64               // see [limits.Backlog].ServerMemory
	historyBytes  int64               // for the estimate
	wasComplete   bool                // the previous estimate included the tasks from before the term

	inherited memoryState // what the previous master has published; zero if the budget was out of reach

	latest atomic.Pointer[memoryState] // nil before the first round

	// The loop signals these channels when the pressure rises, and the sweepers receive. Their capacity is 1.
	journals, streams chan struct{}
}

// A memoryState is what clients and the next master need to know about the memory budget.
type memoryState struct {
	limits.MemoryUsage
	ensembleLimit int64

	// excess raises the ceiling by the amount that the usage was above the budget when that budget took effect, for
	// example after an upgrade. The work that was accepted before then needs room for its children.
	excess int64
}

func (s memoryState) ceiling() int64 { return s.Ceiling() + s.excess }

// A memoryRecord is the part of /backlog that describes the memory budget.
type memoryRecord struct {
	memoryState
	hasTurns bool // see [board.Board.Turns]
	turns    []string
}

// publishedMemory returns the state that [withMemory] has put into a record.
func publishedMemory(r limits.Backlog) memoryState {
	s := memoryState{MemoryUsage: r.Memory(), ensembleLimit: r.ServerMemory}
	ceiling, _ := r.Find(limits.Scope{Kind: limits.KindChildren})
	s.excess = max(0, ceiling.Limit.Bytes-s.Ceiling())
	return s
}

// excessOf returns the excess for the usage that follows s. It can only fall while the budget stays the same.
func (s memoryState) excessOf(u limits.MemoryUsage) int64 {
	excess := max(0, u.Used-u.Budget)
	if u.Budget != s.Budget {
		return excess
	}
	return min(excess, s.excess)
}

func newMemoryTracker() *memoryTracker {
	return &memoryTracker{journals: make(chan struct{}, 1), streams: make(chan struct{}, 1)}
}

// usage returns the latest usage. Any goroutine may call it.
func (t *memoryTracker) usage() limits.MemoryUsage {
	if s := t.latest.Load(); s != nil {
		return s.MemoryUsage
	}
	return limits.MemoryUsage{}
}

// reported stores a server's report. A member that is down must not raise the budget, even if all other members have
// restarted and forgotten its limit.
func (t *memoryTracker) reported(r memoryreport.Report) {
	switch {
	case r.Limit == 0:
	case r.Members == 1:
		t.ensembleLimit = 0
	case r.Unknown == 0:
		t.ensembleLimit = r.Limit
	case t.ensembleLimit > 0:
		r.Limit = min(r.Limit, t.ensembleLimit)
	}
	t.report = r
}

// followServerMemory passes the server's reports to the loop until the term ends.
func (l *leader) followServerMemory() {
	ctx, f := l.term.Context(), watcher{updates: l.updates}
	for d := range l.s.FollowData(ctx, memoryreport.Path) {
		f.send(ctx, func(*board.Board) { l.memory.reported(memoryreport.Parse(d.Bytes)) })
	}
}

// trackMemory lets the scheduler react to the usage, and publishes any change.
func (l *leader) trackMemory() {
	concernsClients := l.measureMemory()
	if l.b.ReviewMemory() || concernsClients {
		r := memoryRecord{memoryState: *l.memory.latest.Load()}
		r.turns, r.hasTurns = l.b.Turns()
		async.Replace(l.backlog.memory, r)
	}
}

// measureMemory passes a changed usage to the scheduler and the sweepers.
func (l *leader) measureMemory() (concernsClients bool) {
	t, old := l.memory, l.memory.latest.Load()
	u := limits.MemoryUsage{Used: t.report.Used, Budget: limits.MemoryBudget(t.report.Limit, l.m.cfg.MemoryBudget)}
	before := *cmp.Or(old, &t.inherited)
	if t.report.Limit == 0 {
		tasks, isComplete := l.b.EstimateMemory()
		u.Used, u.Estimated = tasks+t.historyBytes+l.m.counters.streams.bytes.Load(), true
		u.Used -= u.Used % max(1, u.Budget/256) // Each change can cost a write.
		if !isComplete {
			u.Used = max(u.Used, t.inherited.Used)
		}
		if !t.wasComplete {
			before = t.inherited
		}
		t.wasComplete = isComplete
	}
	now := memoryState{u, t.ensembleLimit, before.excessOf(u)}
	if old != nil && *old == now {
		return false
	}
	t.latest.Store(new(now))
	l.b.MemoryMeasured(u, now.ceiling(), old == nil)
	if u.Pressure() > 0 && (old == nil || u.Pressure() > old.Pressure()) {
		async.Wake(t.journals)
		async.Wake(t.streams)
	}
	return old == nil || u.IsWithinReach() || old.IsWithinReach() || old.ensembleLimit != now.ensembleLimit
}

// pauseSweeps waits between two sweeps: for the usual time, or for the short time while memory is scarce.
func (t *memoryTracker) pauseSweeps(ctx context.Context, wake <-chan struct{}, usual, short time.Duration) error {
	if t.usage().Pressure() == 0 {
		timer := time.NewTimer(usual)
		defer timer.Stop()
		select {
		case <-timer.C:
			return nil
		case <-ctx.Done():
		case <-wake:
		}
	}
	return async.Sleep(ctx, short)
}

func writeMemory(p *metrics.Page, u limits.MemoryUsage) {
	p.Metric("mw_memory_used_bytes", metrics.Gauge, "Memory of everything that each server holds.")
	p.Value(float64(u.Used))
	p.Metric("mw_memory_budget_bytes", metrics.Gauge, "The usage at which submits are refused.")
	p.Value(float64(u.Budget))
	p.Metric("mw_memory_budget_ratio", metrics.Gauge, "The usage divided by the budget.")
	p.Value(float64(u.Used) / float64(max(u.Budget, 1)))
}
