// Package gang defines the records by which the workers of a multi-node task coordinate. It does no
// I/O.
//
// The task's first worker has an ordinary assignment. In the same transaction, the master creates a
// [Share] for each other worker. The share's record advances in this order:
//
//	writer         field                meaning
//	master         First, Attempt       the worker must hold the task's resources
//	first worker   LauncherKey          start an agent that accepts this key
//	other worker   Addrs, AgentKey      the agent is listening
//	first worker   Stop                 the task's command has exited
//	other worker   End                  the task's processes on this worker are dead
//
// A worker deletes its share after the first worker's assignment is gone and its own processes are
// dead. The master deletes the shares of dead workers, and does not assign a task that has a share.
package gang

import (
	"encoding/json"
	"strings"
)

// MaxNodes is the largest number of workers per task. Their znodes must fit in one transaction.
const MaxNodes = 300

// Suffix follows the task ID in the name of a share's znode, which is a child of /assign/WORKER.
const Suffix = ".node"

// CutShare returns the task ID in a share's name, and reports whether the name is a share's name.
func CutShare(name string) (id string, isShare bool) { return strings.CutSuffix(name, Suffix) }

// A Share is the record of a further worker's part in one attempt. It holds no secret.
type Share struct {
	Attempt int    `json:"attempt"`
	First   string `json:"first"` // the worker instance that runs the command

	LostAfter string `json:"lost_after,omitempty"` // the disconnection tolerance, as in an assignment

	LauncherKey string   `json:"launcher_key,omitempty"`
	Addrs       []string `json:"addrs,omitempty"`
	AgentKey    string   `json:"agent_key,omitempty"`
	Stop        bool     `json:"stop,omitempty"`

	End        End    `json:"end,omitempty"`
	Error      string `json:"error,omitempty"` // set if End is Failed
	CPUMillis  int64  `json:"cpu_ms,omitempty"`
	PeakMemory int64  `json:"peak_memory,omitempty"`
	LeftFiles  bool   `json:"left_files,omitempty"` // the worker has discarded files in its scratch directory
}

// An End is the reason why a worker's part in an attempt has ended.
type End string

// The values of End.
const (
	Stopped End = "stopped" // as the first worker requested
	Left    End = "left"    // the worker is shutting down, or cannot start commands
	Failed  End = "failed"  // the task is at fault, for example by exceeding its memory
)

// ParseShare parses a share's record. Malformed fields are left zero.
func ParseShare(data []byte) (s Share) {
	_ = json.Unmarshal(data, &s)
	return s
}

// HasStarted reports whether the task's processes may have started on the share's worker. The first worker needs the
// agent's key to start any.
func (s Share) HasStarted() bool { return s.AgentKey != "" }

// Encode is the inverse of [ParseShare].
func (s Share) Encode() []byte {
	data, _ := json.Marshal(s) // All fields can be encoded.
	return data
}
