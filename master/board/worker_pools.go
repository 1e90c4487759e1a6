package board

import (
	"fmt"
	"iter"
	"maps"
	"math/bits"
	"slices"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
)

// A pool is a set of workers that accept units and are eligible for the same classes, apart from their
// health, their deadlines and small differences in their resources. Labels and names divide workers into
// pools only if some class selects by them. The number of pools therefore follows the variety of the
// machines and of the tasks, not the size of the cluster.
//
// Pools only narrow a search. Every worker that a search finds is checked against the full rules.
type pool struct {
	profile
	members indexedSet[*worker]
	idle    indexedSet[*worker] // the members that could run a suspect in isolation

	// The available members, by health. A worker in the trial tree is restricted, but may get one unit.
	trusted, trial, restricted capacityTree

	blocked []poolWaiter // the classes to reconsider when a member gains capacity; entries may be stale
}

// A profile holds what the members of a pool have in common.
type profile struct {
	reg          task.Registration // has only the selected labels, and upper bounds of the resources
	constraints  []string          // the selected constraints that the members match
	onlyChildren bool              // see [placement.TakesOnlyChildren]; leaving such a pool unblocks classes
}

// key returns a canonical encoding of the profile.
func (p *profile) key() string {
	return fmt.Sprintf("%s %q %t", p.reg.Encode(), p.constraints, p.onlyChildren)
}

// mayRun reports whether any worker with the profile can be eligible for the class.
func (p *profile) mayRun(of *class) bool {
	r := of.requirements()
	r.Demand.Constraint = ""
	return r.MetBy(&p.reg) && (of.demand.Constraint == "" || slices.Contains(p.constraints, of.demand.Constraint))
}

// amountPrecision is the number of leading bits in which the resources of a pool's members agree. Machines
// of one type often differ slightly in memory.
const amountPrecision = 5

// roundUp returns the largest amount that agrees with n in its leading bits.
func roundUp(n int64) int64 {
	if n <= 0 {
		return n
	}
	return n | (1<<max(0, bits.Len64(uint64(n))-amountPrecision) - 1)
}

type label struct{ name, value string }

// selectors holds the labels and constraints by which classes select workers.
type selectors struct {
	labels      map[label]bool
	constraints indexedSet[string]
}

func (s *selectors) len() int { return len(s.labels) + s.constraints.len() }

// add includes the selectors of a demand, except those that the known parameter has.
func (s *selectors) add(d *task.Demand, known *selectors) {
	for name, value := range d.On {
		if l := (label{name, value}); !known.labels[l] {
			if s.labels == nil {
				s.labels = make(map[label]bool)
			}
			s.labels[l] = true
		}
	}
	if _, isKnown := known.constraints.position[d.Constraint]; d.Constraint != "" && !isKnown {
		s.constraints.set(d.Constraint, true)
	}
}

// match returns the selected labels that a worker has, and the selected constraints that it matches.
func (s *selectors) match(r *task.Registration) (labels map[string]string, constraints []string) {
	for name, value := range r.Labels {
		if s.labels[label{name, value}] {
			if labels == nil {
				labels = make(map[string]string)
			}
			labels[name] = value
		}
	}
	for _, expression := range s.constraints.items {
		if notation.MatchesConstraint(expression, notation.ConstraintWorker{Name: r.Name, Host: r.Host, Labels: r.Labels}) {
			constraints = append(constraints, expression)
		}
	}
	return labels, constraints
}

// A poolTable divides the workers that accept units into pools.
type poolTable struct {
	all        []*pool // in order of creation
	byKey      map[string]*pool
	empty      int    // pools without members
	version    uint64 // changes with the members of any pool
	selected   selectors
	dimensions resourceDimensions
}

// poolFor returns the pool for a registration, creating it if necessary.
func (t *poolTable) poolFor(r *task.Registration) *pool {
	p := profile{onlyChildren: placement.TakesOnlyChildren(r), reg: task.Registration{
		Slots: r.Slots, Queues: r.Queues, Owners: r.Owners, Knows: r.Knows, Offers: maps.Clone(r.Offers),
		Runtime: r.Runtime, Handlers: r.Handlers, Commands: r.Commands, Cancels: r.Cancels, BoundOwner: r.BoundOwner, Programs: r.Programs,
	}}
	p.reg.Labels, p.constraints = t.selected.match(r)
	for name, n := range r.Offers {
		p.reg.Offers[name] = roundUp(n)
	}
	key := p.key()
	if known := t.byKey[key]; known != nil {
		return known
	}
	if t.byKey == nil {
		t.byKey, t.dimensions = make(map[string]*pool), newResourceDimensions()
	}
	for _, name := range slices.Sorted(maps.Keys(r.Offers)) {
		t.dimensions.add(name)
	}
	created := &pool{profile: p}
	t.all, t.byKey[key], t.empty = append(t.all, created), created, t.empty+1
	return created
}

// move transfers a worker to a pool, or removes it from its pool if the given pool is nil. The caller must
// then call [poolTable.index].
func (t *poolTable) move(w *worker, to *pool) {
	if from := w.pool; from != nil && from != to {
		from.idle.set(w, false)
		if from.members.set(w, false); from.members.len() == 0 {
			t.empty++
		}
	}
	if to != nil && to != w.pool {
		if to.members.set(w, true); to.members.len() == 1 {
			t.empty--
		}
	}
	t.version += uint64(count(w.pool != to))
	w.pool = to
}

// index updates the worker's entries in its pool after its capacity has changed.
func (t *poolTable) index(w *worker) {
	c, n := &w.capacity, &w.node
	var tree *capacityTree
	switch {
	case !c.isAvailable():
	case c.trial:
		tree = &w.pool.trial
	case w.health.Restricted:
		tree = &w.pool.restricted
	default:
		tree = &w.pool.trusted
	}
	if w.pool != nil {
		w.pool.idle.set(w, c.isOpen && placement.CanIsolate(c.load))
	}
	order, own := c.order(), headroom{}
	if tree != nil {
		own = t.dimensions.headroomLeft(c)
	}
	if tree == n.tree && order == n.placementOrder && own == n.own {
		return
	}
	if n.tree != nil {
		n.tree.remove(n)
	}
	if n.placementOrder, n.own = order, own; tree != nil {
		tree.insert(n)
	}
}

// classPools caches the pools in which a class may have eligible workers.
type classPools struct {
	refs    []poolRef
	checked int      // the number of entries of poolTable.all that have been checked
	need    headroom // without the time dimension
}

type poolRef struct {
	*pool
	isWaiter bool // the class is in pool.blocked
}

// A poolWaiter is an entry of pool.blocked.
type poolWaiter struct {
	*class
	ref int // the pool's index in class.pools.refs
}

// of returns the pools in which the class may have eligible workers.
func (t *poolTable) of(c *class) []poolRef {
	cached := &c.pools
	if cached.checked < len(t.all) {
		for _, p := range t.all[cached.checked:] {
			if p.mayRun(c) {
				cached.refs = append(cached.refs, poolRef{pool: p})
			}
		}
		cached.checked, cached.need = len(t.all), t.dimensions.headroomOf(c.demand.Needs)
	}
	return cached.refs
}

// addWaiter adds a blocked class to the waiters of all its pools.
func (t *poolTable) addWaiter(c *class) {
	refs := t.of(c)
	for i := range refs {
		if r := &refs[i]; !r.isWaiter {
			r.isWaiter, r.blocked = true, append(r.blocked, poolWaiter{c, i})
		}
	}
}

// membersFor yields the workers that may be eligible for the class.
func (t *poolTable) membersFor(c *class) iter.Seq[*worker] {
	return func(yield func(*worker) bool) {
		for _, p := range t.of(c) {
			for _, w := range p.members.items {
				if !yield(w) {
					return
				}
			}
		}
	}
}

// minGarbage is the number of empty pools or unused selectors below which the pools are not rebuilt.
const minGarbage = 64

// updatePools adapts the pools to the classes that have been created or freed, and discards empty pools.
// It marks the workers that need another pool as changed.
func (t *workerTable) updatePools() {
	p, classes := &t.pools, t.classes
	hasGarbage := p.empty > max(minGarbage, len(p.all)/2)
	if classes.wasCompacted {
		classes.wasCompacted = false
		used := classes.selectors()
		hasGarbage = hasGarbage || p.selected.len() > minGarbage+2*used.len()
	}
	if hasGarbage || t.hasOldDemands {
		t.rebuildPools()
	}
	var added selectors
	for _, c := range classes.selecting {
		added.add(&c.fullDemand, &p.selected)
		p.selected.add(&c.fullDemand, &p.selected)
	}
	if classes.selecting = nil; added.len() == 0 {
		return
	}
	for _, p := range p.all {
		for _, w := range p.members.items {
			if labels, constraints := added.match(&w.reg); len(labels)+len(constraints) > 0 {
				w.hasPool = false
				w.changed()
			}
		}
	}
}

// rebuildPools discards all pools. The next refresh adds the workers to new pools.
func (t *workerTable) rebuildPools() {
	t.pools, t.classes.selecting = poolTable{selected: t.classes.selectors(), version: t.pools.version}, nil
	for _, c := range t.classes.all {
		c.pools = classPools{}
	}
	for _, w := range t.sorted() {
		w.pool, w.hasPool, w.node.tree, w.node.left, w.node.right, w.usage = nil, false, nil, nil, nil, nil
		w.changed()
	}
	t.health.census++
	t.hasOldDemands, t.mustUnblockAll = false, true
}

// selectors returns the selectors of all classes.
func (t *classTable) selectors() (s selectors) {
	for _, c := range t.all {
		s.add(&c.fullDemand, &s)
	}
	return s
}
