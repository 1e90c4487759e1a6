package task

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
)

// maxSlots caps the slots that a worker can advertise, so that one bad registration cannot attract
// every task in the queue.
const maxSlots = 1 << 16

// Registration describes a worker instance. The worker publishes it in the znode at [WorkerPath].
//
//mw:record Registration: The data of /workers/W.
type Registration struct {
	Name    string            `json:"name,omitempty"`    // the worker's name, which is stable across restarts
	Addr    string            `json:"addr,omitempty"`    // "host:port" of the worker's HTTP server
	Slots   int               `json:"slots,omitempty"`   // maximum number of concurrent tasks; default: 1
	Labels  map[string]string `json:"labels,omitempty"`  // matched against [Spec].On; mw's workers always have "arch" and "os"
	Queues  []string          `json:"queues,omitempty"`  // queues that the worker serves; empty means all
	Owners  []string          `json:"owners,omitempty"`  // owners whose tasks the worker may receive; empty means all
	Host    string            `json:"host,omitempty"`    // the machine's host name
	PID     int               `json:"pid,omitempty"`     // the worker's process ID
	Version string            `json:"version,omitempty"` // the worker's mw version
	Role    string            `json:"role,omitempty"`    // role in the worker's access file; empty if there is no access file

	// Knows lists the worker's capabilities. A hand-written worker may omit it.
	Knows []string `json:"knows,omitempty"`

	// Offers lists the worker's resources. It omits [CPUs], whose quantity is in the Slots field. The worker itself
	// gives each of its [GPUs] to one task at a time.
	Offers Amounts `json:"offers,omitempty"`

	// Enforces lists the resources for which the worker stops a command from using more than it
	// requested. Only [Memory] can be enforced; other resources are merely counted.
	Enforces []string `json:"enforces,omitempty"`

	// Runtime is the worker's container runtime: "podman", "docker", "apptainer", or "" for none. Tasks with an
	// image require it.
	Runtime string `json:"runtime,omitempty"`

	// Handlers lists the worker's handlers. If it is absent, any handler's tasks are assigned.
	Handlers []string `json:"handlers,omitzero"`

	// Commands reports whether the worker runs commands. If it is absent, commands are assigned.
	Commands *bool `json:"commands,omitempty"`

	// BoundOwner is set if the worker cannot isolate owners, and its Unix account belongs to a verified owner. The
	// worker is assigned no commands of other verified owners. The name of a removed owner ends in " (removed)".
	BoundOwner string `json:"bound_owner,omitempty"`

	// BoundAccount identifies the account that belongs to BoundOwner.
	BoundAccount string `json:"bound_account,omitempty"`

	// Programs lists the handlers that run as commands in the account of BoundOwner.
	Programs []string `json:"programs,omitempty"`

	// Marks is true if the worker writes [Assignment].Started when an assignment requires it.
	Marks bool `json:"marks,omitempty"`

	// Cancels is true if the worker stops and reports a task whose assignment is replaced by a cancel marker. If
	// Cancels is false, the master deletes the assignment instead, and gets no confirmation that the command has
	// exited.
	Cancels bool `json:"cancels,omitempty"`

	// Stopping is the number of commands that are still running although their assignments were
	// deleted. They still occupy slots.
	Stopping int `json:"stopping,omitempty"`

	// Lent is the number of slots whose tasks are waiting for other tasks. The master may assign these
	// slots again. Once Lent, not counting Parked, reaches 16 times Slots, the worker receives only child tasks and
	// tasks for handlers that it is not running.
	Lent int `json:"lent,omitempty"`

	// Parked lists the assignments that only wait for the blob store. They occupy none of the worker's
	// slots and resources. Lent includes one slot for each of them.
	Parked []ID `json:"parked,omitempty"`

	// Finished lists the attempts with a disconnection tolerance that have finished, but could not be reported
	// before the worker lost its previous session. It maps a task's ID to the attempt's number. For an array
	// element, a dot and the position follow the ID. If the master has given up on such an attempt and has assigned
	// no other, it assigns the task to this worker, which reports the result.
	Finished map[ID]int `json:"finished,omitempty"`

	// Suspended lists the capabilities for which the worker accepts no tasks until the blob store is back.
	Suspended []string `json:"suspended,omitempty"`

	// Spooled counts the blobs that wait on the worker's disk for their upload. It can be five seconds old.
	Spooled int `json:"spooled,omitempty"`

	// SpooledBytes is the total size of those blobs.
	SpooledBytes int64 `json:"spooled_bytes,omitempty"`

	// StoreError is the reason why the worker cannot use the blob store, or "".
	StoreError string `json:"store_error,omitempty"`

	// Draining is true if the worker accepts no new tasks and will exit when its running tasks
	// finish.
	Draining bool `json:"draining,omitempty"`

	// Deadline is when a worker with a time limit stops its tasks, on the worker's clock. The worker
	// is not assigned a task whose timeout would end later.
	Deadline time.Time `json:"deadline,omitzero"`

	// Ticket is set if an autoscaler has started the worker. It has the form "<pool>/<ticket>".
	Ticket string `json:"ticket,omitempty"`

	// Temporary is true on a temporary host, whose disappearance does not count as a crash in the metrics.
	Temporary bool `json:"temporary,omitempty"`

	// These fields each hold a reason why the worker cannot run tasks, or "".
	Unhealthy string `json:"unhealthy,omitempty"` // why the health check fails; the worker starts no task
	Fault     string `json:"fault,omitempty"`     // a local problem that prevented the last start; the master keeps trying, with pauses
	Failing   string `json:"failing,omitempty"`   // the last of three consecutive quick failures

	// Blocked is true while a remote worker's event loop is blocked. The worker is assigned no task.
	Blocked bool `json:"blocked,omitempty"`

	// BlockReason describes a block that has outlasted the lease, and names the running handlers.
	BlockReason string `json:"block_reason,omitempty"`

	// Reports is true once an attempt on this worker has reported [Progress]. Clients query a
	// worker for progress only if this field is true.
	Reports bool `json:"reports,omitempty"`

	// Store is the ID of the directory in which the worker stores outputs.
	Store string `json:"store,omitempty"`

	// Shared is true if workers on other machines use the same directory, so that any of them can serve every output.
	Shared bool `json:"shared,omitempty"`

	// Direct lets masters detect the worker's death before its session expires, and lets clients
	// read outputs.
	Direct Direct `json:"direct,omitzero"`
}

// ParseRegistration parses the data of a worker's znode. Data that is not a JSON object is treated
// as the "host:port" address of a worker with one slot. A worker that fails [Registration.CheckRelease]
// is marked as unhealthy, so that it receives no task and listings show the remedy.
func ParseRegistration(data []byte) Registration {
	var r Registration
	if isJSONObject(data) {
		_ = json.Unmarshal(data, &r) // fields of the wrong type stay zero
	} else {
		r.Addr = strings.ToValidUTF8(strings.TrimSpace(string(data)), "\uFFFD")
	}
	r.Slots = min(max(r.Slots, 1), maxSlots)
	r.Stopping = min(max(r.Stopping, 0), maxSlots)
	if err := r.CheckRelease(); err != nil {
		r.Unhealthy = err.Error()
	}
	return r
}

// Encode is the inverse of [ParseRegistration].
func (r Registration) Encode() []byte { return encodeJSON(r) }

// instanceDigits is the number of hex digits that [NewInstance] appends to a worker's name.
const instanceDigits = 8

// NewInstance returns a new random instance name for a worker, "<name>-<8 hex digits>".
func NewInstance(name string) string {
	return name + "-" + uuid.NewString()[:instanceDigits]
}

// InstanceName returns the worker name within an instance name from [NewInstance]. It returns any
// other string unchanged.
func InstanceName(instance string) string {
	cut := len(instance) - instanceDigits - 1
	if cut <= 0 || instance[cut] != '-' {
		return instance
	}
	for _, c := range instance[cut+1:] {
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return instance
		}
	}
	return instance[:cut]
}

// Drain is an operator's request to drain one worker. It is the data of the znode at
// [AssignmentsPath]. The zero Drain requests nothing.
//
//mw:record Drain request: The data of /assign/W.
type Drain struct {
	Draining bool `json:"draining,omitempty"` // the worker finishes its tasks and receives no new ones

	// HandBack is the drain deadline, measured from when the record was written. At the deadline,
	// the worker stops its remaining tasks so that they run elsewhere. The stopped attempts do not
	// count as retries. Zero means no deadline.
	HandBack Duration `json:"hand_back,omitzero"`

	// Reason explains the drain. A drain with a reason survives restarts of the worker.
	Reason string `json:"reason,omitempty"`
}

// ParseDrain parses a [Drain] record. Malformed fields are left zero.
func ParseDrain(data []byte) Drain { return unmarshal[Drain](data) }

// Update encodes d for [ParseDrain], preserving any unknown fields of the old data.
func (d Drain) Update(old []byte) []byte {
	return updateJSON(old, d, "draining", "hand_back", "reason")
}

// Term is the record that a master writes when it is elected. It is the data of /assign, and is
// written in the transaction that creates /master. It therefore describes the active master if and
// only if the mzxid of /assign equals the czxid of /master.
//
//mw:record Term: The data of /assign.
type Term struct {
	Master  string   `json:"master,omitempty"`  // "host:port", as in /master
	Session string   `json:"session,omitempty"` // the master's session ID, for display
	Version string   `json:"version,omitempty"` // the master's mw version
	Role    string   `json:"role,omitempty"`    // role in the master's access file; empty if there is no access file
	Knows   []string `json:"knows,omitempty"`   // the master's capabilities

	// Knew is the union of the capabilities of all masters that have led this queue. If a task
	// requires one of them and the active master lacks it, the task is not rejected. It waits until
	// a master with that capability is active again.
	Knew []string `json:"knew,omitempty"`

	// Direct lets standbys detect the master's death before its session expires.
	Direct Direct `json:"direct,omitzero"`

	// Heartbeats is true if the master sends heartbeats to standbys and answers their challenges. Only
	// such a master is replaced for being silent.
	Heartbeats bool `json:"heartbeats,omitempty"`
}

// ParseTerm parses the data of /assign. Malformed fields are left zero.
func ParseTerm(data []byte) Term {
	t := unmarshal[Term](data)
	t.Knows, t.Knew = sanitizeWords(t.Knows), sanitizeWords(t.Knew)
	return t
}

// maxWords limits the number of capabilities read from a Term, which may be hand-written.
const maxWords = 1000

func sanitizeWords(list []string) []string {
	list = slices.DeleteFunc(list, func(word string) bool { return word == "" || len(word) > maxRequiresWord })
	return list[:min(len(list), maxWords)]
}

// Encode is the inverse of [ParseTerm].
func (t Term) Encode() []byte { return encodeJSON(t) }

// Direct holds the address and credentials for a direct connection to a worker or master; see
// package github.com/mwqueue/mw/internal/security/direct. It is part of [Registration] and [Term]. Only processes
// that can read those znodes should be able to connect, so a Direct must not be displayed or
// logged.
//
//mw:record Direct endpoint: The field `direct` of a registration or a term.
type Direct struct {
	Addr   string `json:"addr,omitempty"`   // "host:port"; a loopback address refers to the machine of one of the servers
	Key    string `json:"key,omitempty"`    // SHA-256 of the SubjectPublicKeyInfo, as "sha256:…"
	Secret string `json:"secret,omitempty"` // the connecting peer must present this secret
	Stack  string `json:"stack,omitempty"`  // identifies the network stack by kernel boot and network namespace
}
