package board

import (
	"cmp"
	"container/heap"
	"slices"

	"github.com/mwqueue/mw/internal/sys/minheap"
	"github.com/mwqueue/mw/task"
)

// A rotation orders the keys of one queue, owner and priority, across all of their classes: the key that was served
// least recently goes first. A turn is a number, and lower turns go first.
//
// A key that has been served gets the next even turn. A key without a recent turn gets an odd turn near the front.
// Such keys therefore mix with the other keys, and a stream of new keys cannot starve a backlog.
type rotation struct {
	current  uint64 // the turn that was served last
	newcomer uint64 // the latest odd turn
	last     uint64 // even, and at least every turn
	lanes    int    // the number of open lanes
}

type rotationKey struct {
	usage    *ownerUsage
	priority int8
}

// A lane holds the waiting units of one class that need the same key, oldest first. A lane whose key is exhausted
// leaves its class's heap until the key has capacity again, and keeps its turn.
type lane struct {
	key      *limitKey
	class    *class
	rotation *rotation
	units    readyQueue
	turn     uint64
	index    int // in classLanes.heap; -1 while the key is exhausted
}

func (l *lane) Before(other *lane) bool {
	return l.turn < other.turn || l.turn == other.turn && l.key.name < other.key.name
}

func (l *lane) SetIndex(i int) { l.index = i }

// classLanes holds the lanes of a keyed class.
//
// The class's ready queue is only a preview of its lanes. After [readySet.trim], its first unit is the oldest unit of
// the lane with the lowest turn. The other units are likely to follow, and are read ahead.
type classLanes struct {
	heap        minheap.Indexed[*lane] // the lanes whose keys may have capacity
	previewLeft int                    // how often the first unit may change before the preview is rebuilt
}

// minPreview is the length of a preview while few slots are free.
const minPreview = 64

func (k *limitKey) laneOf(c *class) *lane {
	for _, l := range k.lanes {
		if l.class == c {
			return l
		}
	}
	return nil
}

// addToLane inserts a waiting unit of a keyed class into its key's lane.
func (s *readySet) addToLane(u Unit, c *class) {
	k := s.units.key(u)
	l := k.laneOf(c)
	if l == nil {
		r := s.rotationOf(c)
		l = &lane{key: k, class: c, rotation: r, turn: r.turnOf(k), index: -1}
		k.lanes = append(k.lanes, l)
		r.lanes++
	}
	l.units.add(u)
	k.largest = max(k.largest, s.keyAmount(u, c))
	s.compete(l)
}

func (s *readySet) rotationOf(c *class) *rotation {
	id := rotationKey{c.usage, c.priority}
	if s.rotations[id] == nil {
		s.rotations[id] = new(rotation)
	}
	return s.rotations[id]
}

// turnOf returns the turn for a new lane of the key. The lanes of a key share a turn, so that its units start in order.
func (r *rotation) turnOf(k *limitKey) (turn uint64) {
	for _, l := range k.lanes {
		if l.rotation == r {
			turn = max(turn, l.turn)
		}
	}
	if turn == 0 && (k.rotation != r || k.turn <= r.current) {
		r.newcomer = (max(r.current, r.newcomer) + 1) | 1
		r.last = max(r.last, r.newcomer+1)
		k.rotation, k.turn = r, r.newcomer
	}
	if k.rotation == r { // the other lanes may have kept an earlier turn
		return max(turn, k.turn)
	}
	return turn
}

// compete makes the next trim of the lane's class consider the lane.
func (s *readySet) compete(l *lane) {
	c := l.class
	if l.index < 0 {
		heap.Push(&c.lanes.heap, l)
	}
	c.waiting.previews, c.waiting.isTrimmed = c, false
	s.activate(c)
}

// endTurn moves a key to the end of its rotation, because its unit u of class c has been assigned.
func (s *readySet) endTurn(k *limitKey, u Unit, c *class) {
	served := k.laneOf(c)
	if served == nil { // the unit is a suspect
		return
	}
	r := served.rotation
	r.current = served.turn
	// A key without further units shares the last turn. Unused turns would let more and more new keys go first.
	hasMore := func(l *lane) bool { return l != served && l.rotation == r && s.trimLane(l) }
	if c.isArray || len(served.units.units) > 1 || slices.ContainsFunc(k.lanes, hasMore) {
		r.last += 2
	}
	k.rotation, k.turn = r, r.last
	for _, l := range k.lanes {
		l.class.waiting.isTrimmed = false
		if l == served || l.rotation == r && !s.keepsTurn(l, u, c) {
			l.turn = r.last
			if l.index >= 0 {
				heap.Fix(&l.class.lanes.heap, l.index)
			}
		}
	}
	s.wake(k) // smaller units may have been waiting behind the unit
}

// keepsTurn reports whether the served unit has overtaken a lane of its key, or the lane waits only for something that
// the served unit did not need. The lane would starve if the key's other units kept using up its turn.
func (s *readySet) keepsTurn(l *lane, served Unit, of *class) bool {
	if !s.trimLane(l) {
		return false
	}
	u := l.units.first()
	if s.isEarlier(u, l.class, served, of) {
		return true
	}
	isOtherLimit := func(k claim) bool { return of.claimOn(k.limit) == 0 && k.n > 0 }
	lacksOtherLimit := slices.ContainsFunc(l.class.claims, isOtherLimit) && !l.class.fitsLimits()
	return (l.class.blocked || lacksOtherLimit) && s.keyAmount(u, l.class) <= l.key.left(s.units.clock.elapsed())
}

// isEarlier reports whether unit u of class c precedes unit v of class d in scheduling order, apart from turns.
func (s *readySet) isEarlier(u Unit, c *class, v Unit, d *class) bool {
	return cmp.Or(cmp.Compare(s.due(c, u), s.due(d, v)), u.compare(v)) < 0
}

// othersAwaitTurn reports whether a unit of class c has a key, and another key has a lane in the same rotation.
func (s *readySet) othersAwaitTurn(u Unit, c *class) bool {
	if !c.isKeyed() {
		return false
	}
	k, r := s.units.key(u), s.rotationOf(c)
	own := 0
	for _, l := range k.lanes {
		own += count(l.rotation == r)
	}
	return r.lanes > own
}

// wake returns a key's exhausted lanes to their classes, if the key has enough capacity for them.
func (s *readySet) wake(k *limitKey) {
	for _, l := range k.lanes {
		if l.index < 0 && (!s.trimLane(l) || s.keyAmount(l.units.first(), l.class) <= k.left(s.units.clock.elapsed())) {
			s.compete(l)
		}
	}
}

// closeLanes removes the selected lanes from a key.
func closeLanes(k *limitKey, selects func(*lane) bool) {
	k.lanes = slices.DeleteFunc(k.lanes, func(l *lane) bool {
		if !selects(l) {
			return false
		}
		if l.index >= 0 && l.class.isKeyed() { // a freed class has no heap
			heap.Remove(&l.class.lanes.heap, l.index)
		}
		l.rotation.lanes--
		return true
	})
}

// dropFreedLanes closes the lanes of the classes that a compaction has freed, and frees the empty rotations.
func (t *keyTable) dropFreedLanes() {
	for _, k := range t.byName {
		closeLanes(k, func(l *lane) bool { return !l.class.isKeyed() })
	}
	for id, r := range t.ready.rotations {
		if r.lanes == 0 {
			delete(t.ready.rotations, id)
		}
	}
}

// trimLane drops stale and oversized units from the head of a lane, and reports whether any unit remains.
func (s *readySet) trimLane(l *lane) bool {
	s.laneVisits++
	l.units.sort()
	return l.units.trim(func(u Unit, _ *readyQueue) bool { return !s.waitsIn(l, u) || s.setAsideIfOversized(u) })
}

// waitsIn reports whether an entry of a lane is not stale.
func (s *readySet) waitsIn(l *lane, u Unit) bool {
	return !s.isStale(u, &l.class.waiting) && s.units.key(u) == l.key
}

// keyAdmits reports whether a unit's key has capacity for the unit. It is true for a unit without a key.
func (s *readySet) keyAdmits(u Unit, c *class) bool {
	return !c.isKeyed() || s.hasCapacity(s.units.key(u), u, c)
}

// hasCapacity implements keyAdmits. A unit that waits for a larger amount of the key blocks the units
// that come after it, which could otherwise starve it.
func (s *readySet) hasCapacity(k *limitKey, u Unit, c *class) bool {
	left := k.left(s.units.clock.elapsed())
	if k.limit == nil || s.keyAmount(u, c) > left {
		return false
	}
	return k.largest <= left || !slices.ContainsFunc(k.lanes, func(l *lane) bool {
		if !s.trimLane(l) {
			return false
		}
		v := l.units.first()
		if n := s.keyAmount(v, l.class); n <= left || n > k.limit.total() {
			return false
		}
		return s.isEarlier(v, l.class, u, c) && l.class.mayStart() && s.workers.hasCapable(l.class)
	})
}

// trimKeyed is [readySet.trim] for the ready queue of a keyed class.
func (s *readySet) trimKeyed(c *class) bool {
	q := &c.waiting
	if q.isTrimmed {
		return true
	}
	l := s.firstLane(c)
	if l == nil {
		q.drop(len(q.units))
		c.setClaims(nil)
		return false
	}
	u := l.units.first()
	if len(q.units) == 0 || q.first() != u {
		s.previewFrom(c, u)
	}
	c.setClaims(s.units.amounts(u))
	q.isTrimmed, q.since, q.lane = true, *s.units.submitted(u), l
	return true
}

// firstLane returns the class's trimmed lane with the lowest turn whose key has capacity, or nil.
func (s *readySet) firstLane(c *class) *lane {
	for len(c.lanes.heap) > 0 {
		switch l := c.lanes.heap[0]; {
		case !s.trimLane(l):
			closeLanes(l.key, func(other *lane) bool { return other == l })
		case !s.hasCapacity(l.key, l.units.first(), c):
			heap.Pop(&c.lanes.heap)
		default:
			return l
		}
	}
	return nil
}

// previewFrom makes u the first unit of the class's ready queue.
func (s *readySet) previewFrom(c *class, u Unit) {
	q := &c.waiting
	c.lanes.previewLeft--
	if c.lanes.previewLeft <= 0 || !q.trim(s.isStale) {
		s.rebuildPreview(c)
		return
	}
	switch i := slices.Index(q.units, u.Task); {
	case i < 0:
		q.units, q.cursor = slices.Insert(q.units, 0, u.Task), 0
	case i > 0:
		copy(q.units[1:], q.units[:i])
		q.units[0], q.cursor = u.Task, 0
	}
}

// rebuildPreview fills the class's ready queue with the units of the next turns, as far as their keys have capacity.
// The first lane must be trimmed.
func (s *readySet) rebuildPreview(c *class) {
	type source struct {
		*lane
		units []task.Seq
		left  int64
	}
	q, length := &c.waiting, min(max(2*s.freeSlots, minPreview), readAhead)
	sources := make([]source, 0, min(length, len(c.lanes.heap)))
	for _, l := range c.lanes.lowest(length) {
		if s.trimLane(l) {
			sources = append(sources, source{l, l.units.units, l.key.left(s.units.clock.elapsed())})
		}
	}
	q.units, q.cursor = q.units[:0], 0
	for len(sources) > 0 && len(q.units) < length {
		from := shift(&sources)
		u := Unit{Task: shift(&from.units)}
		if s.waitsIn(from.lane, u) {
			if from.left -= s.keyAmount(u, c); from.left < 0 {
				continue
			}
			q.units = append(q.units, u.Task)
		}
		for len(from.units) > 0 && from.units[0] == u.Task { // duplicate entries
			from.units = from.units[1:]
		}
		if len(from.units) > 0 {
			sources = append(sources, from)
		}
	}
	c.lanes.previewLeft = len(q.units) / 2
}

// lowest returns up to n lanes in the order of their turns. The heap must not be empty.
func (ls *classLanes) lowest(n int) (lanes []*lane) {
	for next := (minheap.Of[*lane]{ls.heap[0]}); len(next) > 0 && len(lanes) < n; {
		l := heap.Pop(&next).(*lane)
		lanes = append(lanes, l)
		for child := 2*l.index + 1; child <= 2*l.index+2 && child < len(ls.heap); child++ {
			heap.Push(&next, ls.heap[child])
		}
	}
	return lanes
}

// takeTurns reports whether the keys' turns decide the order of two candidates.
func (s *readySet) takeTurns(c, d candidate) bool {
	return c.units.previews != nil && d.units.previews != nil && s.shareTurns(c.class, d.class)
}

// shareTurns reports whether two classes are keyed, and have the same queue, owner and effective priority.
//
// Turns must not override the depth-first order. Otherwise each key would start a parent before any child, and the
// waiting parents could use up a resource that their children need.
func (s *readySet) shareTurns(c, d *class) bool {
	return c.isKeyed() && d.isKeyed() && c.usage == d.usage && c.priority == d.priority && (!s.depthFirst || c.depth == d.depth)
}

// startsBefore is like [candidate.before], but respects the keys' turns. Both candidates must be trimmed.
func (s *readySet) startsBefore(c, d candidate) bool {
	if l, m := c.units.lane, d.units.lane; s.takeTurns(c, d) && (l.turn != m.turn || l.key != m.key) {
		return l.Before(m)
	}
	return c.before(d)
}

// nextTurn takes one owner's candidates in scheduling order. If the first candidate is keyed and may start, nextTurn
// gives its slot to the key whose turn it is, by moving that key's candidate to the front. Turns therefore do not
// change the share of other priorities, or of units without a key.
func (s *readySet) nextTurn(cs []candidate) []candidate {
	for len(cs) > 0 && cs[0].isKeyed() && (!s.trim(cs[0].units) || cs[0].units.units[0] != cs[0].head) {
		cs = s.reorder(cs) // an assignment in another class has changed the first unit
	}
	if len(cs) < 2 || !cs[0].isKeyed() || !cs[0].mayStart() {
		return cs
	}
	best, at := cs[0], 0
	for i, c := range cs {
		if i > 0 && s.takeTurns(c, best) && s.trim(c.units) {
			if c = s.candidate(c.class, c.units); s.startsBefore(c, best) {
				best, at = c, i
			}
		}
	}
	copy(cs[1:], cs[:at])
	cs[0] = best
	return cs
}
