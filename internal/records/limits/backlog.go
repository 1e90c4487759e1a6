package limits

import (
	"encoding/json"
	"slices"
)

// This file implements backpressure: limits on the number and size of waiting tasks.
//
// Clients create tasks directly in ZooKeeper, so the master cannot reject a submit. Instead, the
// master publishes a [Backlog] with the usage of each limited [Scope]. Each client adds its own recent
// submits to that usage in a [Ledger], and rejects the tasks that do not fit.
//
// A new kind of scope needs a case in [ScopesOf], and usage and limits from the scheduler.

const (
	// BacklogPath is the znode that holds the [Backlog]. It does not exist until a limit is in effect.
	BacklogPath = "/backlog"

	// BacklogCapability is the capability of masters to maintain the [Backlog]. No task requires it.
	BacklogCapability = "backlog"

	// DefaultBacklogTasks is the default limit of a cluster.
	DefaultBacklogTasks = 2_000_000
)

// A Scope is a set of tasks that share a limit.
type Scope struct {
	// Kind is "cluster", or else "queue" or "owner" with a Name. The kind "memory" is the servers' memory budget, and
	// "children" replaces it for specs with "parent". The kind "turns" replaces it if that parent has a turn. The kind "keys" applies to specs with "key_for", and "key_records"
	// to specs with another key that a user has chosen, unless it is unique. With a Name, these two apply to that
	// owner. Clients ignore other kinds.
	Kind string `json:"scope"`

	// Name is the queue or the owner. The limit of the owner "*" applies to each owner without an entry.
	Name string `json:"name,omitempty"`
}

// The kinds of scopes.
const (
	KindCluster = "cluster"
	KindQueue   = "queue"
	KindOwner   = "owner"

	// These scopes count everything that the servers hold; see [MemoryUsage].
	KindMemory   = "memory"
	KindChildren = "children" // has a higher limit, for the tasks that running tasks submit
	KindTurns    = "turns"    // has the highest limit, for the children of [Backlog].Turns; exists only while functions take turns

	// These scopes are the shares of that budget that the master must not evict. With a name, they are one owner's part.
	KindKeys       = "keys"        // tasks whose idempotency keys have a requested lifetime
	KindKeyRecords = "key_records" // tasks that leave the history before their idempotency keys expire
)

// IsMemory reports whether the scope counts everything that the servers hold.
func (s Scope) IsMemory() bool {
	return s.Kind == KindMemory || s.Kind == KindChildren || s.Kind == KindTurns
}

// IsReservation reports whether the scope counts idempotency keys instead of waiting tasks.
func (s Scope) IsReservation() bool { return s.Kind == KindKeys || s.Kind == KindKeyRecords }

// Remedy returns advice for a full memory budget, or for a full share of it. It returns "" for other scopes.
func (s Scope) Remedy() string {
	const raise = ", wait until keys expire, or give the servers more memory"
	switch s.Kind {
	case KindMemory, KindChildren, KindTurns:
		return MemoryRemedy
	case KindKeys:
		return "use a shorter --key-for" + raise
	case KindKeyRecords:
		return "keep keys for less than 24 hours with --key-for" + raise
	}
	return ""
}

// String returns the scope as a noun phrase, such as "queue nightly".
func (s Scope) String() string {
	if s.IsReservation() && s.Name != "" {
		return s.Name + "'s share of " + Scope{Kind: s.Kind}.String()
	}
	switch s.Kind {
	case KindCluster:
		return "the cluster"
	case KindMemory:
		return "the servers' memory budget"
	case KindChildren, KindTurns:
		return "the servers' memory for running work"
	case KindKeys:
		return "the budget for reserved idempotency keys"
	case KindKeyRecords:
		return "the budget for records of idempotency keys"
	}
	return s.Kind + " " + s.Name
}

// A BacklogTask holds the properties that determine a task's scopes and its usage.
type BacklogTask struct {
	Queue string
	Owner string
	Bytes int64 // see [BacklogSize]

	IsChild, ReservesKey bool // the task needs room in [KindChildren] instead of [KindMemory], or in [KindKeys]
	RecordsKey           bool // the task needs room in [KindKeyRecords]

	Parent  string
	hasTurn bool // the parent has a turn, so the task needs room in [KindTurns] instead of [KindChildren]
}

// KeyRecordUsage is the usage of [KindKeyRecords] by owner. The entry "" is the total.
type KeyRecordUsage map[string]BacklogUsage

// Add changes the total and an owner's share. The owner can be empty.
func (u KeyRecordUsage) Add(owner string, change BacklogUsage) {
	for _, name := range slices.Compact([]string{"", owner}) {
		u[name] = u[name].Plus(change)
		if u[name].Tasks == 0 {
			delete(u, name)
		}
	}
}

// ScopesOf returns the scopes that a task counts against while it waits.
func ScopesOf(t BacklogTask) [3]Scope {
	return [...]Scope{{Kind: KindCluster}, {KindQueue, t.Queue}, {KindOwner, t.Owner}}
}

// anyOwner is the scope of the default limit. It applies to every owner without an entry.
var anyOwner = Scope{KindOwner, DefaultOwner}

// valueBlockBytes is the typical size of a full znode of array values.
const valueBlockBytes = 128 << 10

// BacklogSize returns the bytes that a task counts for, given the size of its spec and the number of znodes
// with its array values. Only the last of those znodes can be small, and it is not counted.
func BacklogSize(specBytes, valueBlocks int) int64 {
	return int64(specBytes) + int64(max(0, valueBlocks-1))*valueBlockBytes
}

// BacklogUsage is an amount of waiting tasks. In a limit, a zero field means no limit.
type BacklogUsage struct {
	Tasks int64 `json:"tasks"` // the number of tasks
	Bytes int64 `json:"bytes"` // the size of their specs, journals and unread messages, plus 128 KiB for each znode of array values after the first
}

// Plus returns the sum of two amounts.
func (u BacklogUsage) Plus(v BacklogUsage) BacklogUsage {
	return BacklogUsage{u.Tasks + v.Tasks, u.Bytes + v.Bytes}
}

// Exceeds reports whether the amount is above a limit.
func (u BacklogUsage) Exceeds(limit BacklogUsage) bool {
	return limit.Tasks > 0 && u.Tasks > limit.Tasks || limit.Bytes > 0 && u.Bytes > limit.Bytes
}

// A BacklogEntry is the limit and the usage of one scope.
type BacklogEntry struct {
	Scope
	Limit BacklogUsage `json:"limit"` // the scope's limit
	Used  BacklogUsage `json:"used"`  // its waiting tasks
}

// smallTask is the size of a small spec. A scope without room for it counts as full.
const smallTask = 128

// IsFull reports whether the scope has no room for another task.
func (e BacklogEntry) IsFull() bool { return e.Used.Plus(BacklogUsage{1, smallTask}).Exceeds(e.Limit) }

// IsHigh reports whether the usage deserves a warning. The threshold is three quarters of a limit.
// For the cluster it is one quarter, because that limit is far above ordinary use.
func (e BacklogEntry) IsHigh() bool {
	quarters := int64(3)
	if e.Kind == KindCluster {
		quarters = 1
	}
	return e.IsFull() || BacklogUsage{e.Used.Tasks * 4 / quarters, e.Used.Bytes * 4 / quarters}.Exceeds(e.Limit)
}

// IsLow reports whether the usage is so far below the threshold of [BacklogEntry.IsHigh] that a warning is over.
func (e BacklogEntry) IsLow() bool {
	e.Used = e.Used.Plus(BacklogUsage{e.Used.Tasks / 2, e.Used.Bytes / 2})
	return !e.IsHigh()
}

// margin is more than clients can submit between two scans of the master.
var margin = BacklogUsage{Tasks: 200_000, Bytes: 256 << 20}

// IsWithinReach reports whether the usage is high, or clients could fill the scope before the master notices.
func (e BacklogEntry) IsWithinReach() bool { return e.IsHigh() || e.Used.Plus(margin).Exceeds(e.Limit) }

// A Backlog is the data of [BacklogPath].
//
//mw:record Backlog: The data of /backlog.
type Backlog struct {
	Next   uint32         `json:"next"`   // the usage includes all lower task numbers; a client adds its own later tasks
	Scopes []BacklogEntry `json:"scopes"` // one entry for each scope that clients must check

	// ServerMemory is the smallest memory limit of an ensemble's members, when all of them were last known.
	ServerMemory int64 `json:"server_memory,omitempty"`

	// Turns lists the durable functions that continue while the scope "turns" exists. All others suspend before their next new call.
	Turns []string `json:"turns,omitempty"`
}

// ParseBacklog parses a record. Invalid data gives a record without limits.
func ParseBacklog(data []byte) (r Backlog) {
	if len(data) == 0 || json.Unmarshal(data, &r) != nil {
		return Backlog{}
	}
	return r
}

// Encode is the inverse of [ParseBacklog].
func (r Backlog) Encode() []byte {
	data, _ := json.Marshal(r) // cannot fail: a record has only strings and numbers
	return data
}

// Find returns the entry of a scope, and reports whether the record has it. An owner without an entry
// has the default limit, if there is one, and no usage.
func (r Backlog) Find(s Scope) (BacklogEntry, bool) {
	i := slices.IndexFunc(r.Scopes, func(e BacklogEntry) bool { return e.Scope == s })
	if i < 0 && s.Kind == KindOwner && s.Name != "" && s != anyOwner {
		if e, ok := r.Find(anyOwner); ok {
			return BacklogEntry{Scope: s, Limit: e.Limit}, true
		}
	}
	if i < 0 {
		return BacklogEntry{}, false
	}
	return r.Scopes[i], true
}

// KeyRecordUsage returns the usage that the record lists for [KindKeyRecords].
func (r Backlog) KeyRecordUsage() KeyRecordUsage {
	usage := make(KeyRecordUsage)
	for _, e := range r.Scopes {
		if e.Kind == KindKeyRecords {
			usage[e.Name] = e.Used
		}
	}
	return usage
}

// Equal reports whether two records have the same effect.
func (r Backlog) Equal(other Backlog) bool {
	return r.ServerMemory == other.ServerMemory && slices.Equal(r.Turns, other.Turns) &&
		slices.Equal(r.Scopes, other.Scopes) && (r.Next == other.Next || len(r.Scopes) == 0)
}

// Restricts reports whether r has a new limit or a newly full scope, compared with an older record.
// Clients must then discard their cached records.
func (r Backlog) Restricts(old Backlog) bool {
	return slices.ContainsFunc(r.Scopes, func(e BacklogEntry) bool {
		was, _ := old.Find(e.Scope)
		return was.Limit != e.Limit || e.IsFull() && !was.IsFull()
	})
}
