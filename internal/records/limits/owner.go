package limits

import (
	"cmp"
	"encoding/json"
	"maps"
)

// This file defines the per-owner limits, and the master's report on each owner.

const (
	// OwnersPath is the parent of the znodes with [Owner], which are named after their owners.
	OwnersPath = "/owners"

	// DefaultOwner names the limits that apply to every owner. It is not a valid owner name.
	DefaultOwner = "*"

	// OwnerCapability is the capability of masters to enforce [Owner]. No task requires it.
	OwnerCapability = "owners"

	// PolicyCapability is the capability of masters to enforce quotas and the time limits, half-life and
	// preemption of queues, and of workers to apply a queue's time limit. No task requires it.
	PolicyCapability = "queue_policy"

	// MaxOwnerSettings is the maximum number of children of [OwnersPath].
	MaxOwnerSettings = 1000
)

// Owner bounds one owner's tasks in all queues together. A nil field inherits the [DefaultOwner], and 0
// means no limit.
//
//mw:record Owner limits: The data of /owners/<name>. An absent field or resource inherits its value from /owners/*.
type Owner struct {
	MaxRunning *int `json:"max_running,omitempty"` // The limit on running tasks, or 0 for none.
	MaxWaiting *int `json:"max_waiting,omitempty"` // The limit on waiting tasks, or 0 for none.

	// The most of each resource that the running tasks may need together, or 0 for no limit. Other resources stay unchanged.
	Quota *map[string]int64 `json:"quota,omitempty"`
}

// ParseOwner parses the data of an owner's znode. A malformed or negative field is left nil.
func ParseOwner(data []byte) Owner {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(data, &fields)
	number := func(name string) (n *int) {
		if json.Unmarshal(fields[name], &n) != nil || n == nil || *n < 0 {
			return nil
		}
		return n
	}
	l := Owner{MaxRunning: number("max_running"), MaxWaiting: number("max_waiting")}
	if json.Unmarshal(fields["quota"], &l.Quota) != nil {
		l.Quota = nil
	}
	return l
}

// Update encodes the fields of l that are set, and preserves all other fields of the old data.
func (l Owner) Update(old []byte) []byte {
	var fields map[string]json.RawMessage
	if json.Unmarshal(old, &fields) != nil || fields == nil {
		fields = make(map[string]json.RawMessage)
	}
	l.Quota = NewQuota(merged(ParseOwner(old).Quota, l.Quota))
	data, _ := json.Marshal(l) // none of these calls can fail
	_ = json.Unmarshal(data, &fields)
	data, _ = json.Marshal(fields)
	return data
}

// Effective returns the limits that apply, given the default limits. 0 means no limit.
func (l Owner) Effective(defaults Owner) (running, waiting int) {
	return valueOf(cmp.Or(l.MaxRunning, defaults.MaxRunning)), valueOf(cmp.Or(l.MaxWaiting, defaults.MaxWaiting))
}

// EffectiveQuota returns the resources that have a limit, given the default limits. It is nil if there are none.
func EffectiveQuota(l, defaults Owner) *map[string]int64 {
	quota := merged(defaults.Quota, l.Quota)
	maps.DeleteFunc(quota, func(_ string, n int64) bool { return n <= 0 })
	return NewQuota(quota)
}

// NewQuota returns the value of a Quota field, which is nil if there are no amounts. The fields are pointers
// because [Owner] and [OwnerState] must stay comparable.
func NewQuota(amounts map[string]int64) *map[string]int64 {
	if len(amounts) == 0 {
		return nil
	}
	return &amounts
}

// Amounts is the inverse of [NewQuota].
func Amounts(quota *map[string]int64) map[string]int64 {
	if quota == nil {
		return nil
	}
	return *quota
}

func merged(base, overrides *map[string]int64) map[string]int64 {
	all := make(map[string]int64)
	maps.Copy(all, Amounts(base))
	maps.Copy(all, Amounts(overrides))
	return all
}

func valueOf(n *int) int {
	if n == nil {
		return 0
	}
	return *n
}

// An OwnerState describes one owner.
type OwnerState struct {
	Name string `json:"name"` // The owner, or "*" for the default limits.

	MaxRunning int `json:"max_running"` // The effective limit on running tasks, or 0 for none.
	MaxWaiting int `json:"max_waiting"` // The effective limit on waiting tasks, or 0 for none.

	Quota *map[string]int64 `json:"quota,omitempty"` // The effective limits on the resources of running tasks.

	Waiting  int     `json:"waiting"`  // The number of the owner's waiting tasks.
	Assigned int     `json:"assigned"` // The number of the owner's tasks on workers.
	Usage    float64 `json:"usage"`    // The moving average of the owner's dominant resource share, expressed in slots.
}
