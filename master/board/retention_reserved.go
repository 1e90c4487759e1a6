package board

import (
	"cmp"
	"slices"
	"time"
	"unique"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// reservedTasks tracks the finished tasks that exceed the retention limits, but keep their znodes because a
// guarantee depends on them. They are never evicted: at their share of the memory budget, clients refuse new keys.
//
// The history decides which tasks are reserved whenever it executes a Retire move. A task that is released too
// early, or that a new master has not seen, is therefore only reserved again.
type reservedTasks struct {
	memory  limits.MemoryUsage
	used    reservedUsage
	byOwner map[limits.Scope]limits.BacklogUsage
	tasks   map[Unit]reservedTask

	keyRecords limits.KeyRecordUsage // The history counts them, because their tasks have left /tasks.

	// The entries of these lists may be stale.
	byAncestor map[task.Seq][]Unit
	byExpiry   map[int64][]Unit // by Unix seconds on ZooKeeper's clock
	expiries   []int64          // the sorted keys of byExpiry
	released   []Unit

	nextRelease time.Time
}

type reservedUsage struct{ keys, keyRecords limits.BacklogUsage }

func (u *reservedUsage) of(kind string) *limits.BacklogUsage {
	if kind == limits.KindKeys {
		return &u.keys
	}
	return &u.keyRecords
}

type reservedTask struct {
	since   int64 // see endedUnit
	owner   unique.Handle[string]
	bytes   int32
	isChild bool
}

// releaseEvery paces the releases, because each release sorts the finished tasks.
const releaseEvery = time.Second

// reserve records the result of a Retire move whose task is reserved.
func (rt *retention) reserve(m Move) {
	s := &rt.reserved
	if s.tasks == nil {
		s.tasks, s.byAncestor, s.byExpiry = map[Unit]reservedTask{}, map[task.Seq][]Unit{}, map[int64][]Unit{}
		s.byOwner = map[limits.Scope]limits.BacklogUsage{}
	}
	s.forget(m.Unit)
	t := reservedTask{since: m.Ended.UnixMilli(), bytes: int32(min(m.KeptBytes, 1<<30)), isChild: m.ReservedUntil == 0}
	t.owner = unique.Make(m.ReservedFor)
	s.tasks[m.Unit] = t
	s.count(t, 1)
	switch ancestor := rt.units.get(m.Because); {
	case !t.isChild:
		if at, found := slices.BinarySearch(s.expiries, m.ReservedUntil); !found {
			s.expiries = slices.Insert(s.expiries, at, m.ReservedUntil)
		}
		s.byExpiry[m.ReservedUntil] = append(s.byExpiry[m.ReservedUntil], m.Unit)
	case ancestor == nil || ancestor.isFinal(): // it ended while the move was in flight
		s.released = append(s.released, m.Unit)
	default:
		s.byAncestor[m.Because.Task] = append(s.byAncestor[m.Because.Task], m.Unit)
	}
}

func (s *reservedTasks) count(t reservedTask, sign int64) {
	if t.isChild { // Children have no share of their own.
		return
	}
	used, share := &s.used.keys, limits.Scope{Kind: limits.KindKeys, Name: t.owner.Value()}
	change := limits.BacklogUsage{Tasks: sign, Bytes: sign * int64(t.bytes)}
	*used = used.Plus(change)
	if s.byOwner[share] = s.byOwner[share].Plus(change); s.byOwner[share].Tasks == 0 {
		delete(s.byOwner, share)
	}
}

func (s *reservedTasks) forget(u Unit) {
	if t, ok := s.tasks[u]; ok {
		s.count(t, -1)
		delete(s.tasks, u)
	}
}

// ancestorEnded releases the descendants of a task that has finished or was removed.
func (s *reservedTasks) ancestorEnded(u Unit) {
	s.released = append(s.released, s.byAncestor[u.Task]...)
	delete(s.byAncestor, u.Task)
}

// releaseReserved returns the tasks whose reservations have ended to ordinary retention.
func (rt *retention) releaseReserved() {
	c, s := rt.clock, &rt.reserved
	for len(s.expiries) > 0 {
		if rest := time.Unix(s.expiries[0], 0).Sub(c.serviceNow()); rest > 0 {
			c.wakeAt(c.now.Add(min(rest, trimEvery)))
			break
		}
		at := shift(&s.expiries)
		s.released = append(s.released, s.byExpiry[at]...)
		delete(s.byExpiry, at)
	}
	if len(s.released) == 0 || c.waitUntil(s.nextRelease) {
		return
	}
	for _, u := range s.released {
		if t, ok := s.tasks[u]; ok {
			rt.order = append(rt.order, endedUnit{t.since, u})
			s.forget(u)
		}
	}
	slices.SortStableFunc(rt.order, func(x, y endedUnit) int { return cmp.Compare(x.since, y.since) })
	s.released, s.nextRelease = nil, c.now.Add(releaseEvery)
	c.wakeAt(c.now) // the next round publishes the lower usage
}

// KeyRecordsCounted reports the usage of the key records. The board keeps the map.
func (b *Board) KeyRecordsCounted(usage limits.KeyRecordUsage) {
	s := &b.retention.reserved
	s.keyRecords, s.used.keyRecords = usage, usage[""]
}

// addFutureKey adds what a task will use of its owner's share for keys, unless it is reserved already. A key counts from
// its submit, because an accepted task cannot be refused when it finishes.
func (b *Board) addFutureKey(usage map[limits.Scope]limits.BacklogUsage, u Unit, r *record) {
	kind, bytes := b.units.size(u).key()
	if kind == "" {
		return
	}
	if t, isReserved := b.retention.reserved.tasks[u]; !isReserved || t.isChild || kind != limits.KindKeys {
		share := limits.Scope{Kind: kind, Name: b.classes.of(r).ownerName}
		usage[share] = usage[share].Plus(limits.BacklogUsage{Tasks: 1, Bytes: bytes})
	}
}

// ownerLimit returns the part of a share that one owner can use.
func (s *reservedTasks) ownerLimit(kind string) limits.BacklogUsage {
	share := s.memory.KeyLimit(kind)
	return limits.BacklogUsage{Bytes: share - share/4}
}

// scopes returns the usage and the limit of each share, and of the owners that are near their limit. It takes the usage
// from [Board.addFutureKey], and modifies that map.
func (s *reservedTasks) scopes(byOwner map[limits.Scope]limits.BacklogUsage) (all []limits.BacklogEntry) {
	total := s.used
	for share, used := range byOwner {
		*total.of(share.Kind) = total.of(share.Kind).Plus(used)
	}
	for _, kind := range keyKinds {
		limit := limits.BacklogUsage{Bytes: s.memory.KeyLimit(kind)}
		all = append(all, limits.BacklogEntry{Scope: limits.Scope{Kind: kind}, Limit: limit, Used: *total.of(kind)})
	}
	for share, used := range s.byOwner {
		byOwner[share] = byOwner[share].Plus(used)
	}
	for owner, used := range s.keyRecords {
		share := limits.Scope{Kind: limits.KindKeyRecords, Name: owner}
		byOwner[share] = byOwner[share].Plus(used)
	}
	for share, used := range byOwner {
		if e := (limits.BacklogEntry{Scope: share, Limit: s.ownerLimit(share.Kind), Used: used}); share.Name != "" && e.IsHigh() {
			all = append(all, e)
		}
	}
	return all
}

var keyKinds = []string{limits.KindKeys, limits.KindKeyRecords}

// isHigh reports whether clients may need the usage of any share, given an upper bound on the future keys.
func (s *reservedTasks) isHigh(future reservedUsage) bool {
	for _, kind := range keyKinds {
		if (limits.BacklogEntry{Limit: s.ownerLimit(kind), Used: s.used.of(kind).Plus(*future.of(kind))}).IsHigh() {
			return true
		}
	}
	return false
}
