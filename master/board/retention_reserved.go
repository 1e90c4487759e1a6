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
// guarantee depends on them. They are never evicted: at the byte budget, clients refuse to submit more of them.
//
// The history decides which tasks are reserved whenever it executes a Retire move. A task that is released too
// early, or that a new master has not seen, is therefore only reserved again.
type reservedTasks struct {
	maxBytes int64 // per scope; see Limits.ReserveBytes
	used     reservedUsage
	byOwner  map[limits.Scope]limits.BacklogUsage
	tasks    map[Unit]reservedTask

	keyRecords limits.KeyRecordUsage // The history counts them, because their tasks have left /tasks.

	// The entries of these lists may be stale.
	byAncestor map[task.Seq][]Unit
	byExpiry   map[int64][]Unit // by Unix seconds on ZooKeeper's clock
	expiries   []int64          // the sorted keys of byExpiry
	released   []Unit

	nextRelease time.Time
}

type reservedUsage struct{ children, keys, keyRecords limits.BacklogUsage }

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
	used, share := &s.used.keys, limits.Scope{Kind: limits.KindKeys, Name: t.owner.Value()}
	if t.isChild {
		used, share.Kind = &s.used.children, limits.KindChildren
	}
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

// ownerLimit returns the part of each budget that one owner can use.
func (s *reservedTasks) ownerLimit() limits.BacklogUsage {
	return limits.BacklogUsage{Bytes: s.maxBytes - s.maxBytes/4}
}

// scopes returns the usage and the limit of each kind of reservation, and of the owners that are near their limit.
func (s *reservedTasks) scopes() []limits.BacklogEntry {
	limit := limits.BacklogUsage{Bytes: s.maxBytes}
	all := []limits.BacklogEntry{
		{Scope: limits.Scope{Kind: limits.KindChildren}, Limit: limit, Used: s.used.children},
		{Scope: limits.Scope{Kind: limits.KindKeys}, Limit: limit, Used: s.used.keys},
		{Scope: limits.Scope{Kind: limits.KindKeyRecords}, Limit: limit, Used: s.used.keyRecords},
	}
	addShare := func(share limits.Scope, used limits.BacklogUsage) {
		if e := (limits.BacklogEntry{Scope: share, Limit: s.ownerLimit(), Used: used}); share.Name != "" && e.IsHigh() {
			all = append(all, e)
		}
	}
	for share, used := range s.byOwner {
		addShare(share, used)
	}
	for owner, used := range s.keyRecords {
		addShare(limits.Scope{Kind: limits.KindKeyRecords, Name: owner}, used)
	}
	return all
}

// isHigh reports whether clients may need the usage of any scope.
func (s *reservedTasks) isHigh() bool {
	most := max(s.used.children.Bytes, s.used.keys.Bytes, s.used.keyRecords.Bytes)
	return limits.BacklogEntry{Limit: s.ownerLimit(), Used: limits.BacklogUsage{Bytes: most}}.IsHigh()
}
