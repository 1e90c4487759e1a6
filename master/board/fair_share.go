package board

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/task"
)

// A queue is a named task queue, with its settings and its recent usage.
type queue struct {
	name string
	task.Queue
	zxid   int64 // zxid of the settings; 0 if the queue has none
	listed bool  // the queue was in the last listing of /queues

	isPausedBySettings bool // The Paused field is also set while a restore pauses the queue.

	assigned    int           // assignments, including those being created
	recent      float64       // exponential moving average of the assigned field, as of updatedAt
	updatedAt   time.Duration // a clock.elapsed value
	waitedRound uint32        // the last fair-share round in which the queue had waiting units

	blockedUnits int // the sum of class.ready over its blocked classes
	group        int // see [grouper.split]

	keptFor         *reservation // see [reservation.keepTurn]
	capacity        footprint    // see [ownerTable.capacityOf]
	capacityVersion uint64

	unknown *queue // see queueTable.unknown
}

// isOpen reports whether another unit of the queue may start.
func (q *queue) isOpen() bool { return !q.Paused && !q.isFull() }

// isFull reports whether the queue has reached its concurrency limit. If an assigned unit's spec has not
// been read, its queue is unknown, so it counts against the limit of every queue.
func (q *queue) isFull() bool { return placement.QueueIsFull(q.Most, q.assigned+q.unknown.assigned) }

const (
	// usageDecay is the time constant of the moving average of a queue's usage. Averaging makes
	// queues take turns when there are fewer slots than queues.
	usageDecay = time.Minute

	// currentUsageWeight is the factor by which a queue's current assignments are added to its
	// average usage. It is large enough that several slots that become free at the same time go to
	// different queues.
	currentUsageWeight = 1. / 8
)

// usage returns the queue's recent and current usage, divided by its weight.
func (q *queue) usage(now time.Duration) float64 {
	return (q.average(now) + currentUsageWeight*float64(q.assigned)) / float64(q.Share())
}

// average returns the moving average of the number of assigned units.
func (q *queue) average(now time.Duration) float64 {
	n := float64(q.assigned)
	return n + (q.recent-n)*math.Exp(-float64(now-q.updatedAt)/float64(usageDecay))
}

// add counts n new assignments. n may be negative.
func (q *queue) add(n int, now time.Duration) {
	q.recent, q.updatedAt = q.average(now), now
	q.assigned += n
}

// addExisting counts n assignments as if they had existed for a long time.
func (q *queue) addExisting(n int, now time.Duration) {
	q.add(n, now)
	q.recent = max(0, q.recent+float64(n))
}

// A queueTable holds the queues that have settings or units, and shares slots fairly among them.
type queueTable struct {
	clock *clock

	byName  map[string]*queue
	unknown *queue // the pseudo-queue "", which holds the units with unread specs
	zxid    int64  // zxid of the latest listing of /queues
	round   uint32 // counts fair-share rounds
	grouper grouper

	preemptible indexedSet[*queue]

	restorePause *restorepause.Record // nil unless a restore pauses the cluster
	restoreZxid  int64                // zxid of that record's data
}

func newQueueTable(c *clock) queueTable {
	unknown := new(queue)
	unknown.unknown = unknown
	return queueTable{clock: c, byName: map[string]*queue{"": unknown}, unknown: unknown}
}

// get returns the named queue, creating it if necessary.
func (t *queueTable) get(name string) *queue {
	q := t.byName[name]
	if q == nil {
		q = &queue{name: name, unknown: t.unknown}
		q.Paused = t.restorePause.Pauses(name)
		t.byName[name] = q
	}
	return q
}

func (t *queueTable) setRestorePause(pause *restorepause.Record, zxid int64) {
	t.restorePause, t.restoreZxid = pause, zxid
	for name, q := range t.byName {
		q.Paused = q != t.unknown && (q.isPausedBySettings || pause.Pauses(name))
	}
}

// resetUsage clears the usage of all queues.
func (t *queueTable) resetUsage() {
	t.round = 1
	for _, q := range t.byName {
		q.assigned, q.recent, q.updatedAt, q.waitedRound = 0, 0, t.clock.elapsed(), 0
	}
}

// removeUnused removes the queues that have no settings and no assignments, except those in the
// given set.
func (t *queueTable) removeUnused(used map[*queue]bool) {
	maps.DeleteFunc(t.byName, func(_ string, q *queue) bool {
		return !used[q] && q.name != task.DefaultQueue && q.assigned == 0 && q.zxid == 0 && !q.listed && q != t.unknown
	})
}

// QueuesListed reports the children of /queues, which are the queues that have settings. A zxid of 0
// means that /queues does not exist.
func (b *Board) QueuesListed(names []string, zxid int64) {
	b.waiting.hasSettings = false
	t := &b.queues
	if zxid != 0 && zxid < t.zxid {
		return
	}
	t.zxid = max(t.zxid, zxid)
	present := setOf(names)
	switch isPaused := present[restorepause.Name]; {
	case isPaused && t.restorePause == nil: // The data follows.
		t.setRestorePause(new(restorepause.Record), 0)
	case !isPaused && t.restorePause != nil:
		t.setRestorePause(nil, 0)
	}
	delete(present, restorepause.Name)
	for name := range present {
		t.get(name).listed = true
	}
	for name, q := range t.byName {
		if q.listed && !present[name] {
			q.listed, q.zxid = false, 0
			b.applySettings(q, task.Queue{})
		}
	}
}

// QueueSet reports the settings of a queue, as written at zxid.
func (b *Board) QueueSet(name string, settings task.Queue, zxid int64) {
	b.waiting.hasSettings = false
	q := b.queues.get(name)
	if zxid < q.zxid || !q.listed && zxid <= b.queues.zxid { // stale, or the znode was deleted since
		return
	}
	q.zxid, q.listed = zxid, true
	b.applySettings(q, settings)
}

// RestorePauseSet reports the record with which a restore pauses the queues, as written at zxid.
func (b *Board) RestorePauseSet(pause *restorepause.Record, zxid int64) {
	t := &b.queues
	isDeleted := t.restorePause == nil && zxid <= t.zxid
	if zxid >= t.restoreZxid && !isDeleted {
		t.setRestorePause(pause, zxid)
	}
}

func (b *Board) applySettings(q *queue, s task.Queue) {
	if s.HalfLife != q.HalfLife {
		b.owners.halfLifeChanging(q)
	}
	if s.DefaultTimeout != q.DefaultTimeout || s.MaxTimeout != q.MaxTimeout || s.Preemptible != q.Preemptible {
		b.workers.demandsChanged()
	}
	q.Queue, q.isPausedBySettings = s, s.Paused
	q.Paused = s.Paused || b.queues.restorePause.Pauses(q.name)
	b.queues.preemptible.set(q, s.Preemptible)
}

// A share holds one queue's candidates during a scheduling round.
type share struct {
	queue      *queue
	candidates []candidate
	usage      float64 // cached queue.usage
	contention         // zero if the candidates have one owner
}

type shares []share

// groupByQueue groups the candidates by queue, in place. It omits paused queues.
func (t *queueTable) groupByQueue(cs []candidate) (ss shares) {
	for _, group := range t.grouper.split(cs, func(c *class) *int { return &c.queue.group }) {
		if q := group[0].queue; !q.Paused {
			ss = append(ss, share{queue: q, candidates: group})
		}
	}
	return ss
}

// A grouper groups candidates in linear time. It holds the buffers that the rounds reuse.
type grouper struct {
	unsorted []candidate
	sizes    []int
}

// split reorders the candidates so that each group is contiguous, and returns the groups. The slot function
// returns a variable that the classes of one group share. That variable is 0 before and after the call.
func (g *grouper) split(cs []candidate, slot func(*class) *int) (groups [][]candidate) {
	g.unsorted, g.sizes = append(g.unsorted[:0], cs...), g.sizes[:0]
	for _, c := range cs {
		n := slot(c.class)
		if *n == 0 {
			g.sizes = append(g.sizes, 0)
			*n = len(g.sizes)
		}
		g.sizes[*n-1]++
	}
	groups = make([][]candidate, len(g.sizes))
	for i, size := range g.sizes {
		groups[i], cs = cs[:0:size], cs[size:]
	}
	for _, c := range g.unsorted {
		i := *slot(c.class) - 1
		groups[i] = append(groups[i], c)
	}
	for _, group := range groups {
		*slot(group[0].class) = 0
	}
	return groups
}

// startRound starts a fair-share round. It prevents a queue from earning credit by being idle: if a
// queue had no waiting units in the previous round, its usage is raised to the lowest usage among
// the queues that had waiting units.
func (t *queueTable) startRound(cs []candidate) shares {
	ss, now := t.groupByQueue(cs), t.clock.elapsed()
	t.round++
	level := math.Inf(1)
	for _, s := range ss {
		if s.queue.waitedIn(t.round - 1) {
			level = min(level, s.queue.average(now)/float64(s.queue.Share()))
		}
	}
	for i := range ss {
		q := ss[i].queue
		if !q.waitedIn(t.round-1) && !math.IsInf(level, 1) {
			q.recent, q.updatedAt = max(q.average(now), level*float64(q.Share())), now
		}
		q.waitedRound, ss[i].usage = t.round, q.usage(now)
		ss[i].splitByOwner(&t.grouper)
	}
	return ss
}

// waitedIn reports whether the queue had waiting units in the given round, which is the previous one. A queue
// with blocked classes is not idle, so it keeps its credit for the slots that it does not get.
func (q *queue) waitedIn(round uint32) bool { return q.waitedRound == round || q.blockedUnits > 0 }

// next returns the share that gets the next free slot, or nil if no candidates remain.
func (ss shares) next() *share {
	var best *share
	for i := range ss {
		s := &ss[i]
		s.nextOwner()
		if len(s.candidates) > 0 && (best == nil || s.precedes(best)) {
			best = s
		}
	}
	return best
}

// precedes orders shares by usage, and then by their first candidates. Preemptible queues come last.
func (s *share) precedes(t *share) bool {
	if s.queue.Preemptible != t.queue.Preemptible {
		return t.queue.Preemptible
	}
	return s.usage < t.usage || s.usage == t.usage && s.candidates[0].before(t.candidates[0])
}

// Queues returns the state of all known queues, sorted by name. A queue is known if it is the
// default queue, has settings, has unfinished units, or is named in a worker's registration. The
// counts include array elements, and omit units whose specs have not been read.
func (b *Board) Queues() []task.QueueState {
	waiting := maps.Clone(b.arrays.countElements().pending)
	for _, c := range b.classes.all[plain:] {
		if c.queue != nil {
			waiting[c.queue] += c.pending
		}
	}
	served := make(map[string]bool)
	for _, w := range b.workers.sorted() {
		for _, name := range w.reg.Queues {
			served[name] = w.alive || served[name]
		}
	}
	states := []task.QueueState{}
	for name, q := range b.queues.byName {
		if name == "" || name != task.DefaultQueue && q.zxid == 0 && q.assigned+waiting[q] == 0 && !served[name] {
			continue
		}
		delete(served, name)
		states = append(states, task.QueueState{Name: name, Queue: q.Queue, Waiting: max(0, waiting[q]), Assigned: q.assigned})
	}
	for name, alive := range served { // add the queues that appear only in workers' registrations
		if alive {
			states = append(states, task.QueueState{Name: name})
		}
	}
	slices.SortFunc(states, func(p, q task.QueueState) int { return cmp.Compare(p.Name, q.Name) })
	return states
}
