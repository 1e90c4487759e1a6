package records

import (
	"encoding/json"
	"strings"
)

// This file defines the records by which the workers of a multi-node task coordinate.
//
// The task's first worker has an ordinary assignment. In the same transaction, the master creates a
// [GangShare] for each other worker. The share's record advances in this order:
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

// MaxGangNodes is the largest number of workers per task. Their znodes must fit in one transaction.
const MaxGangNodes = 300

// GangSuffix follows the task ID in the name of a share's znode, which is a child of /assign/WORKER.
const GangSuffix = ".node"

// CutGangShare returns the task ID in a share's name, and reports whether the name is a share's name.
func CutGangShare(name string) (id string, isShare bool) { return strings.CutSuffix(name, GangSuffix) }

// A GangShare is the record of a further worker's part in one attempt. It holds no secret.
//
//mw:record Share: The data of /assign/W/T.node. The fields are written in this order, each with a version check.
type GangShare struct {
	Attempt int    `json:"attempt"` // the attempt's number; the master writes this field and the next two
	First   string `json:"first"`   // the worker instance that runs the command

	LostAfter string `json:"lost_after,omitempty"` // the disconnection tolerance, as in an assignment

	LauncherKey string `json:"launcher_key,omitempty"` // from the first worker: the public key that may start processes

	// Addrs lists the addresses of the further worker's agent. The command starts when all agents are listening.
	Addrs []string `json:"addrs,omitempty"`

	AgentKey string `json:"agent_key,omitempty"` // the agent's public key
	Stop     bool   `json:"stop,omitempty"`      // from the first worker: the command has exited

	// End is set by the further worker once its processes are dead. It is "stopped", "failed", or "left" if the
	// attempt is interrupted.
	End GangEnd `json:"end,omitempty"`

	Error      string `json:"error,omitempty"`       // set if End is "failed"
	CPUMillis  int64  `json:"cpu_ms,omitempty"`      // the CPU time of those processes, as in an attempt
	PeakMemory int64  `json:"peak_memory,omitempty"` // the peak memory of those processes, as in an attempt
	LeftFiles  bool   `json:"left_files,omitempty"`  // the worker has discarded files in its scratch directory
}

// A GangEnd is the reason why a worker's part in an attempt has ended.
type GangEnd string

// The values of End.
const (
	GangStopped GangEnd = "stopped" // as the first worker requested
	GangLeft    GangEnd = "left"    // the worker is shutting down, or cannot start commands
	GangFailed  GangEnd = "failed"  // the task is at fault, for example by exceeding its memory
)

// ParseGangShare parses a share's record. Malformed fields are left zero.
func ParseGangShare(data []byte) (s GangShare) {
	_ = json.Unmarshal(data, &s)
	return s
}

// HasStarted reports whether the task's processes may have started on the share's worker. The first worker needs the
// agent's key to start any.
func (s GangShare) HasStarted() bool { return s.AgentKey != "" }

// Encode is the inverse of [ParseGangShare].
func (s GangShare) Encode() []byte {
	data, _ := json.Marshal(s) // All fields can be encoded.
	return data
}
