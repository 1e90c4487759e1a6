// Package backlog implements backpressure: limits on the number and size of waiting tasks. It is
// pure.
//
// Clients create tasks directly in ZooKeeper, so the master cannot reject a submit. Instead, the
// master publishes a [Record] with the usage of each limited [Scope]. Each client adds its own recent
// submits to that usage in a [Ledger], and rejects the tasks that do not fit.
//
// A new kind of scope needs a case in [ScopesOf], and usage and limits from the scheduler.
package backlog

import (
	"encoding/json"
	"slices"

	"github.com/mwqueue/mw/internal/record/owners"
)

const (
	// Path is the znode that holds the [Record]. It does not exist until a limit is in effect.
	Path = "/backlog"

	// Capability is the capability of masters to maintain the [Record]. No task requires it.
	Capability = "backlog"

	// DefaultTasks and DefaultBytes are the default limits of a cluster.
	DefaultTasks = 2_000_000
	DefaultBytes = 2 << 30
)

// A Scope is a set of tasks that share a limit.
type Scope struct {
	Kind string `json:"scope"`
	Name string `json:"name,omitempty"`
}

// The kinds of scopes.
const (
	KindCluster = "cluster"
	KindQueue   = "queue"
	KindOwner   = "owner"

	// These scopes count finished tasks that the master must not evict. With a name, they are one owner's share.
	KindChildren = "children" // the descendants of unfinished tasks
	KindKeys     = "keys"     // tasks whose idempotency keys have a requested lifetime
)

// IsReservation reports whether the scope counts finished tasks instead of waiting tasks.
func (s Scope) IsReservation() bool { return s.Kind == KindChildren || s.Kind == KindKeys }

// ReservationRemedy returns advice for a full scope of finished tasks.
func (s Scope) ReservationRemedy() string {
	const raise = `, or raise the budget with "mw master --reserve-bytes"`
	if s.Kind == KindKeys {
		return "wait until keys expire, use a shorter --key-for" + raise
	}
	return "finish or cancel the parents, delete finished children with mw rm" + raise
}

// String returns the scope as a noun phrase, such as "queue nightly".
func (s Scope) String() string {
	if s.IsReservation() && s.Name != "" {
		return s.Name + "'s share of " + Scope{Kind: s.Kind}.String()
	}
	switch s.Kind {
	case KindCluster:
		return "the cluster"
	case KindChildren:
		return "the budget for children of unfinished tasks"
	case KindKeys:
		return "the budget for reserved idempotency keys"
	}
	return s.Kind + " " + s.Name
}

// A Task holds the properties that determine a task's scopes and its usage.
type Task struct {
	Queue string
	Owner string
	Bytes int64 // see [Size]

	IsChild, ReservesKey bool // the task needs room in [KindChildren] or [KindKeys]
}

// ScopesOf returns the scopes that a task counts against while it waits.
func ScopesOf(t Task) [3]Scope {
	return [...]Scope{{Kind: KindCluster}, {KindQueue, t.Queue}, {KindOwner, t.Owner}}
}

// anyOwner is the scope of the default limit. It applies to every owner without an entry.
var anyOwner = Scope{KindOwner, owners.Default}

// valueBlockBytes is the typical size of a full znode of array values.
const valueBlockBytes = 128 << 10

// Size returns the bytes that a task counts for, given the size of its spec and the number of znodes
// with its array values. Only the last of those znodes can be small, and it is not counted.
func Size(specBytes, valueBlocks int) int64 {
	return int64(specBytes) + int64(max(0, valueBlocks-1))*valueBlockBytes
}

// Usage is an amount of waiting tasks. In a limit, a zero field means no limit.
type Usage struct {
	Tasks int64 `json:"tasks"`
	Bytes int64 `json:"bytes"`
}

// Plus returns the sum of two amounts.
func (u Usage) Plus(v Usage) Usage { return Usage{u.Tasks + v.Tasks, u.Bytes + v.Bytes} }

// Exceeds reports whether the amount is above a limit.
func (u Usage) Exceeds(limit Usage) bool {
	return limit.Tasks > 0 && u.Tasks > limit.Tasks || limit.Bytes > 0 && u.Bytes > limit.Bytes
}

// An Entry is the limit and the usage of one scope.
type Entry struct {
	Scope
	Limit Usage `json:"limit"`
	Used  Usage `json:"used"`
}

// smallTask is the size of a small spec. A scope without room for it counts as full.
const smallTask = 128

// IsFull reports whether the scope has no room for another task.
func (e Entry) IsFull() bool { return e.Used.Plus(Usage{1, smallTask}).Exceeds(e.Limit) }

// IsHigh reports whether the usage deserves a warning. The threshold is three quarters of a limit.
// For the cluster it is one quarter, because that limit is far above ordinary use.
func (e Entry) IsHigh() bool {
	quarters := int64(3)
	if e.Kind == KindCluster {
		quarters = 1
	}
	return e.IsFull() || Usage{e.Used.Tasks * 4 / quarters, e.Used.Bytes * 4 / quarters}.Exceeds(e.Limit)
}

// IsLow reports whether the usage is so far below the threshold of [Entry.IsHigh] that a warning is over.
func (e Entry) IsLow() bool {
	e.Used = e.Used.Plus(Usage{e.Used.Tasks / 2, e.Used.Bytes / 2})
	return !e.IsHigh()
}

// margin is more than clients can submit between two scans of the master.
var margin = Usage{Tasks: 200_000, Bytes: 256 << 20}

// IsWithinReach reports whether the usage is high, or clients could fill the scope before the master notices.
func (e Entry) IsWithinReach() bool { return e.IsHigh() || e.Used.Plus(margin).Exceeds(e.Limit) }

// A Record is the data of [Path].
type Record struct {
	Next   uint32  `json:"next"` // the usage includes all tasks with lower numbers
	Scopes []Entry `json:"scopes"`
}

// Parse parses a record. Invalid data gives a record without limits.
func Parse(data []byte) (r Record) {
	if len(data) == 0 || json.Unmarshal(data, &r) != nil {
		return Record{}
	}
	return r
}

// Encode is the inverse of [Parse].
func (r Record) Encode() []byte {
	data, _ := json.Marshal(r) // cannot fail: a record has only strings and numbers
	return data
}

// Find returns the entry of a scope, and reports whether the record has it. An owner without an entry
// has the default limit, if there is one, and no usage.
func (r Record) Find(s Scope) (Entry, bool) {
	i := slices.IndexFunc(r.Scopes, func(e Entry) bool { return e.Scope == s })
	if i < 0 && s.Kind == KindOwner && s.Name != "" && s != anyOwner {
		if e, ok := r.Find(anyOwner); ok {
			return Entry{Scope: s, Limit: e.Limit}, true
		}
	}
	if i < 0 {
		return Entry{}, false
	}
	return r.Scopes[i], true
}

// Equal reports whether two records have the same effect on clients.
func (r Record) Equal(other Record) bool {
	return slices.Equal(r.Scopes, other.Scopes) && (r.Next == other.Next || len(r.Scopes) == 0)
}

// Restricts reports whether r has a new limit or a newly full scope, compared with an older record.
// Clients must then discard their cached records.
func (r Record) Restricts(old Record) bool {
	return slices.ContainsFunc(r.Scopes, func(e Entry) bool {
		was, _ := old.Find(e.Scope)
		return was.Limit != e.Limit || e.IsFull() && !was.IsFull()
	})
}
