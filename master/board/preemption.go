package board

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
)

// preemption requeues the running units of preemptible queues to make room for the units of other queues. Each
// scan plans from scratch, so a new master needs no state from its predecessor.
type preemption struct {
	next     time.Time          // the earliest time of the next scan
	stopping map[Unit]time.Time // the victims of the latest scan, with the times of their latest requests
	clearing []*worker          // the workers whose isClearing field is set
}

const (
	// preemptAgainAfter is the interval at which a request is repeated. A request has no effect on a command
	// that has not started yet.
	preemptAgainAfter = 5 * time.Second

	// maxPreemptors is the number of waiting units that one scan tries to make room for.
	maxPreemptors = 256

	// cancelCost is added to the lost work of a victim that cannot be requeued, so that other victims are preferred.
	cancelCost = 365 * 24 * time.Hour
)

// isPreemptibleOn reports whether the worker can stop a running unit of the class for other work.
func (c *class) isPreemptibleOn(w *worker) bool {
	switch {
	case c.queue == nil || !c.queue.Preemptible:
		return false
	case c.runsOnce():
		return c.queue.PreemptCancel && slices.Contains(w.reg.Knows, records.PreemptionCapability)
	}
	return slices.Contains(w.reg.Knows, records.SignalCapability) &&
		(c.demand.Handler == "" || slices.Contains(w.reg.Knows, limits.PolicyCapability))
}

// awaitsAbsentNode reports whether one of the unit's workers is silent or disconnected. Stopping such a unit frees
// nothing, because it keeps all its workers until that worker returns or its tolerance ends.
func (t *workerTable) awaitsAbsentNode(u Unit) bool {
	isAbsent := func(w *worker) bool {
		if w.alive {
			return t.clock.now.Before(w.silentUntil)
		}
		return !w.isKnownDead()
	}
	holders := t.holders[u]
	return len(holders) > 0 && (isAbsent(holders[0]) || slices.ContainsFunc(t.sharers[u], isAbsent))
}

// isPreemptibleOn reports whether a preemption can free the booking of a running unit.
func (b *booking) isPreemptibleOn(w *worker) bool {
	return b.class.isPreemptibleOn(w) && !w.table.awaitsAbsentNode(b.unit)
}

// PreemptionRequest returns the request that preempts a unit under its queue's settings. The caller adds the ID.
func (b *Board) PreemptionRequest(u Unit) records.SignalRequest {
	r := records.SignalRequest{Task: string(u.ID()), Action: records.Action{Requeue: true}}
	if elements := u.Elements(); u.IsRange() {
		r.Positions = [][2]int{{elements.First, elements.Last}}
	}
	if q := b.units.classOf(u).queue; q != nil {
		r.Notice, r.Cancel = time.Duration(q.PreemptNotice), q.PreemptCancel
	}
	return r
}

// Preemptions returns the units that their workers must stop. Call it after [Board.Moves].
func (b *Board) Preemptions() (victims []Owing) {
	p := &b.preemption
	isNeeded := b.units.count[waiting] > 0 && b.queues.runsPreemptible()
	if !isNeeded && len(p.clearing) == 0 || b.clock.waitUntil(p.next) {
		return nil
	}
	for _, w := range p.clearing {
		w.isClearing = false
		w.enqueue(toUnblock)
		b.clock.wakeAt(b.clock.now)
	}
	plan := preemptionPlan{b: b, requested: p.stopping, victims: make(map[Unit]bool), planned: make(map[*worker][]*class)}
	interval := classScanInterval + time.Duration(b.ready.mayStarve.len())*scanTimePerClass
	*p = preemption{next: b.clock.now.Add(interval), stopping: make(map[Unit]time.Time)}
	if isNeeded {
		b.clock.wakeAt(p.next)
		plan.makeRoomForAll()
	}
	for u := range plan.victims {
		p.stopping[u] = plan.requested[u]
		if holders := b.workers.holders[u]; len(holders) > 0 && b.clock.now.Sub(p.stopping[u]) >= preemptAgainAfter {
			p.stopping[u], victims = b.clock.now, append(victims, Owing{holders[0].name, u})
		}
	}
	slices.SortFunc(victims, func(v, w Owing) int { return v.Unit.compare(w.Unit) })
	return victims
}

// runsPreemptible reports whether a unit of a preemptible queue is assigned.
func (t *queueTable) runsPreemptible() bool {
	return slices.ContainsFunc(t.preemptible.items, func(q *queue) bool { return q.assigned > 0 })
}

// A preemptionPlan is the state of one scan.
type preemptionPlan struct {
	b         *Board
	requested map[Unit]time.Time // the previous scan's victims
	victims   map[Unit]bool
	planned   map[*worker][]*class // the waiting units that will fit when the victims are gone
}

func (p *preemptionPlan) makeRoomForAll() {
	b, tries := p.b, 0
	waiting, counts := b.startableCandidates()
	for _, c := range waiting {
		if c.queue.Preemptible {
			continue
		}
		workers := b.workers.sample(c.class, c.nodes+sampleSize, func(w *capacity) bool {
			return (w.fits(c.class) || w.owner.runsPreemptible()) && !w.unknownUsage && b.mayPlanOn(w, c.class)
		})
		n := counts[c.class]
		if c.isKeyed() || c.variant > 0 { // the count ignores the limits per key and per worker
			n = 1
		}
		for ; n > 0 && len(workers) > 0; n-- {
			if tries++; tries > maxPreemptors {
				return
			}
			if !p.makeRoom(c.class, workers) {
				break
			}
		}
	}
}

func (w *worker) runsPreemptible() bool {
	for u := range w.occupants {
		if w.table.units.classOf(u).isPreemptibleOn(w) {
			return true
		}
	}
	return false
}

// An eviction is a way to make room on one worker.
type eviction struct {
	worker  *worker
	victims []Unit
	lost    time.Duration // the sum of their lost work
}

// makeRoom plans one unit of the class on the workers that lose the least work. It reports whether that is possible.
func (p *preemptionPlan) makeRoom(of *class, workers []*capacity) bool {
	var options []eviction
	for _, c := range workers {
		if e, ok := p.evictionOn(c.owner, of); ok {
			options = append(options, e)
		}
	}
	nodes := max(1, of.nodes)
	if len(options) < nodes {
		return false
	}
	slices.SortStableFunc(options, func(e, f eviction) int { return cmp.Compare(e.lost, f.lost) })
	for _, e := range options[:nodes] {
		w := e.worker
		p.planned[w] = append(p.planned[w], of)
		for _, u := range e.victims {
			p.victims[u] = true
		}
		if !w.isClearing {
			w.isClearing, p.b.preemption.clearing = true, append(p.b.preemption.clearing, w)
		}
	}
	return true
}

// evictionOn returns a minimal set of further victims after whose end a unit of the class fits on the worker.
// It spares the units that cannot be requeued, and then those that have run longest.
func (p *preemptionPlan) evictionOn(w *worker, of *class) (e eviction, ok bool) {
	t, now := w.table, p.b.clock.elapsed()
	used := placement.NewUsage(&w.reg, len(w.reg.Parked))
	with := func(u Unit) placement.Usage {
		more := used
		more.Slots++
		w.addNeeds(&more, u)
		return more
	}
	fits := func(u placement.Usage) bool {
		for _, c := range append(slices.Clip(p.planned[w]), of) {
			if !placement.Fits(c.demand, u.FreeSlots(&w.reg), u.Left) || c.demand.Exclusive && u.Slots > 0 {
				return false
			}
			u.Slots++
			u.AddNeeds(c.demand)
		}
		return true
	}
	var optional []Unit
	lost := make(map[Unit]time.Duration)
	for u := range w.occupants {
		switch b := t.bookingOf(w, u); {
		case p.victims[u]:
		case !b.isPreemptibleOn(w):
			used = with(u)
		default:
			optional = append(optional, u)
			if p.requested[u].IsZero() {
				lost[u] = now - b.from + 1 + time.Duration(count(b.class.runsOnce()))*cancelCost
			}
		}
	}
	if !fits(used) || !p.respectsReservations(w, of) {
		return e, false
	}
	slices.SortFunc(optional, func(u, v Unit) int { return cmp.Or(cmp.Compare(lost[v], lost[u]), u.compare(v)) })
	e.worker = w
	for _, u := range optional {
		if spared := with(u); fits(spared) {
			used = spared
		} else {
			e.victims, e.lost = append(e.victims, u), min(e.lost+lost[u], never/2)
		}
	}
	return e, true
}

// respectsReservations is like [capacity.mayBackfill], but includes the planned units.
func (p *preemptionPlan) respectsReservations(w *worker, of *class) bool {
	if w.capacity.bindingReservation(of) == nil {
		return true
	}
	l, now := w.timelineFor(of), p.b.clock.elapsed()
	for _, c := range p.planned[w] {
		l.book(c, now)
	}
	return l.earliest(of, now) == now
}
