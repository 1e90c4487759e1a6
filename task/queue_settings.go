package task

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// DefaultQueue is the queue of tasks that do not specify a queue.
const DefaultQueue = "default"

// maxName is the maximum length in bytes of a queue, resource, limit or schedule name.
const maxName = 64

// CheckQueue returns an error if name is not a valid queue name. A name consists of up to 64 bytes
// of letters, digits, dots, dashes and underscores, and starts with a letter or digit. This keeps
// it safe to use as a znode name and in lists.
func CheckQueue(name string) error {
	if err := checkName(name); err != nil {
		return fmt.Errorf("invalid queue name %.40q: %w", name, err)
	}
	return nil
}

func checkName(name string) error {
	plain := func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
	bad := func(r rune) bool { return !plain(r) && !strings.ContainsRune("._-", r) }
	if name == "" || len(name) > maxName || strings.ContainsFunc(name, bad) || strings.IndexFunc(name, plain) != 0 {
		return fmt.Errorf("want up to %d letters, digits, dots, dashes and underscores, starting with a letter or digit", maxName)
	}
	return nil
}

// Queue holds the settings of one queue. It is the data of the znode at [QueuePath]. The zero Queue
// has the default settings.
//
//mw:record Queue: The data of /queues/<name>.
type Queue struct {
	Weight int  `json:"weight,omitempty"` // share of the free slots relative to other queues, from 1, the default, to [MaxWeight]
	Most   int  `json:"most,omitempty"`   // cluster-wide limit on the queue's running tasks; 0 means no limit
	Paused bool `json:"paused,omitempty"` // no new tasks start; running tasks continue

	// MaxWaiting limits the number of the queue's waiting tasks. Clients reject submits that would exceed it. 0 means
	// no limit.
	MaxWaiting int64 `json:"max_waiting,omitempty"`

	// MaxWaitingBytes is like MaxWaiting, for the total size of the waiting tasks.
	MaxWaitingBytes int64 `json:"max_waiting_bytes,omitempty"`

	DefaultTimeout Duration `json:"default_timeout,omitzero"` // time limit of the tasks without a timeout; 0 means the maximum
	MaxTimeout     Duration `json:"max_timeout,omitzero"`     // tasks with a longer timeout do not start; 0 means no limit
	HalfLife       Duration `json:"half_life,omitzero"`       // half-life of the owners' past usage; 0 means about 3.5 minutes
	LostAfter      Duration `json:"lost_after,omitzero"`      // default disconnection tolerance of commands
	Preemptible    bool     `json:"preemptible,omitempty"`    // running commands are requeued for the tasks of other queues

	// PreemptNotice is the longest time between a preempted command's own signal and SIGTERM. With 0, the command
	// receives only SIGTERM.
	PreemptNotice Duration `json:"preempt_notice,omitzero"`

	// PreemptCancel lets preemption cancel the tasks that cannot be requeued.
	PreemptCancel bool `json:"preempt_cancel,omitempty"`
}

// MaxWeight is the highest weight of a queue.
const MaxWeight = 1000

// Share returns the effective weight: Weight clamped to the range from 1 to [MaxWeight].
func (q Queue) Share() int { return min(max(q.Weight, 1), MaxWeight) }

// ParseQueue parses the data of a queue's znode. Malformed fields are left zero.
func ParseQueue(data []byte) Queue {
	q := unmarshal[Queue](data)
	q.Most, q.MaxWaiting, q.MaxWaitingBytes = max(0, q.Most), max(0, q.MaxWaiting), max(0, q.MaxWaitingBytes)
	q.DefaultTimeout, q.MaxTimeout, q.HalfLife = max(0, q.DefaultTimeout), max(0, q.MaxTimeout), max(0, q.HalfLife)
	q.LostAfter = min(max(0, q.LostAfter), Duration(MaxLostAfter))
	q.PreemptNotice = max(0, q.PreemptNotice)
	return q
}

// Update encodes q for [ParseQueue], preserving any unknown fields of the old data.
func (q Queue) Update(old []byte) []byte {
	return updateJSON(old, q, "weight", "most", "paused", "max_waiting", "max_waiting_bytes",
		"default_timeout", "max_timeout", "half_life", "lost_after", "preemptible", "preempt_notice", "preempt_cancel")
}

// QueueState is a queue's settings together with its task counts, as reported by the master.
type QueueState struct {
	Name string `json:"name"` // the queue's name
	Queue
	Waiting  int `json:"waiting"`  // tasks waiting for a worker
	Assigned int `json:"assigned"` // tasks assigned to workers
}

// QueueName returns the task's queue, or [DefaultQueue] if none is set.
func (s Spec) QueueName() string {
	if s.Queue == "" {
		return DefaultQueue
	}
	return s.Queue
}

// Serves reports whether the worker accepts tasks from the given queue.
func (r Registration) Serves(queue string) bool {
	return len(r.Queues) == 0 || slices.Contains(r.Queues, queue)
}
