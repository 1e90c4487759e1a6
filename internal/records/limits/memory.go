package limits

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// This file defines the memory budget, which bounds everything that the servers hold. As the usage rises, the cluster
// takes these measures:
//
//	50% to 70%  finished tasks, the history, idle journals and streams shrink to small shares
//	75%         the status, the doctor and an alert warn
//	100%        submits and messages are refused; the values of journals go to the blob store
//	112%        new stream items are refused
//	125%        tasks that have not started wait, and durable functions take turns
//	150%        the children and the messages of running tasks are refused, except for functions with a turn
//	200%        those are refused too
//
// Only the last two measures can fail accepted work. The budget is a quarter of a server's memory, because a follower
// that installs a snapshot holds two trees, and needs room for garbage, the Raft log and connections.

// DefaultMemoryBudget applies if the servers do not report their memory.
const DefaultMemoryBudget = 2 << 30

// MemoryBudget returns the budget, given the smallest server's memory limit and the operator's setting. Either may be 0.
func MemoryBudget(serverLimit, setting int64) int64 {
	if serverLimit == 0 {
		return cmp.Or(setting, DefaultMemoryBudget)
	}
	return min(serverLimit/4, cmp.Or(setting, math.MaxInt64))
}

// MemoryUsage is the state of the memory budget. The zero value limits nothing.
type MemoryUsage struct {
	Used   int64 `json:"used"`   // The bytes that each server holds.
	Budget int64 `json:"budget"` // The usage at which submits are refused.

	Estimated bool `json:"estimated,omitempty"` // The servers do not report their memory, so the master estimates the usage.
}

// MemoryRemedy is the advice for a full memory budget.
const MemoryRemedy = `wait for tasks to finish, cancel tasks, or give the servers more memory and raise any "mw master --memory-budget"`

// String returns the usage as a phrase, such as "96 MiB of 128 MiB (75%)".
func (m MemoryUsage) String() string {
	return fmt.Sprintf("%s of %s (%d%%)", MemoryText(m.Used), MemoryText(m.Budget), m.Used*100/max(m.Budget, 1))
}

// MemoryText formats an amount of memory with about three digits.
func MemoryText(bytes int64) string {
	switch {
	case bytes >= 1000<<20:
		return fmt.Sprintf("%.3g GiB", float64(bytes)/(1<<30))
	case bytes >= 1000<<10:
		return fmt.Sprintf("%.3g MiB", float64(bytes)/(1<<20))
	}
	return fmt.Sprintf("%d KiB", bytes>>10)
}

// Entry returns the limit for new work.
func (m MemoryUsage) Entry() BacklogEntry {
	return BacklogEntry{Scope{Kind: KindMemory}, BacklogUsage{Bytes: m.Budget}, BacklogUsage{Bytes: m.Used}}
}

// Entries returns the limits for new work and for the children of running tasks.
func (m MemoryUsage) Entries() []BacklogEntry {
	return []BacklogEntry{{Scope{Kind: KindChildren}, BacklogUsage{Bytes: m.Ceiling()}, BacklogUsage{Bytes: m.Used}}, m.Entry()}
}

// TurnsEntry returns the limit for the children and messages of the functions that have a turn.
func (m MemoryUsage) TurnsEntry() BacklogEntry {
	return BacklogEntry{Scope{Kind: KindTurns}, BacklogUsage{Bytes: 2 * m.Budget}, BacklogUsage{Bytes: m.Used}}
}

// IsWithinReach reports whether clients need the [MemoryUsage.Entries].
func (m MemoryUsage) IsWithinReach() bool { return m.Budget > 0 && m.Entry().IsWithinReach() }

// IsFull reports whether submits are refused.
func (m MemoryUsage) IsFull() bool { return m.Entry().IsFull() }

// Problem describes a usage that needs attention, or returns "".
func (m MemoryUsage) Problem() string {
	switch {
	case m.DropsStreams():
		return "the servers' memory budget is full, so submits and stream items are refused: " + m.String()
	case m.IsFull():
		return "the servers' memory budget is full, so submits are refused: " + m.String()
	case m.Entry().IsHigh():
		return "the servers' memory budget is nearly full: " + m.String()
	}
	return ""
}

// DropsStreams reports whether new stream items are dropped.
func (m MemoryUsage) DropsStreams() bool { return m.Budget > 0 && m.Used > m.Budget+m.Budget/8 }

// StartLimit returns the usage above which tasks wait for their first attempt.
func (m MemoryUsage) StartLimit() int64 { return m.Budget + m.Budget/4 }

// Ceiling returns the usage at which running tasks cannot add tasks or messages.
func (m MemoryUsage) Ceiling() int64 { return m.Budget + m.Budget/2 }

const maxPressure = 8

// Pressure returns how far evictable data must shrink. It is 0 up to half of the budget, and highest from 70% on.
func (m MemoryUsage) Pressure() int64 {
	if m.Budget == 0 {
		return 0
	}
	return min(max(0, (m.Used-m.Budget/2)*5*maxPressure/m.Budget), maxPressure)
}

// Shrink returns the limit for a kind of evictable data. It falls from usual to least as the pressure rises.
func (m MemoryUsage) Shrink(usual, least int64) int64 {
	least = min(least, usual)
	return least + int64(float64(usual-least)*float64(maxPressure-m.Pressure())/maxPressure)
}

// Share is like [MemoryUsage.Shrink], for a size. At least 1/32 of the budget remains.
func (m MemoryUsage) Share(usual int) int { return int(m.Shrink(int64(usual), max(1, m.Budget/32))) }

// ResultBytes returns the limit for finished tasks whose results are too long for the history.
func (m MemoryUsage) ResultBytes() int { return m.Share(int(m.Budget / 4)) }

// HistoryTasks limits the tasks in the history. Each can have a key, which becomes a key record without being admitted.
func (m MemoryUsage) HistoryTasks(usual int) int { return min(usual, int(max(1, m.Budget/4096))) }

// KeyLimit returns the share of [KindKeys] or [KindKeyRecords]. Keys cannot be evicted, so both shares together leave
// room for other work.
func (m MemoryUsage) KeyLimit(kind string) int64 {
	if kind == KindKeyRecords {
		return m.Budget / 2
	}
	return m.Budget / 4
}

// TaskMemory estimates a server's memory for waiting tasks.
func TaskMemory(u BacklogUsage) int64 { return u.Bytes + u.Bytes/8 + u.Tasks*512 }

// KeyMemory estimates what a task of the given size will use of [KindKeys] or [KindKeyRecords] after it has finished.
func KeyMemory(kind string, bytes int64) int64 {
	if kind == KindKeyRecords {
		return 600
	}
	return bytes + 1800
}

// Memory returns the usage of the memory budget. It is zero if the budget is out of reach.
func (r Backlog) Memory() MemoryUsage {
	e, _ := r.Find(Scope{Kind: KindMemory})
	return MemoryUsage{Used: e.Used.Bytes, Budget: e.Limit.Bytes}
}

// HasTurn reports whether a function continues while the others pause.
func (r Backlog) HasTurn(id string) bool { return slices.Contains(r.Turns, id) }
