package board

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// A stale index fails silently: a task waits beside a free worker. The simulations therefore compare all
// derived state with a recomputation that visits every worker.

// checkIndexes returns the first difference between a leading board's derived state and a recomputation. Call
// it between Tick and Moves.
func checkIndexes(b *Board) error {
	t := &b.workers
	t.refresh(b.quarantine.emptying)
	var sum totals
	for _, w := range t.sorted() {
		if err := checkWorker(t, w); err != nil {
			return fmt.Errorf("worker %s: %w", w.name, err)
		}
		sum.add(new(w.totals()), 1)
	}
	if sum != t.totals {
		return fmt.Errorf("totals are %+v, want %+v", t.totals, sum)
	}
	if c := b.Counts(); c.Retiring < 0 || c.Retiring > c.Moving {
		return fmt.Errorf("%d of %d moving tasks are retiring", c.Retiring, c.Moving)
	}
	for _, check := range []func(*Board) error{checkWorkerSets, checkHolders, checkPools, checkClasses, checkLimitUsers, checkArrays} {
		if err := check(b); err != nil {
			return err
		}
	}
	return nil
}

func checkWorker(t *workerTable, w *worker) error {
	now, cached := t.clock.now, w.usage
	w.usage = nil
	got, want := w.capacity, t.capacityOf(w)
	w.usage = cached
	switch {
	case got.isOpen != want.isOpen, got.free != want.free, got.load != want.load, got.trial != want.trial, got.hasSuspect != want.hasSuspect,
		got.unknownUsage != want.unknownUsage, !maps.Equal(got.left, want.left), got.prefetch < want.prefetch && !got.isWithheld,
		min(got.prefetch, got.prefetchAt(now)) > want.prefetch:
		return fmt.Errorf("capacity is %+v, want %+v", got, want)
	case w.standing != w.standingAt(now):
		return fmt.Errorf("standing is %+v, want %+v", w.standing, w.standingAt(now))
	case w.record != w.healthRecord():
		return fmt.Errorf("record is %+v, want %+v", w.record, w.healthRecord())
	case (w.pool != nil) != w.acceptsUnits(), (w.node.tree != nil) != got.isAvailable():
		return fmt.Errorf("has pool %v and tree %v with capacity %+v", w.pool != nil, w.node.tree != nil, got)
	case w.acceptsUnits() && now.Before(w.pausedUntil) && (t.clock.alarm.IsZero() || t.clock.alarm.After(w.pausedUntil)):
		return fmt.Errorf("is paused until %v, but the alarm is at %v", w.pausedUntil, t.clock.alarm)
	case slices.ContainsFunc(w.deferred, func(l lostUnit) bool { return !t.mustDefer(w, l) }) && !w.queued[toRecover]:
		return fmt.Errorf("has deferred units that can be recovered: %+v", w.deferred)
	}
	monitor, health := t.health.monitor, w.health
	if w.registered {
		monitor.SetFailing(&health, w.reg.Failing != "", now)
	}
	if monitor.Count(&health, w.acceptsUnits(), now); health != w.health {
		return fmt.Errorf("health is %+v, want %+v", w.health, health)
	}
	return nil
}

func checkWorkerSets(b *Board) error {
	t := &b.workers
	t.casualties.expire(t.clock.elapsed())
	for _, set := range []struct {
		name     string
		got      []*worker
		includes func(*worker) bool
	}{
		{"manual", t.manual.items, func(w *worker) bool { return w.manual }},
		{"ordered", t.withOrders.items, func(w *worker) bool { return len(w.orders) > 0 }},
		{"sick", t.health.sick.items, func(w *worker) bool { return w.record.State != "" }},
		{"failing", t.health.failing.items, func(w *worker) bool { return w.acceptsUnits() && w.health.IsFailing() }},
		{"recently dead", t.casualties.workers.items, func(w *worker) bool {
			return !w.alive && len(w.assigned) > 0 && w.diedAt != 0 && t.clock.elapsed()-w.diedAt <= massFailureWindow
		}},
	} {
		want := countWorkers(t, set.includes)
		for _, w := range set.got {
			if !set.includes(w) {
				return fmt.Errorf("%s is among the %s workers", w.name, set.name)
			}
			want -= count(t.byName[w.name] == w)
		}
		if want != 0 {
			return fmt.Errorf("%d %s workers are missing", want, set.name)
		}
	}
	alive, restricted := countWorkers(t, func(w *worker) bool { return w.alive }), countWorkers(t, func(w *worker) bool { return w.standing.restricted })
	if alive != t.alive || restricted != t.health.restricted {
		return fmt.Errorf("%d workers are alive and %d are restricted, want %d and %d", t.alive, t.health.restricted, alive, restricted)
	}
	return nil
}

func countWorkers(t *workerTable, matches func(*worker) bool) (n int) {
	for _, w := range t.sorted() {
		n += count(matches(w))
	}
	return n
}

func checkHolders(b *Board) error {
	t := &b.workers
	entries, ranges := 0, 0
	for _, w := range t.sorted() {
		entries += len(w.assigned) + len(w.shares)
		for u := range w.assigned {
			if !slices.Contains(t.holders[u], w) || u.IsRange() && !t.ranges[u.Task][u] {
				return fmt.Errorf("%v of %s is not indexed", u, w.name)
			}
		}
		for u := range w.shares {
			if !slices.Contains(t.sharers[u], w) {
				return fmt.Errorf("the share of %s in %v is not indexed", w.name, u)
			}
		}
	}
	for u, list := range t.holders {
		entries, ranges = entries-len(list), ranges+count(u.IsRange())
	}
	for _, list := range t.sharers {
		entries -= len(list)
	}
	for _, list := range t.ranges {
		ranges -= len(list)
	}
	if entries != 0 || ranges != 0 {
		return fmt.Errorf("%d holders and %d ranges are stale", -entries, -ranges)
	}
	return nil
}

func checkPools(b *Board) error {
	t := &b.workers
	members, nodes, empty := 0, 0, 0
	for _, p := range t.pools.all {
		members, empty = members+p.members.len(), empty+count(p.members.len() == 0)
		idle := 0
		for _, w := range p.members.items {
			_, isIdle := p.idle.position[w]
			if idle += count(isIdle); w.pool != p || isIdle != (w.capacity.isOpen && placement.CanIsolate(w.capacity.load)) {
				return fmt.Errorf("%s is in the wrong pool, or wrongly idle=%v", w.name, isIdle)
			}
		}
		if idle != p.idle.len() {
			return fmt.Errorf("a pool has %d idle workers, want %d", p.idle.len(), idle)
		}
		for _, tree := range []*capacityTree{&p.trusted, &p.trial, &p.restricted} {
			order, err := checkTree(tree)
			if err != nil {
				return err
			}
			for _, n := range order {
				c := n.capacity
				if nodes++; c.owner.pool != p || n.placementOrder != c.order() || n.own != t.pools.dimensions.headroomLeft(c) ||
					(tree == &p.trial) != c.trial || (tree == &p.trusted) == c.owner.health.Restricted {
					return fmt.Errorf("the node of %s is %+v with %v, but its capacity is %+v", c.worker, n.placementOrder, n.own, *c)
				}
			}
		}
	}
	if want := countWorkers(t, (*worker).acceptsUnits); members != want || nodes != t.totals.available || empty != t.pools.empty {
		return fmt.Errorf("the pools have %d members and %d nodes, and %d are empty; want %d, %d and %d", members, nodes, empty, want, t.totals.available, t.pools.empty)
	}
	return nil
}

// checkTree verifies the structure of a tree, and returns its nodes in order.
func checkTree(tree *capacityTree) (order []*capacityNode, err error) {
	var walk func(n *capacityNode)
	walk = func(n *capacityNode) {
		if n == nil {
			return
		}
		walk(n.left)
		most := n.most
		if n.summarize(); n.most != most || n.tree != tree || len(order) > 0 && !order[len(order)-1].precedes(&n.placementOrder) ||
			n.left != nil && n.left.weight > n.weight || n.right != nil && n.right.weight > n.weight {
			err = fmt.Errorf("the node of %s is misplaced, or has headroom %v instead of %v", n.name, most, n.most)
		}
		order = append(order, n)
		walk(n.right)
	}
	if walk(tree.root); len(order) == 0 && tree.first != nil || len(order) > 0 && tree.first != order[0] {
		err = fmt.Errorf("the first node of a tree is wrong")
	}
	return order, err
}

// checkClasses compares the searches in the pools with scans of all workers.
func checkClasses(b *Board) error {
	t := &b.workers
	blockedUnits := make(map[*queue]int)
	for _, c := range b.classes.all[plain:] {
		if _, isListed := b.ready.blocked.position[c]; isListed != c.blocked {
			return fmt.Errorf("class %+v has blocked=%v, but listed=%v", c.classKey, c.blocked, isListed)
		}
		for _, q := range []*readyQueue{&c.waiting, &c.suspects} {
			if q.isTrimmed && (b.ready.isStale(q.first(), q) || q.since != *b.units.submitted(q.first())) {
				return fmt.Errorf("class %+v has the stale head %v", c.classKey, q.first())
			}
		}
		if c.ready == 0 {
			continue
		}
		blockedUnits[c.queue] += count(c.blocked) * c.ready
		var best *capacity
		var census [rankCount]int
		for _, w := range t.sorted() {
			if !w.acceptsUnits() || !c.isEligible(&w.reg) {
				continue
			}
			if !slices.ContainsFunc(t.pools.of(c), func(p poolRef) bool { return p.pool == w.pool }) {
				return fmt.Errorf("%s is eligible for class %+v, but is in none of its pools", w.name, c.classKey)
			}
			census[w.rankFor(c)] += count(w.standing.usable)
			if to := &w.capacity; to.isAvailable() && to.hasRoom(c) && to.canRun(c) && (best == nil || to.precedes(best)) {
				best = to
			}
		}
		if got := t.first(c, nil); got != best {
			return fmt.Errorf("the best worker for class %+v is %+v, want %+v", c.classKey, got, best)
		}
		// A census notices deadlines only once per minute.
		if got := t.censusOf(c); c.timeout == 0 && got != census && (got[trusted] < 2 || census[trusted] < 2) {
			return fmt.Errorf("the census of class %+v is %v, want %v", c.classKey, got, census)
		}
	}
	for _, q := range b.queues.byName {
		if q.blockedUnits != blockedUnits[q] {
			return fmt.Errorf("queue %q has %d blocked units, want %d", q.name, q.blockedUnits, blockedUnits[q])
		}
	}
	return nil
}

func checkLimitUsers(b *Board) error {
	t := &b.limits
	claimants, claims := 0, make(map[*limit]int)
	for _, c := range b.classes.all {
		limited := 0
		for name := range c.fullDemand.Needs {
			limited += count(t.byName[name] != nil && !limits.IsKeyed(name))
		}
		if _, isListed := t.claimants.position[c]; len(c.claims) != limited || isListed != (limited > 0) {
			return fmt.Errorf("class %+v has %d claims, want %d; listed=%v", c.classKey, len(c.claims), limited, isListed)
		}
		claimants += count(limited > 0)
		for _, k := range c.claims {
			claims[k.limit]++
		}
	}
	for name, l := range t.byName {
		_, isClaimed := t.claimed.position[l]
		_, hasStarts := t.withStarts.position[l]
		if l.claimants != claims[l] || isClaimed != (claims[l] > 0) || !hasStarts && (len(l.recent) > 0 || l.inFlight > 0) {
			return fmt.Errorf("limit %s is %+v with %d claims; claimed=%v, withStarts=%v", name, *l, claims[l], isClaimed, hasStarts)
		}
	}
	if claimants != t.claimants.len() || len(claims) != t.claimed.len() {
		return fmt.Errorf("%d classes claim %d limits, want %d and %d", t.claimants.len(), t.claimed.len(), claimants, len(claims))
	}
	return nil
}

// checkArrays verifies that the arrays that a round would skip need no processing.
func checkArrays(b *Board) error {
	t := &b.arrays
	for seq, a := range t.byTask {
		if _, isChanged := t.changed.position[seq]; isChanged {
			continue
		}
		at := t.alarmOf(a)
		hasTimer := slices.Contains(t.alarms, timer{at: int64(a.alarm), unit: Unit{Task: seq}})
		if a.dirty || a.watched != a.watchedGeneration() || !at.IsZero() && (!hasTimer || a.alarm != max(1, at.Sub(t.clock.start))) {
			return fmt.Errorf("array %d has changed unnoticed: %+v with alarm %v", seq, *a, at)
		}
	}
	return nil
}

// checkNothingLeft returns an error if the board has overlooked work. Call it after Moves and Questions, with the
// moves of that round and its budget.
func checkNothingLeft(b *Board, moves []Move, budget int) error {
	t := &b.workers
	for _, w := range t.sorted() {
		for u, a := range w.assigned {
			r := b.units.get(u)
			isUnread := w.alive && r.class == unread && r.state == assigned && a.stage != creating && a.stage != missing
			if (isUnread || len(w.assigned) == 1 && w.mayBeSuspect(u, r)) && !r.beingRead() {
				return fmt.Errorf("%v of %s is not being read: %+v", u, w.name, *r)
			}
		}
	}
	for _, m := range moves {
		budget -= m.Cost()
	}
	if budget <= 0 {
		return nil
	}
	p := planner{b: b, budget: 1}
	for _, w := range t.sorted() {
		if p.cleanUp(w); len(p.moves) > 0 {
			return fmt.Errorf("the round omitted %+v", p.moves)
		}
	}
	// If another round is about to follow, a unit may wait for it, but its class must not stay blocked.
	isLast := b.reads.inFlight+len(moves) == 0 && (b.clock.alarm.IsZero() || b.clock.alarm.After(b.clock.now))
	if isLast {
		t.refresh(b.quarantine.emptying)
	}
	b.ready.sort()
	for _, c := range b.classes.all[plain:] {
		if c.ready > 0 && (c.blocked || isLast && !c.isArray) && c.mayStart() {
			if w := placeFor(b, c, isLast); w != "" {
				return fmt.Errorf("class %+v waits with blocked=%v, but %s has room", c.classKey, c.blocked, w)
			}
		}
	}
	return nil
}

// placeFor returns a worker that could start the oldest unit of the class in a free slot, or "". It ignores reserved
// workers and trials, which may reject the unit.
func placeFor(b *Board, c *class, isLastRound bool) string {
	if c.isKeyed() || !b.ready.trim(&c.waiting) || len(b.workers.sharers[c.waiting.first()]) > 0 {
		return ""
	}
	nodes := 0
	for _, w := range b.workers.sorted() {
		to := &w.capacity
		if to.free == 0 || w.queued[toUnblock] && !isLastRound || len(to.reserved) > 0 || !to.hasRoom(c) || !to.canJoin(c) || c.timeout > 0 && w.health.Restricted {
			continue
		}
		if nodes++; nodes >= c.nodes {
			return w.name
		}
	}
	return ""
}

// boardWithWorkers returns a leading board with the given workers and no tasks.
func boardWithWorkers(now time.Time, workers map[string]task.Registration) *Board {
	b, names := New(simLimits, now), slices.Sorted(maps.Keys(workers))
	b.AssignListed(names, 1)
	b.WorkersListed(names, 1)
	for _, name := range names {
		b.AssignmentsListed(name, nil, 1)
		b.WorkerRegistered(name, workers[name].Encode())
	}
	b.TasksListed(nil, 1)
	b.Lead(now, nil)
	b.workers.refresh("")
	return b
}
