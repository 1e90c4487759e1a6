package limits

import (
	"cmp"
	"slices"
	"sync"
)

// A Ledger decides whether a client may submit tasks. It holds the last [Backlog] that the client
// read, and the client's own submits that the record does not include yet. The zero Ledger admits
// everything. A Ledger is safe for concurrent use.
type Ledger struct {
	mu     sync.Mutex
	record Backlog
	own    map[Scope]*ownUsage
	stale  int // the number of consecutive records that Update has ignored
}

// maxStale is the number of older records after which the task counter has really gone back, as it
// does after a loss of data.
const maxStale = 16

type ownUsage struct {
	inFlight BacklogUsage
	created  BacklogUsage // an upper bound for the created tasks that the record does not include
	next     uint32       // one more than the number of the last created task
}

// Update replaces the record. It ignores an older record, which a concurrent read can deliver late:
// the client's own submits that only the newer record includes would be counted nowhere.
func (l *Ledger) Update(r Backlog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(r.Scopes) > 0 && len(l.record.Scopes) > 0 && int32(r.Next-l.record.Next) < 0 && l.stale < maxStale {
		l.stale++
		return
	}
	l.record, l.stale = r, 0
	for scope, o := range l.own {
		if unseen := int64(int32(o.next - r.Next)); unseen <= 0 {
			o.created = BacklogUsage{}
		} else if unseen < o.created.Tasks {
			o.created = BacklogUsage{unseen, o.created.Bytes / o.created.Tasks * unseen}
		}
		if _, limited := r.Find(scope); o.inFlight == (BacklogUsage{}) && (!limited || o.created == BacklogUsage{}) {
			delete(l.own, scope)
		}
	}
}

// IsEmpty reports whether no limit is in effect.
func (l *Ledger) IsEmpty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.record.Scopes) == 0
}

// A Refusal explains why tasks were not admitted.
type Refusal struct {
	BacklogEntry              // Used includes the client's own recent submits
	Wanted       BacklogUsage // the rejected tasks in that scope

	// Tentative is true if the tasks would fit without the client's own recent submits. Those tasks
	// may have started already, which a later record will show.
	Tentative bool
}

// A Reservation holds the room for tasks whose submit is in flight.
type Reservation struct {
	Tasks  int // the number of admitted tasks, counted from the start of the list
	ledger *Ledger
	scopes map[Scope]BacklogUsage
}

// Reserve admits all tasks or none. If partial is true, it instead admits as many tasks from the
// start of the list as fit. The caller must close a reservation that admits any task.
func (l *Ledger) Reserve(tasks []BacklogTask, partial bool) (Reservation, *Refusal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.record.Turns) > 0 {
		tasks = slices.Clone(tasks)
		for i := range tasks {
			tasks[i].hasTurn = l.record.HasTurn(tasks[i].Parent)
		}
	}
	if !partial {
		if refusal := l.checkLocked(usageByScope(tasks)); refusal != nil {
			return Reservation{}, refusal
		}
		return l.reserveLocked(tasks), nil
	}
	wanted := make(map[Scope]BacklogUsage)
	for i, t := range tasks {
		addUsage(wanted, t)
		if refusal := l.checkLocked(wanted); refusal != nil && i == 0 {
			return Reservation{}, refusal
		} else if refusal != nil {
			return l.reserveLocked(tasks[:i]), nil
		}
	}
	return l.reserveLocked(tasks), nil
}

func usageByScope(tasks []BacklogTask) map[Scope]BacklogUsage {
	usage := make(map[Scope]BacklogUsage)
	for _, t := range tasks {
		addUsage(usage, t)
	}
	return usage
}

func addUsage(usage map[Scope]BacklogUsage, t BacklogTask) {
	add := func(scope Scope, bytes int64) { usage[scope] = usage[scope].Plus(BacklogUsage{1, bytes}) }
	for _, scope := range ScopesOf(t) {
		add(scope, t.Bytes)
	}
	memory := Scope{Kind: KindMemory}
	if t.hasTurn {
		memory.Kind = KindTurns
	} else if t.IsChild {
		memory.Kind = KindChildren
	}
	add(memory, TaskMemory(BacklogUsage{1, t.Bytes}))
	reserve := func(kind string) {
		add(Scope{Kind: kind}, KeyMemory(kind, t.Bytes))
		if t.Owner != "" {
			add(Scope{kind, t.Owner}, KeyMemory(kind, t.Bytes))
		}
	}
	if t.ReservesKey {
		reserve(KindKeys)
	}
	if t.RecordsKey {
		reserve(KindKeyRecords)
	}
}

// checkLocked returns nil if the wanted amounts fit. It prefers a refusal that is not tentative.
func (l *Ledger) checkLocked(wanted map[Scope]BacklogUsage) (refusal *Refusal) {
	for scope, want := range wanted {
		e, ok := l.record.Find(scope)
		if !ok {
			continue
		}
		tentative := !e.Used.Plus(want).Exceeds(e.Limit)
		if o := l.own[e.Scope]; o != nil {
			e.Used = e.Used.Plus(o.created).Plus(o.inFlight)
		}
		if !e.Used.Plus(want).Exceeds(e.Limit) {
			continue
		}
		if r := (&Refusal{e, want, tentative}); refusal == nil || r.precedes(refusal) {
			refusal = r
		}
	}
	return refusal
}

// precedes orders refusals: certain before tentative, and then by scope.
func (r *Refusal) precedes(other *Refusal) bool {
	if r.Tentative != other.Tentative {
		return other.Tentative
	}
	return cmp.Or(cmp.Compare(r.Kind, other.Kind), cmp.Compare(r.Name, other.Name)) < 0
}

func (l *Ledger) reserveLocked(tasks []BacklogTask) Reservation {
	r := Reservation{Tasks: len(tasks), ledger: l, scopes: usageByScope(tasks)}
	if l.own == nil {
		l.own = make(map[Scope]*ownUsage)
	}
	for scope, want := range r.scopes {
		if _, limited := l.record.Find(scope); !limited {
			delete(r.scopes, scope)
			continue
		}
		if l.own[scope] == nil {
			l.own[scope] = &ownUsage{next: l.record.Next}
		}
		l.own[scope].inFlight = l.own[scope].inFlight.Plus(want)
	}
	return r
}

// Close ends the reservation. If the tasks were created, last is the number of the last task.
func (r Reservation) Close(created bool, last uint32) {
	if len(r.scopes) == 0 {
		return
	}
	r.ledger.mu.Lock()
	defer r.ledger.mu.Unlock()
	for scope, had := range r.scopes {
		o := r.ledger.own[scope]
		o.inFlight = o.inFlight.Plus(BacklogUsage{-had.Tasks, -had.Bytes})
		if !created {
			continue
		}
		if o.created.Tasks == 0 || int32(last+1-o.next) > 0 {
			o.next = last + 1
		}
		o.created = o.created.Plus(had)
	}
}
