package records

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// MaxSignalRequests is the number of requests that one worker's record can hold.
const MaxSignalRequests = 200

// signalsField is the key of the requests in the JSON object at /assign/INSTANCE.
const signalsField = "signals"

// A SignalRequest asks a worker to apply an action to the running commands of one task. The client adds the
// request to the worker's record, the worker adds the answer, and the client removes the request.
//
//mw:record Signal request: One entry in the list `signals` of /assign/W.
type SignalRequest struct {
	ID   string `json:"id"`   // a unique string
	Task string `json:"task"` // the task's ID

	// Positions restricts the request to the array elements in these inclusive ranges.
	Positions [][2]int `json:"positions,omitempty"`

	Action

	// Timeout, if set, replaces the action. It extends the commands' time limit, or removes it if it is 0.
	Timeout *time.Duration `json:"timeout_ns,omitempty"`

	// Notice is the longest time between a preempted command's own signal and SIGTERM. It also limits the spec's grace
	// period, but not below the worker's default.
	Notice time.Duration `json:"notice_ns,omitempty"`

	// Cancel makes a preemption cancel a task that cannot be requeued.
	Cancel bool `json:"cancel,omitempty"`

	// Join, if set, replaces the action. It starts an agent for one step of srun.
	Join *StepJoin `json:"join,omitempty"`

	Answer *SignalAnswer `json:"answer,omitempty"` // added by the worker
}

// A SignalAnswer is the outcome of a request.
type SignalAnswer struct {
	Commands int        `json:"commands"`        // the number of commands that the action reached
	Error    string     `json:"error,omitempty"` // why the request failed
	Agent    *StepAgent `json:"agent,omitempty"` // answers a Join
}

// A StepJoin asks for an agent that starts one step in a job. It holds no secret.
type StepJoin struct {
	Key   string `json:"key"`             // the only public key that the agent accepts
	Owner string `json:"owner"`           // the user who asks
	Proof string `json:"proof,omitempty"` // a master's signature, if a token has verified the owner
}

// A StepAgent is the address of the process that a [StepJoin] has started.
type StepAgent struct {
	Addrs []string `json:"addrs" doc:"Alternative TCP addresses of the agent, best first."`
	Key   string   `json:"key" doc:"The agent's public key."`

	LostAfter time.Duration `json:"lost_after_ns,omitempty" doc:"The job's disconnection tolerance in nanoseconds. A connection to the agent must outlast it."`
}

// PreemptionCapability is the capability of masters and workers to apply the Notice and Cancel fields of a
// [SignalRequest]. No task requires it.
const PreemptionCapability = "preempt_modes"

// PreemptionPrefix starts the ID of a requeue by which the master makes room for another task.
const PreemptionPrefix = "preempt-"

// IsPreemption reports whether the request is a preemption by the master.
func (r SignalRequest) IsPreemption() bool {
	return r.Requeue && strings.HasPrefix(r.ID, PreemptionPrefix)
}

// Covers reports whether the request applies to the element at the given position.
func (r SignalRequest) Covers(position int) bool {
	return len(r.Positions) == 0 || slices.ContainsFunc(r.Positions, func(p [2]int) bool { return p[0] <= position && position <= p[1] })
}

// SignalRequests returns the requests in a worker's record, oldest first. A malformed record has none.
func SignalRequests(record []byte) []SignalRequest {
	var object struct {
		Requests []SignalRequest `json:"signals"`
	}
	if json.Unmarshal(record, &object) != nil {
		return nil
	}
	return object.Requests
}

// WithSignalRequests returns the record with its requests replaced. It preserves the other fields.
func WithSignalRequests(record []byte, requests []SignalRequest) []byte {
	var object map[string]json.RawMessage
	if json.Unmarshal(record, &object) != nil || object == nil {
		object = make(map[string]json.RawMessage)
	}
	if delete(object, signalsField); len(requests) > 0 {
		object[signalsField], _ = json.Marshal(requests) // Requests are plain data.
	}
	if len(object) == 0 {
		return nil
	}
	record, _ = json.Marshal(object)
	return record
}
