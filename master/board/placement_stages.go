package board

import "github.com/mwqueue/mw/internal/policy/placement"

// placementStages lists the stages that a waiting unit passes, in order, before it is assigned. If a stage
// rejects the unit, its cause is recorded in the unit's class. A stage has no cause if it only waits for a read,
// or if its verdict does not apply to the whole class.
var placementStages = [...]struct {
	run   func(*planner, *proposal) verdict
	cause placement.Cause
}{
	{run: (*planner).checkKeyLimit},
	{run: (*planner).checkMemory},
	{run: (*planner).awaitOlderUnits},
	{run: (*planner).awaitElements},
	{run: (*planner).placeMultiNode, cause: placement.NoCapacity},
	{run: (*planner).selectWorker, cause: placement.NoCapacity},
	{run: (*planner).checkFreeSlot, cause: placement.NoCapacity},
	{run: (*planner).protectStarving},
	{run: (*planner).awaitFreshRead},
}

// A verdict is the result of a placement stage.
type verdict uint8

const (
	nextStage verdict = iota // the unit has passed the stage
	placed                   // the unit's assignment is planned
	skipUnit                 // the class competes again with its next unit
	skipClass                // the class gets nothing more in this round
	stopRound                // no unit may overtake this unit
)

// A proposal is a unit on its way through the placement stages.
type proposal struct {
	candidate
	share *share
	unit  Unit

	to        *capacity // set by selectWorker
	isBatched bool      // the unit joins the planner's current batch
}

// assignWaiting assigns waiting units. Queues and owners get their fair share of the slots, and within
// a class the oldest unit always goes first. A class that fits on no worker does not block other classes.
func (p *planner) assignWaiting() {
	b := p.b
	if p.budget <= 0 || !p.anyAvailable() {
		return
	}
	b.ready.unblock()
	p.oldestUnread, p.anyUnread = b.reads.oldestUnread()
	if !p.assignReserved() {
		return
	}
	ss := b.queues.startRound(b.ready.candidates(b.ready.activeClasses(), regularQueue))
	p.manyQueues = len(ss) > 1
	for p.budget > 0 && p.anyAvailable() {
		s := ss.next()
		if s == nil {
			return
		}
		if s.candidates = b.ready.nextTurn(s.candidates); len(s.candidates) == 0 {
			continue
		}
		switch p.placeFirst(s) {
		case placed:
			s.candidates, s.usage = b.ready.advance(s.candidates), s.queue.usage(b.clock.elapsed())
			b.protectNextTurn(p.proposal.class)
		case skipUnit:
			s.candidates = b.ready.reorder(s.candidates)
		case skipClass:
			s.candidates = s.candidates[1:]
		case stopRound:
			return
		}
	}
}

// placeFirst runs the placement stages for the share's first unit, and assigns the unit if it passes them.
func (p *planner) placeFirst(s *share) verdict {
	b, x := p.b, &p.proposal
	*x = proposal{candidate: s.candidates[0], share: s, unit: s.candidates[0].units.first()}
	for i := range placementStages {
		stage := &placementStages[i]
		v := stage.run(p, x)
		if v == skipClass && x.mayStart() { // if the class may not start, no worker was examined
			x.rejection = rejection{stage.cause, b.queues.round}
		}
		if v != nextStage {
			return v
		}
	}
	if !x.isBatched {
		p.batch = beginBatch(x.to, x.class, !s.needsFreeSlot, b.clock.now)
	}
	p.assign(x.unit, b.units.get(x.unit), x.to)
	return placed
}

// checkKeyLimit skips a unit whose key has lost capacity since its class was trimmed.
func (p *planner) checkKeyLimit(x *proposal) verdict {
	if !p.b.ready.keyAdmits(x.unit, x.class) {
		x.units.isTrimmed = false
		return skipUnit
	}
	return nextStage
}

// awaitOlderUnits keeps a unit from overtaking an older unit whose spec has not been read.
func (p *planner) awaitOlderUnits(x *proposal) verdict {
	isYounger := p.anyUnread && p.oldestUnread.compare(x.unit) < 0
	if isYounger && x.priority <= 0 && !x.share.overtakesUnread(x.candidate, p.b.ready.unread()) {
		return stopRound
	}
	return nextStage
}

// awaitElements skips an array while its element states are being read. Other owners, queues and keys wait for
// the read, because they would otherwise take the array's share.
func (p *planner) awaitElements(x *proposal) verdict {
	b := p.b
	if !x.isArray || p.prepareArray(x.unit, b.units.get(x.unit)) {
		return nextStage
	}
	isContended := x.share.oldest != nil || p.manyQueues || b.ready.othersAwaitTurn(x.unit, x.class)
	if isContended && b.arrays.get(x.unit).beingRead && b.workers.choose(x.class, nil) != nil {
		return stopRound
	}
	return skipClass
}

// placeMultiNode is the last stage for a unit that needs several workers.
func (p *planner) placeMultiNode(x *proposal) verdict {
	switch {
	case !x.isMultiNode():
		return nextStage
	case p.assignNodes(x.candidate, p.b.recovery.workersToAvoid(x.unit, "")):
		return placed
	}
	return skipClass
}

// selectWorker chooses the unit's worker. If no worker has room, it blocks the class.
func (p *planner) selectWorker(x *proposal) verdict {
	b := p.b
	switch avoid := b.recovery.workersToAvoid(x.unit, ""); {
	case x.isArray && b.arrays.get(x.unit).perWorker > 0:
		isAtLimit := func(worker string) bool { return !b.arrayAdmits(x.unit, x.class, &b.workers.get(worker).capacity) }
		if x.to = p.chooseWorker(x.class, false, isAtLimit); x.to != nil && isAtLimit(x.to.worker) {
			return skipClass
		}
	case avoid == nil && p.batch.admit(x.class, !x.share.needsFreeSlot, b.clock.now):
		x.to, x.isBatched = p.batch.to, true
	default:
		x.to = p.chooseWorker(x.class, avoid != nil, avoid)
	}
	if x.to != nil {
		return nextStage
	}
	if x.mayStart() {
		b.ready.block(x.class, !b.workers.hasCapable(x.class))
		p.stopPrefetchFor(x.class)
	}
	return skipClass
}

// checkFreeSlot rejects a worker without a free slot if the unit must not be prefetched.
func (p *planner) checkFreeSlot(x *proposal) verdict {
	if x.to.free == 0 && x.share.needsFreeSlot {
		p.b.workers.withholdPrefetch(x.class, false)
		return skipClass
	}
	if x.to.free == 0 && x.isArray {
		return skipClass
	}
	return nextStage
}

// awaitFreshRead reads a unit again if its last read has become too old since the read-ahead cursor passed it.
func (p *planner) awaitFreshRead(x *proposal) verdict {
	if r := p.b.units.get(x.unit); !p.b.units.isFresh(r) {
		p.refreshRead(x.unit, r, x.class)
		return stopRound
	}
	return nextStage
}

// refreshRead queues an urgent read of the first unit of a class, and restarts the class's read-ahead.
func (p *planner) refreshRead(u Unit, r *record, of *class) {
	if !r.beingRead() {
		of.waiting.cursor, of.lanes.previewLeft = 0, 0
		p.b.reads.addUrgent(Question{Unit: u, Read: p.b.reads.strategy(r), soon: true})
	}
}
