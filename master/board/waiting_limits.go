package board

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
)

// waitingLimits paces the scans that measure the waiting tasks against their limits. A scan takes
// about 10 ms per million tasks. A cluster that is far from its limits is never scanned.
type waitingLimits struct {
	cluster limits.BacklogUsage // see Limits.MaxWaiting and Limits.MaxWaitingBytes

	nextScan time.Time
	scanned  usageSummary // the state at the last scan
	loaded   bool         // the tasks from before the term have been read

	settings    int64 // cached usageSummary.settings
	hasSettings bool  // no queue or owner has changed since the settings field was computed
}

// A usageSummary changes whenever the usage or the limits of a scope may have changed.
type usageSummary struct {
	count    [stateCount]int
	unread   int
	bytes    int64
	added    uint32
	reserved reservedUsage
	budget   int64
	settings int64 // the sum of the zxids of the queues and owners with limits
}

const (
	minScanInterval     = 100 * time.Millisecond
	scanIntervalPerTask = 500 * time.Nanosecond
)

func (q *queue) waitingLimit() limits.BacklogUsage {
	return limits.BacklogUsage{Tasks: q.MaxWaiting, Bytes: q.MaxWaitingBytes}
}

// isBacklog reports whether the task counts against the limits on waiting tasks.
func (r *record) isBacklog() bool { return r.isPending() || r.state == parked }

// DueBacklog returns the record that clients need to obey the limits on waiting tasks. ok is false if
// the record cannot have changed since the last call, or if it is too early for another scan.
func (b *Board) DueBacklog() (record limits.Backlog, ok bool) {
	w, t := &b.waiting, &b.units
	if !w.hasSettings {
		w.settings, w.hasSettings = b.owners.waitingLimitsVersion(), true
		for _, q := range b.queues.byName {
			if q.waitingLimit() != (limits.BacklogUsage{}) {
				w.settings += q.zxid
			}
		}
	}
	now := usageSummary{added: 1, settings: w.settings} // differs from the zero summary, so that each term reports a record
	upperBound := limits.BacklogEntry{Limit: w.cluster, Used: limits.BacklogUsage{Tasks: int64(t.n), Bytes: t.bytes}}
	needsScan := now.settings != 0 || upperBound.IsWithinReach() || b.memory.usage.IsWithinReach() || b.retention.reserved.isHigh(t.keys)
	if needsScan {
		now.reserved, now.budget = b.retention.reserved.used, b.memory.usage.Budget
		now.count, now.unread, now.bytes, now.added = t.count, b.classes.all[unread].pending, t.bytes, t.added
	}
	switch {
	case now == w.scanned:
		return record, false
	case needsScan && (!b.isLoaded() || b.clock.waitUntil(w.nextScan)):
		return record, false
	case needsScan:
		record = b.Backlog()
		record.Scopes = slices.DeleteFunc(record.Scopes, func(e limits.BacklogEntry) bool { return e.Kind == limits.KindCluster && !e.IsWithinReach() })
		w.nextScan = b.clock.now.Add(minScanInterval + time.Duration(t.n)*scanIntervalPerTask)
	}
	w.scanned = now
	return record, true
}

// isLoaded reports whether the tasks from before this term have been read. Until then, finished
// tasks appear to be waiting, and the previous master's record is more accurate than a scan.
func (b *Board) isLoaded() bool {
	if w := &b.waiting; !w.loaded && b.units.listing > 0 && len(b.reads.unchecked) == 0 {
		b.ready.sort()
		q := b.ready.unread()
		w.loaded = !b.ready.trim(q) || b.units.get(q.first()).isNew
	}
	return b.waiting.loaded
}

// Backlog returns the usage and the limits of the cluster and of each queue and owner that has a
// limit. It scans all tasks. A task whose spec has not been read counts only for the cluster.
func (b *Board) Backlog() limits.Backlog {
	var record limits.Backlog
	byClass, anyUnread := make([]limits.BacklogUsage, len(b.classes.all)), false
	futureKeys := make(map[limits.Scope]limits.BacklogUsage)
	for u, r := range b.units.all() {
		if !anyUnread && r.class == unread && r.state == waiting {
			record.Next, anyUnread = uint32(u.Task), true
		}
		if r.isBacklog() {
			byClass[r.class] = byClass[r.class].Plus(limits.BacklogUsage{Tasks: 1, Bytes: b.units.size(u).bytes()})
		}
		if b.units.keys != (reservedUsage{}) {
			b.addFutureKey(futureKeys, u, r)
		}
	}
	if !anyUnread && b.units.added > 0 {
		record.Next = uint32(b.units.newest + 1) // the newest tasks may have left /tasks already
	}
	used := make(map[limits.Scope]limits.BacklogUsage)
	for id, usage := range byClass {
		for _, scope := range limits.ScopesOf(limits.BacklogTask{Queue: b.classes.all[id].queueName, Owner: b.classes.all[id].ownerName}) {
			used[scope] = used[scope].Plus(usage)
		}
	}
	record.Scopes = []limits.BacklogEntry{{Scope: limits.Scope{Kind: limits.KindCluster}, Limit: b.waiting.cluster}}
	for name, q := range b.queues.byName {
		if limit := q.waitingLimit(); limit != (limits.BacklogUsage{}) {
			record.Scopes = append(record.Scopes, limits.BacklogEntry{Scope: limits.Scope{Kind: limits.KindQueue, Name: name}, Limit: limit})
		}
	}
	record.Scopes = append(record.Scopes, b.owners.waitingScopes(used)...)
	for i, e := range record.Scopes {
		record.Scopes[i].Used = used[e.Scope]
	}
	for _, e := range b.retention.reserved.scopes(futureKeys) {
		if e.Used.Tasks > 0 {
			record.Scopes = append(record.Scopes, e)
		}
	}
	slices.SortFunc(record.Scopes, func(x, y limits.BacklogEntry) int {
		return cmp.Or(cmp.Compare(x.Kind, y.Kind), cmp.Compare(x.Name, y.Name))
	})
	return record
}

// A taskSize holds the bytes that a task counts for, and the kind of its idempotency key.
type taskSize uint32

const (
	reservesKey taskSize = 1 << 31
	recordsKey  taskSize = 1 << 30
	maxTaskSize          = recordsKey - 1
)

func (s taskSize) bytes() int64 { return int64(s & maxTaskSize) }

// key returns what the task will use of a share for keys, once it has finished. The kind is "" if it needs no share.
func (s taskSize) key() (kind string, bytes int64) {
	switch {
	case s&reservesKey != 0:
		kind = limits.KindKeys
	case s&recordsKey != 0:
		kind = limits.KindKeyRecords
	default:
		return "", 0
	}
	return kind, limits.KeyMemory(kind, s.bytes())
}

// size returns a pointer to the task's size, which is 0 until its spec is read. The task must have a record.
func (rs *recordStore) size(u Unit) *taskSize {
	return &rs.pages[u.Task/pageSize].sizes[u.Task%pageSize]
}

// setSize records the size of a task that has been read.
func (rs *recordStore) setSize(u Unit, a *Answer) {
	blocks := 0
	if a.Spec.Array != nil {
		blocks = len(a.Spec.Array.Values)
	}
	size := taskSize(min(limits.BacklogSize(a.Bytes+a.JournalBytes, blocks), int64(maxTaskSize)))
	if a.Spec.KeyFor > 0 {
		size |= reservesKey
	} else if a.RecordsKey {
		size |= recordsKey
	}
	rs.countSize(*rs.size(u), -1)
	rs.countSize(size, 1)
	*rs.size(u) = size
}

func (rs *recordStore) countSize(size taskSize, sign int64) {
	rs.bytes += sign * size.bytes()
	if kind, bytes := size.key(); kind != "" {
		used := rs.keys.of(kind)
		*used = used.Plus(limits.BacklogUsage{Tasks: sign, Bytes: sign * bytes})
	}
}
