package board

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// Moves runs one scheduling round and returns its moves, most urgent first. The cost parameter is
// an approximate limit on the sum of their [Move.Cost] values. The caller must report the result of
// each move to [Board.MoveEnded].
func (b *Board) Moves(cost int) []Move {
	b.countLingering()
	b.chooseHolders()
	b.unblockSingletons()
	b.ready.sort()
	b.workers.refresh(b.quarantine.emptying)
	b.holdForMemory()
	b.reconsiderBlocked()
	p := &b.planner
	*p = planner{b: b, budget: cost, moves: p.moves[:0]}
	b.owners.slots, b.ready.freeSlots, b.ready.depthFirst = b.workers.totals.slots, b.workers.totals.free, b.workers.anyLending()
	if len(b.limits.byName) > 0 {
		b.limits.recount(b.workers.hasUnknownUsage())
		b.updateLimitReservations()
	}
	p.executeDirectives()
	p.executeBulk()
	p.executeReplacements()
	p.releaseOrderKeys()
	p.advanceArrays()
	p.endManaged()
	p.collectLateResults()
	p.recoverLost()
	p.endUnrunnable()
	p.endExpired()
	p.skipDependents()
	p.assignSuspects()
	b.scanStarving()
	b.updateReservations()
	p.assignWaiting()
	p.unassignObsolete()
	p.cleanUpDeadWorkers()
	b.arrays.endRound()
	moves := append([]Move(nil), p.moves...)
	clear(p.moves)
	return moves
}

// A planner collects the moves of one scheduling round.
type planner struct {
	b      *Board
	budget int // the remaining cost
	moves  []Move

	// The state of the placement stages.
	proposal     proposal
	batch        taskBatch
	oldestUnread Unit // valid if anyUnread is true
	anyUnread    bool
	manyQueues   bool // several queues compete in this round
}

// add plans a move. Until the move's result arrives, the unit is in the [moving] state and counts
// toward the target worker's load.
func (p *planner) add(m Move) {
	p.moves = append(p.moves, m)
	p.budget -= m.Cost()
	if r := p.b.units.get(m.Unit); r != nil && m.Kind != Unassign && m.Kind != SaveElements && m.Kind != EndElements && m.Kind.HasUnit() {
		p.b.units.setState(r, moving)
		p.b.workers.unitChanged(m.Unit)
	}
	if m.To != "" {
		p.b.workers.beginAssignment(m.To, m.Unit, m.Timeout)
	}
}

// stopPrefetchFor disables prefetching on the workers that could run a unit of the class if they
// had a free slot. A unit with resource requirements is never prefetched, so it would starve if
// prefetched units kept taking every slot. Multi-slot units are protected by a [reservation]
// instead.
func (p *planner) stopPrefetchFor(of *class) {
	if len(of.demand.Needs) > 0 && of.demand.Slots() == 1 && !of.demand.Exclusive {
		p.b.workers.withholdPrefetch(of, true)
	}
}

func (p *planner) anyAvailable() bool { return p.b.workers.totals.available > 0 }

// assign plans the assignment of a unit to a worker.
func (p *planner) assign(u Unit, r *record, to *capacity) {
	if p.b.classes.of(r).isArray {
		p.assignElements(u, r, to)
		return
	}
	m := Move{Kind: Assign, Unit: u, Attempt: int(r.attempts) + 1, Spec: p.b.specs.byUnit[u]}
	p.b.specs.drop(u)
	p.bind(&m, to, int(r.deaths))
	p.add(m)
}

// bind sets a move's target to a worker, and deducts the unit from that
// worker's capacity and from the cluster-wide limits. A suspected poison task uses up the worker's
// whole capacity.
func (p *planner) bind(m *Move, c *capacity, deaths int) {
	b := p.b
	of := b.units.classOf(m.Unit)
	c.take(of)
	of.unitStarted(&b.clock)
	m.To, m.Timeout = c.worker, of.imposedTimeout()
	m.setTolerance(of, c.owner)
	p.setSafeguards(m, c, of)
	if m.Attempt <= 1 {
		m.Waited = int64(b.units.waited(m.Unit.whole()) / time.Second)
	}
	b.limits.acquire(m, of, b.units.amounts(m.Unit))
	b.keys.acquire(m, of)
	if c.reg.Marks {
		m.Lost = deaths
	}
	if placement.IsSuspect(deaths) && !of.isMultiNode() {
		c.free, c.prefetch, c.hasSuspect = 0, 0, true
		b.quarantine.beginIsolation(c.owner, m.Unit, b.clock.now)
	}
	c.reduced()
}

// setTolerance sets the disconnection tolerance of a move that assigns a unit of the class to the worker.
func (m *Move) setTolerance(of *class, w *worker) {
	m.LostAfter = of.toleranceOn(w)
	m.MarkStart = m.LostAfter > 0 && slices.Contains(w.reg.Knows, placement.MarkStartCapability)
}

// A specCache holds the specs of waiting units, so that assignments can embed them and save the workers a
// read. Any entry may be evicted.
type specCache struct {
	byUnit map[Unit]task.Inline
	bytes  int
}

const (
	// specCacheBytes is the size of the cache, enough for 100,000 typical specs. Specs of units
	// that are about to be assigned may grow the cache to twice this size.
	specCacheBytes = 16 << 20

	// specOverhead is the memory that a cache entry takes in addition to the spec.
	specOverhead = 80
)

// put caches a spec. The soon parameter is true if the unit is about to be assigned. When the cache
// is full, it is cleared entirely, because most of its units may not be assigned for a long time.
func (s *specCache) put(u Unit, spec task.Inline, soon bool) {
	if spec == "" || s.bytes >= specCacheBytes && !soon {
		return
	}
	if s.byUnit == nil || s.bytes >= 2*specCacheBytes {
		*s = specCache{byUnit: make(map[Unit]task.Inline)}
	}
	s.drop(u)
	s.byUnit[u] = spec
	s.bytes += specOverhead + len(spec)
}

func (s *specCache) drop(u Unit) {
	if spec, ok := s.byUnit[u]; ok {
		delete(s.byUnit, u)
		s.bytes -= specOverhead + len(spec)
	}
}
