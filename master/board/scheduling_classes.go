package board

import (
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// A classKey holds the properties that all units of a class share.
type classKey struct {
	requires   string // capabilities: sorted, deduplicated and NUL-separated
	priority   int8
	depth      int8 // see slot_lending.go
	isArray    bool
	variant    uint8 // see [classTable.intern]
	isManaged  bool  // see managedTable
	isWorkflow bool
	undecided  bool // the condition has not been evaluated, or the delay has not started
	isHook     bool // see [Board.Hooks]
	isOrdered  bool // the units have order keys
	isSealed   bool // the units have a verified owner
	overtakes  bool // see [Board.overtakes]
	queueName  string
	ownerName  string
	needs      string // see [task.Demand.Key]
	excluded   string // the workers that have declined the units; see exclusionKey

	nodes   int           // the number of workers; 0 for one
	timeout time.Duration // see [placement.RoundTimeout]

	tolerance placement.Tolerance
}

func classKeyOf(s task.Spec) classKey {
	k := classKey{priority: int8(s.Urgency()), isArray: s.Array != nil, isHook: s.HookOf != "", queueName: s.QueueName(), ownerName: ownerOf(&s), needs: s.Demand().Key()}
	k.isOrdered, k.isSealed = s.OrderKey != "", s.Seal != ""
	k.undecided = s.AwaitsCondition() || s.AwaitsDelay()
	k.isWorkflow, k.isManaged = s.Workflow != nil, s.Workflow != nil || s.AwaitsItems() || k.undecided
	k.depth = int8(min(max(0, s.Depth), task.MaxDepth))
	if s.Nodes > 1 && s.Array == nil {
		k.nodes = s.Nodes
	}
	k.timeout = placement.RoundTimeout(s.Timeout)
	k.tolerance = placement.ToleranceOf(&s)
	switch len(s.Requires) {
	case 0:
	case 1:
		k.requires = s.Requires[0]
	default:
		k.requires = strings.Join(slices.Compact(slices.Sorted(slices.Values(s.Requires))), "\x00")
	}
	return k
}

// A class groups the units that are interchangeable for scheduling: they have the same queue,
// owner, priority and requirements.
type class struct {
	classKey
	clock       *clock
	queue       *queue      // nil if the class's ID is free
	usage       *ownerUsage // the owner's usage of the queue
	waiting     readyQueue  // waiting units, except suspects
	suspects    readyQueue  // waiting units that must run in isolation
	fullDemand  task.Demand // the demand in the spec
	demand      task.Demand // the part of fullDemand that the worker must meet
	claims      []claim     // the part of fullDemand that comes from cluster-wide limits
	keyed       keyClaim    // the part of fullDemand that has a limit per key
	lanes       classLanes  // the waiting units, if the class is keyed
	varying     []string    // the resources of which some unit needs more than fullDemand; see key_amounts.go
	requires    []string    // capabilities that a worker needs
	unsupported []string    // required capabilities that this master lacks; if there are any, the class's units are not assigned
	pending     int         // units for which record.countsAsWaiting is true
	ready       int         // units in the ready queues
	assigned    int         // assignments, including those being created
	blocked     bool        // no worker has capacity for the class; see readySet.block
	infeasible  bool        // the class is blocked, and no current worker is even eligible for it
	rejection   rejection
	census      census
	pools       classPools
	durations   durationSample
	isActive    bool // the class is in readySet.active

	awaitsMemory bool // the first waiting unit must not start; see memoryBudget

	footprint   footprint     // the resources of one unit
	reservation *reservation  // for the first waiting unit; may be nil
	lastActive  time.Duration // clock.elapsed when a unit last started or ended
}

// MayRequire reports whether a task requires a capability, or has a spec that has not been read.
func (b *Board) MayRequire(u Unit, capability string) bool {
	c := b.units.classOf(u)
	return c == b.classes.all[unread] || slices.Contains(c.requires, capability)
}

// A classID is an index into classTable.all.
type classID uint16

const (
	unread classID = iota // units whose spec has not been read
	plain                 // tasks with the default queue and priority, and neither an owner nor requirements
)

// A classTable allocates classes and frees those that are unused.
type classTable struct {
	queues    *queueTable
	owners    *ownerTable
	limits    *limitTable
	supported []string // this master's capabilities

	all  []*class
	ids  map[classKey]classID
	free []classID // IDs of the unused entries in the all slice

	spareNeeds task.Amounts // see classNeeds

	selecting    []*class // new classes that select workers by labels; see workerTable.updatePools
	wasCompacted bool     // classes have been freed since the last call of workerTable.updatePools

	hasNeeds      bool          // some class has, or once had, resource requirements
	hasOrdered    bool          // some class has, or once had, order keys
	hasExclusions bool          // some class excludes, or once excluded, a worker
	compactedAt   time.Duration // clock.elapsed at the last compaction
}

// newClassTable returns a table that contains the two built-in classes, [unread] and [plain]. They
// are never freed.
func newClassTable(queues *queueTable, owners *ownerTable, limits *limitTable, supported []string) classTable {
	k := classKeyOf(task.Spec{})
	q := queues.get(k.queueName)
	return classTable{
		queues: queues, owners: owners, limits: limits, supported: supported,
		all: []*class{
			{clock: queues.clock, queue: queues.unknown, usage: owners.usageOf(queues.unknown, ""), footprint: footprint{slots: 1}},
			{classKey: k, clock: queues.clock, queue: q, usage: owners.usageOf(q, ""), footprint: footprint{slots: 1}},
		},
		ids: map[classKey]classID{k: plain},
	}
}

func (t *classTable) of(r *record) *class { return t.all[r.class] }

// intern returns the class for a spec and the workers that have declined it, creating the class if
// necessary. It fails if all IDs are in use.
//
// An array at its limit per worker blocks the later arrays of its class. Such arrays are therefore spread
// over 255 variants of the class, by the task's number.
func (t *classTable) intern(of task.Seq, s task.Spec, overtakes bool, declinedBy ...string) (id classID, ok bool) {
	keyed := limits.FindPattern(s.Needs)
	if keyed != "" {
		s.Needs = t.classNeeds(&s, keyed)
	}
	k := classKeyOf(s)
	k.excluded, k.overtakes = exclusionKey(declinedBy), overtakes
	if s.Array != nil && s.Array.PerWorker > 0 {
		k.variant = 1 + uint8(of%math.MaxUint8)
	}
	if id, ok = t.ids[k]; ok {
		return id, true
	}
	if keyed != "" {
		s.Needs = maps.Clone(s.Needs)
	}
	return t.create(k, s.Demand(), s.Requires, s.Unknown(t.supported))
}

// tooManyClasses is the reason for parking a unit whose class cannot be created.
const tooManyClasses = "too many distinct combinations of queue, priority and requirements"

// create adds a class. It fails if all IDs are in use.
func (t *classTable) create(k classKey, d task.Demand, requires, unsupported []string) (id classID, ok bool) {
	switch n := len(t.free); {
	case n > 0:
		id, t.free = t.free[n-1], t.free[:n-1]
	case len(t.all) <= math.MaxUint16:
		id, t.all = classID(len(t.all)), append(t.all, new(class))
	default:
		return unread, false
	}
	t.hasNeeds = t.hasNeeds || len(d.Needs) > 0 || d.Exclusive || k.nodes > 1
	t.hasExclusions = t.hasExclusions || k.excluded != ""
	t.hasOrdered = t.hasOrdered || k.isOrdered
	t.ids[k] = id
	*t.all[id] = class{classKey: k, clock: t.queues.clock, queue: t.queues.get(k.queueName), fullDemand: d, requires: requires, unsupported: unsupported}
	t.all[id].usage = t.owners.usageOf(t.all[id].queue, k.ownerName)
	t.all[id].footprint = footprintOf(t.all[id].fullDemand, k.nodes)
	t.limits.splitDemand(t.all[id])
	if len(d.On) > 0 || d.Constraint != "" {
		t.selecting = append(t.selecting, t.all[id])
	}
	return id, true
}

// moveAssigned transfers n assignments between classes, and between their queues and owners.
func (t *classTable) moveAssigned(fromID, toID classID, n int, now time.Duration) {
	from, to := t.all[fromID], t.all[toID]
	from.assigned -= n
	to.assigned += n
	if n > 0 && from != to {
		from.usage.addExisting(-n, from.footprint)
		to.usage.addExisting(n, to.footprint)
	}
	if from.queue != to.queue {
		from.queue.addExisting(-n, now)
		to.queue.addExisting(n, now)
	}
}

// hasUnreadAssigned reports whether any assigned unit has an unread spec.
func (t *classTable) hasUnreadAssigned() bool { return t.queues.unknown.assigned != 0 }

// Compaction scans all records, so it runs only if there are many classes, and at most once per interval.
const (
	compactThreshold = 1000
	compactInterval  = 15 * time.Second
)

// compact frees the classes and queues that no unit uses, if a compaction is due. It reports
// whether one was due.
func (t *classTable) compact(records *recordStore, now time.Duration) bool {
	if len(t.all)-len(t.free) < compactThreshold || now-t.compactedAt < compactInterval {
		return false
	}
	t.compactedAt, t.wasCompacted = now, true
	used := make([]bool, len(t.all))
	used[plain] = true
	for _, r := range records.all() {
		if r.isFinal() && r.holders == 0 {
			r.class = unread
		}
		used[r.class] = true
	}
	for _, r := range records.ranges {
		used[r.class] = true
	}
	maps.DeleteFunc(t.ids, func(_ classKey, id classID) bool { return !used[id] })
	last := len(used) - 1
	for !used[last] {
		last--
	}
	for _, c := range t.all[last+1:] {
		t.limits.dropClaims(c)
		*c = class{}
	}
	clear(t.all[last+1:])
	t.all, t.free = t.all[:last+1], nil
	usedQueues := make(map[*queue]bool)
	for id := last; id >= int(plain); id-- { // descending, so that the lowest IDs are reused first
		if used[id] {
			usedQueues[t.all[id].queue] = true
			continue
		}
		t.limits.dropClaims(t.all[id])
		*t.all[id] = class{}
		t.free = append(t.free, classID(id))
	}
	t.owners.removeUnused(t.all)
	for k := range t.owners.usages {
		usedQueues[k.queue] = true
	}
	t.queues.removeUnused(usedQueues)
	return true
}
