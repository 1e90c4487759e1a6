package board

import (
	"cmp"
	"iter"
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Unit is what the scheduler assigns to a worker: a task, or a range of an array's elements.
type Unit struct {
	Task task.Seq

	// From and To are the half-open range of element positions. If To is 0, the unit is the whole task.
	From, To uint32
}

// unitOf converts a range of elements to a Unit.
func unitOf(u array.Unit) Unit { return Unit{u.Task, uint32(u.First), uint32(u.Last + 1)} }

// ParseUnit parses the name of an assignment znode.
func ParseUnit(name string) (Unit, bool) {
	if s, ok := task.ParseSeq(name); ok {
		return Unit{Task: s}, true
	}
	u, cancelled, ok := array.ParseUnit(name)
	return unitOf(u), ok && !cancelled
}

// IsRange reports whether the unit is a range of elements.
func (u Unit) IsRange() bool { return u.To > 0 }

// Elements returns the unit's range of elements.
func (u Unit) Elements() array.Range { return array.Range{First: int(u.From), Last: int(u.To) - 1} }

// whole returns the unit for the whole task.
func (u Unit) whole() Unit { return Unit{Task: u.Task} }

// ID returns the ID of the unit's task.
func (u Unit) ID() task.ID { return u.Task.TaskID() }

// Name returns the name of the unit's assignment znode.
func (u Unit) Name() string {
	if u.IsRange() {
		return array.Unit{Task: u.Task, Range: u.Elements()}.Name()
	}
	return string(u.ID())
}

// compare orders units by age, oldest first.
func (u Unit) compare(v Unit) int {
	return cmp.Or(u.Task.Compare(v.Task), cmp.Compare(u.From, v.From), cmp.Compare(u.To, v.To))
}

// A record is the scheduler's state for one unit. There may be a million records, so a record takes
// 32 bytes, contains no pointers and does not include the spec.
type record struct {
	readAt   time.Duration // clock.elapsed at the last read in this term; 0 if there was none
	listing  uint32        // sequence number of the last listing of /tasks that contained the unit; 0 if none did
	question uint32        // ID of the read in flight; 0 if there is none
	attempts uint32        // number of attempts at the last read
	deaths   uint16        // number of attempts that ended in the worker's death
	holders  uint16        // number of workers that have an assignment for the unit
	class    classID       // the unit's class; it is the [unread] class until the spec has been read
	state    state
	status   status // the final status; valid only in the [ended] state
	failures uint8  // consecutive failed moves
	isNew    bool   // first listed in this term, so it has probably never run
	urgent   bool   // an urgent read is queued
	logged   bool   // a TaskParked event has been emitted
}

// isSuspect reports whether the unit must run in isolation.
func (r *record) isSuspect() bool { return placement.IsSuspect(int(r.deaths)) }

// isFinal reports whether the unit has finished or been deleted.
func (r *record) isFinal() bool { return r.state == ended || r.state == deleted }

// isPending reports whether the unit is known to be waiting for a worker, a time, a release or a
// dependency.
func (r *record) isPending() bool {
	return r.state == waiting || r.state == delayed || r.state == held || r.state == awaitingDeps
}

// countsAsWaiting reports whether the unit is included in its class's count of waiting units.
func (r *record) countsAsWaiting() bool {
	return r.state == waiting || r.state == unresolved || r.state == delayed || r.state == awaitingDeps
}

// hasUnknownUsage reports whether the unit occupies a worker although its spec has not been read.
func (r *record) hasUnknownUsage() bool {
	return r.class == unread && (r.state == assigned || r.state == moving)
}

// beingRead reports whether a read of the unit is in flight or queued as urgent.
func (r *record) beingRead() bool { return r.question != 0 || r.urgent }

// status encodes a task's final status in one byte. 0 stands for an unrecognized status.
type status uint8

var statuses = [...]task.Status{
	"", task.StatusDone, task.StatusFailed, task.StatusTimedOut, task.StatusCancelled, task.StatusDead,
	task.StatusLost, task.StatusExpired, task.StatusSkipped,
}

func statusOf(s task.Status) status { return status(max(0, slices.Index(statuses[:], s))) }

// String returns the name of the status, or "final" if it is unrecognized.
func (s status) String() string { return cmp.Or(string(statuses[s]), "final") }

// A unitTable holds the records of all units. It keeps the counts per state and per class in step
// with the records.
type unitTable struct {
	clock   *clock
	classes *classTable
	events  *eventLog

	recordStore
	count [stateCount]int

	listing uint32 // sequence number of the latest listing of /tasks
	zxid    int64  // zxid of that listing
	foreign int    // children of /tasks that are not task IDs

	newestListed task.Seq // the newest task that any listing has contained, if hasListed is set
	hasListed    bool
}

// markRead records that the unit has just been read, and moves it to the given class.
func (t *unitTable) markRead(r *record, id classID) {
	t.addToCounts(r, -1)
	now := t.clock.elapsed()
	t.classes.moveAssigned(r.class, id, int(r.holders), now)
	r.readAt, r.class = now, id
	t.addToCounts(r, 1)
}

// addToCounts adds a unit to the counts if n is 1, and removes it if n is -1.
func (t *unitTable) addToCounts(r *record, n int) {
	t.count[r.state] += n
	if r.countsAsWaiting() {
		t.classes.of(r).pending += n
	}
	if r.state == waiting {
		c := t.classes.of(r)
		c.waiting.isTrimmed, c.suspects.isTrimmed = false, false
		if c.ready += n; c.blocked {
			c.queue.blockedUnits += n
		}
	}
}

// classOf returns a unit's class, or the unread class if the unit has no record.
func (t *unitTable) classOf(u Unit) *class {
	if r := t.get(u); r != nil {
		return t.classes.of(r)
	}
	return t.classes.all[unread]
}

// isFinal reports whether the unit has finished, has been deleted or has no record.
func (t *unitTable) isFinal(u Unit) bool {
	r := t.get(u)
	return r == nil || r.isFinal()
}

// freshFor is how long a read of a waiting unit stays valid. After this time, the unit is read
// again before it is assigned. A waiting unit changes only if someone writes its status by hand,
// and such a write is detected if it happens at least this long before the assignment.
const freshFor = 10 * time.Second

// isFresh reports whether the unit was read recently enough to be assigned.
func (t *unitTable) isFresh(r *record) bool {
	return r.readAt != 0 && t.clock.elapsed()-r.readAt <= freshFor
}

// waited returns how long a task has been eligible to start, in whole seconds. It returns 0 if the
// spec has not been read.
func (t *unitTable) waited(u Unit) time.Duration {
	since := int64(*t.submitted(u))
	if since == 0 {
		return 0
	}
	return time.Duration(max(0, t.clock.serviceNow().Unix()-since)) * time.Second
}

// isStarving reports whether a task has waited long enough to get a reservation.
func (t *unitTable) isStarving(u Unit) bool {
	return t.clock.serviceNow().Sub(time.Unix(int64(*t.submitted(u)), 0)) >= reserveAfter
}

// A recordStore maps units to records. Live tasks have nearly consecutive numbers, so their records
// are stored in fixed-size pages that are indexed by task number. This speeds up processing a
// listing, which looks up every name, and leaves few pointers for the garbage collector to scan.
type recordStore struct {
	pages  map[task.Seq]*page
	n      int              // number of records in pages
	ranges map[Unit]*record // records of element ranges

	bytes int64 // sum of the sizes of all tasks

	keys   reservedUsage // what all tasks will use of the shares for keys
	added  uint32        // counts the tasks that were ever added
	newest task.Seq      // the most recently created task among them
}

const pageSize = task.HistoryBlock

type page struct {
	records   [pageSize]record
	submitted [pageSize]uint32       // see recordStore.submitted
	sizes     [pageSize]taskSize     // see recordStore.size
	keys      *[pageSize]*limitKey   // nil until a task in the page needs a key
	amounts   *[pageSize]unitAmounts // nil until a task in the page has amounts of its own
	has       [pageSize / 64]uint64  // bitmap of the records in use
	n         int
	index     pageIndex
}

// get returns the unit's record, or nil. The pointer is valid until the record is deleted.
func (rs *recordStore) get(u Unit) *record {
	if u.IsRange() {
		return rs.ranges[u]
	}
	p := rs.pages[u.Task/pageSize]
	if p == nil || p.has[u.Task%pageSize/64]&(1<<(u.Task%64)) == 0 {
		return nil
	}
	return &p.records[u.Task%pageSize]
}

// add creates a record. The unit must not have one yet.
func (rs *recordStore) add(u Unit) *record {
	if u.IsRange() {
		if rs.ranges == nil {
			rs.ranges = make(map[Unit]*record)
		}
		rs.ranges[u] = new(record)
		return rs.ranges[u]
	}
	p := rs.pages[u.Task/pageSize]
	if p == nil {
		if rs.pages == nil {
			rs.pages = make(map[task.Seq]*page)
		}
		p = new(page)
		rs.pages[u.Task/pageSize] = p
	}
	p.has[u.Task%pageSize/64] |= 1 << (u.Task % 64)
	p.records[u.Task%pageSize], p.submitted[u.Task%pageSize] = record{}, 0
	p.index.forget(u.Task)
	if rs.added++; rs.added == 1 || int32(u.Task-rs.newest) > 0 {
		rs.newest = u.Task
	}
	p.n++
	rs.n++
	return &p.records[u.Task%pageSize]
}

// submitted returns a pointer to the time at which the task became eligible to start: its submit
// time, or its start time if that is later. The time is in Unix seconds on ZooKeeper's clock, and
// is 0 until the spec is read. The task must have a record.
func (rs *recordStore) submitted(u Unit) *uint32 {
	return &rs.pages[u.Task/pageSize].submitted[u.Task%pageSize]
}

// delete removes the unit's record, which must exist.
func (rs *recordStore) delete(u Unit) {
	if u.IsRange() {
		delete(rs.ranges, u)
		return
	}
	p := rs.pages[u.Task/pageSize]
	p.has[u.Task%pageSize/64] &^= 1 << (u.Task % 64)
	rs.countSize(p.sizes[u.Task%pageSize], -1)
	p.sizes[u.Task%pageSize] = 0
	p.n--
	rs.n--
	if p.n == 0 {
		delete(rs.pages, u.Task/pageSize)
	}
}

// pagesByAge returns the page numbers, oldest first.
func (rs *recordStore) pagesByAge() []task.Seq {
	return slices.SortedFunc(maps.Keys(rs.pages), func(a, b task.Seq) int { return (a * pageSize).Compare(b * pageSize) })
}

// lastBelow returns the newest listed task that is older than the given number, so the board has seen all older tasks.
// A request, a dependency or an assignment can add a record ahead of the listing.
func (rs *recordStore) lastBelow(below task.Seq) (last task.Seq, ok bool) {
	for at, p := range rs.pages {
		if first := at * pageSize; first.Compare(below) >= 0 || ok && first.Compare(last) < 0 {
			continue
		}
		for n := range task.Seq(pageSize) {
			if seq := at*pageSize + n; seq.Compare(below) < 0 && p.has[n/64]&(1<<(n%64)) != 0 && p.records[n].listing != 0 {
				last, ok = seq, true
			}
		}
	}
	return last, ok
}

// since yields the tasks from the given number on, and their records, oldest first.
func (rs *recordStore) since(first task.Seq) iter.Seq2[Unit, *record] {
	return func(yield func(Unit, *record) bool) {
		for _, at := range rs.pagesByAge() {
			if (at*pageSize + pageSize - 1).Compare(first) < 0 {
				continue
			}
			for i := range task.Seq(pageSize) {
				u := Unit{Task: at*pageSize + i}
				if r := rs.get(u); r != nil && u.Task.Compare(first) >= 0 && !yield(u, r) {
					return
				}
			}
		}
	}
}

// all yields the tasks and their records, oldest first. The caller may delete the current record.
func (rs *recordStore) all() iter.Seq2[Unit, *record] {
	return func(yield func(Unit, *record) bool) {
		for _, at := range rs.pagesByAge() {
			p := rs.pages[at]
			for i, word := range p.has {
				for ; word != 0; word &= word - 1 {
					n := i*64 + bits.TrailingZeros64(word)
					if !yield(Unit{Task: at*pageSize + task.Seq(n)}, &p.records[n]) {
						return
					}
				}
			}
		}
	}
}
