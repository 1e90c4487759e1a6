package board

import (
	"cmp"
	"iter"
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/placement"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Unit is what is assigned, run, reported and lost: a task, or a range of an array's elements.
type Unit struct {
	Task task.Seq

	// From and To are the positions of a range's elements, To that after the last one. A unit with
	// a To of 0 is the task as a whole.
	From, To uint32
}

// unitOf returns the unit of a range of elements.
func unitOf(u array.Unit) Unit { return Unit{u.Task, uint32(u.First), uint32(u.Last + 1)} }

// ParseUnit reads a unit from the name of its assignment.
func ParseUnit(name string) (Unit, bool) {
	if s, ok := task.ParseSeq(name); ok {
		return Unit{Task: s}, true
	}
	u, cancelled, ok := array.ParseUnit(name)
	return unitOf(u), ok && !cancelled
}

// IsRange reports whether the unit is a range of elements.
func (u Unit) IsRange() bool { return u.To > 0 }

// Elements returns the range of elements that the unit is.
func (u Unit) Elements() array.Range { return array.Range{First: int(u.From), Last: int(u.To) - 1} }

// whole returns the unit's task.
func (u Unit) whole() Unit { return Unit{Task: u.Task} }

// ID returns the ID of the unit's task.
func (u Unit) ID() task.ID { return u.Task.TaskID() }

// Name returns the name of the unit's assignment.
func (u Unit) Name() string {
	if u.IsRange() {
		return array.Unit{Task: u.Task, Range: u.Elements()}.Name()
	}
	return string(u.ID())
}

// compare orders units by age, the oldest first.
func (u Unit) compare(v Unit) int {
	return cmp.Or(cmp.Compare(u.Task, v.Task), cmp.Compare(u.From, v.From), cmp.Compare(u.To, v.To))
}

// state says where a unit is. The picture is in the package's doc.
type state uint8

const (
	waiting   state = iota // for a worker, in the line of its class
	moving                 // a move about it is being carried out
	assigned               // in the list of a worker
	unclear                // no longer in that list: ended, or handed back?
	directive              // for the master itself to carry out
	delayed                // it may not run yet; see later
	held                   // until somebody releases it; see hold.go
	behind                 // others have to end before; see after.go
	spread                 // an array of which workers have all elements that can run now; see arrays.go
	parked                 // its reads or moves are refused; tried again later
	ended                  // has a status; stays until it goes into the history
	deleted                // its znode is gone; stays until /tasks is listed without it
	stateCount
)

// record is what the board remembers of one unit. It takes 32 bytes and has no
// pointer, for there may be a million. The spec is not kept.
type record struct {
	read     time.Duration // when the tree was last read about it in this term, as Board.clock; 0: not yet
	listing  uint32        // the last listing of /tasks that had it; 0: none
	question uint32        // the open question about it; 0: none
	attempts uint32        // how many there were when it was last read
	lost     uint16        // of these, ended by the death of a worker
	lists    uint16        // how many workers have it in their lists
	class    classID       // unread until its spec has been read
	state    state
	status   status // ended: how
	refusals uint8  // of its moves, since one was carried out
	isNew    bool   // listed since the term began, so most likely nobody has touched it
	urgent   bool   // a question about it is among the urgent ones
	logged   bool   // the log says that it was parked
}

// isSuspect reports whether the unit has to run alone.
func (r *record) isSuspect() bool { return placement.IsSuspect(int(r.lost)) }

// waits reports whether the unit waits, or may wait, for a worker or its time.
func (r *record) waits() bool {
	return r.state == waiting || r.state == unclear || r.state == delayed || r.state == behind
}

// beingRead reports whether a question about the unit is open, or next to be asked.
func (r *record) beingRead() bool { return r.question != 0 || r.urgent }

// status is the final state of a task in one byte; 0 is one that somebody made up.
type status uint8

var statuses = [...]task.Status{
	"", task.StatusDone, task.StatusFailed, task.StatusTimedOut, task.StatusCancelled, task.StatusDead,
	task.StatusLost, task.StatusExpired, task.StatusSkipped,
}

func statusOf(s task.Status) status { return status(max(0, slices.Index(statuses[:], s))) }

// String says what the task is, for people.
func (s status) String() string { return cmp.Or(string(statuses[s]), "final") }

// Counts says how many tasks are in which state.
type Counts struct {
	Waiting    int `json:"waiting"`    // for a worker
	Unexamined int `json:"unexamined"` // of these: not yet read
	Assigned   int `json:"assigned"`   // to workers; of arrays, ranges of their elements
	Cancelling int `json:"cancelling"` // of these: their workers are ending them
	Moving     int `json:"moving"`     // a write about them is under way
	Delayed    int `json:"delayed"`    // they are to start, or to be tried again, at a later time
	Held       int `json:"held"`       // until somebody releases them
	Behind     int `json:"behind"`     // others have to end before them
	Directives int `json:"directives"` // for the master to carry out
	Parked     int `json:"parked"`     // the service refuses what is to be done about them
	Spread     int `json:"spread"`     // arrays of which workers have all elements that can run now
	Final      int `json:"final"`
	Foreign    int `json:"foreign"` // znodes under /tasks whose names are no task IDs
}

// Counts returns how many tasks are in which state.
func (b *Board) Counts() Counts {
	cancelling := 0
	for _, w := range b.workers.byName {
		for _, a := range w.assigned {
			if a.cancelled {
				cancelling++
			}
		}
	}
	return Counts{
		Cancelling: cancelling,
		Waiting:    b.count[waiting] + b.count[unclear],
		Unexamined: b.classes.all[unread].waits,
		Assigned:   b.count[assigned],
		Moving:     b.count[moving],
		Delayed:    b.count[delayed],
		Held:       b.count[held],
		Behind:     b.count[behind],
		Directives: b.count[directive],
		Parked:     b.count[parked],
		Spread:     b.count[spread],
		Final:      b.count[ended],
		Foreign:    b.foreign,
	}
}

// records holds the records by unit. The numbers of the tasks that are in the tree
// at a time lie close together, so they are kept in pages: fast to look up, which is
// done for every name of every listing, and without pointers for the garbage
// collector to follow.
type records struct {
	pages  map[task.Seq]*page
	n      int              // in pages
	ranges map[Unit]*record // of arrays' elements
}

const pageSize = 256

type page struct {
	records   [pageSize]record
	names     [pageSize]uint32      // see nameHash
	submitted [pageSize]uint32      // when, or when it may start, in seconds by the service's clock; 0: not read yet
	has       [pageSize / 64]uint64 // a bit for each
	n         int
}

// get returns the unit's record, nil if there is none. The pointer is good until the
// record is deleted.
func (rs *records) get(u Unit) *record {
	if u.IsRange() {
		return rs.ranges[u]
	}
	p := rs.pages[u.Task/pageSize]
	if p == nil || p.has[u.Task%pageSize/64]&(1<<(u.Task%64)) == 0 {
		return nil
	}
	return &p.records[u.Task%pageSize]
}

// add makes the record of a unit that has none.
func (rs *records) add(u Unit) *record {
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
	p.records[u.Task%pageSize], p.names[u.Task%pageSize], p.submitted[u.Task%pageSize] = record{}, 0, 0
	p.n++
	rs.n++
	return &p.records[u.Task%pageSize]
}

// name returns the hash of the name of a unit that has a record.
func (rs *records) name(u Unit) *uint32 { return &rs.pages[u.Task/pageSize].names[u.Task%pageSize] }

// submitted returns when a unit that has a record was submitted, or may start if that is later.
func (rs *records) submitted(u Unit) *uint32 {
	return &rs.pages[u.Task/pageSize].submitted[u.Task%pageSize]
}

// delete removes the record of a unit that has one.
func (rs *records) delete(u Unit) {
	if u.IsRange() {
		delete(rs.ranges, u)
		return
	}
	p := rs.pages[u.Task/pageSize]
	p.has[u.Task%pageSize/64] &^= 1 << (u.Task % 64)
	p.n--
	rs.n--
	if p.n == 0 {
		delete(rs.pages, u.Task/pageSize)
	}
}

// named yields the units that may have a name with that hash, the oldest first: it was not read
// of some. It looks at all names, which takes 5 ms for a million.
func (rs *records) named(hash uint32) iter.Seq2[Unit, *record] {
	return func(yield func(Unit, *record) bool) {
		for _, at := range slices.Sorted(maps.Keys(rs.pages)) {
			p := rs.pages[at]
			for n, known := range p.names {
				if known != hash && known != 0 || p.has[n/64]&(1<<(n%64)) == 0 {
					continue
				}
				if !yield(Unit{Task: at*pageSize + task.Seq(n)}, &p.records[n]) {
					return
				}
			}
		}
	}
}

// lastBelow returns the highest number below that one that a task has.
func (rs *records) lastBelow(below task.Seq) (last task.Seq, ok bool) {
	for at, p := range rs.pages {
		if first := at * pageSize; first >= below || ok && first < last/pageSize*pageSize {
			continue
		}
		for n := range task.Seq(pageSize) {
			if seq := at*pageSize + n; seq < below && p.has[n/64]&(1<<(n%64)) != 0 {
				last, ok = max(last, seq), true
			}
		}
	}
	return last, ok
}

// all yields the tasks with their records, the oldest first. The one it has just
// yielded may be deleted.
func (rs *records) all() iter.Seq2[Unit, *record] {
	return func(yield func(Unit, *record) bool) {
		for _, at := range slices.Sorted(maps.Keys(rs.pages)) {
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
