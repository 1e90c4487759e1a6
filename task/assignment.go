package task

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// Assignment is the data of an assignment znode, which instructs the worker named in its path to
// run one attempt of a task. A hand-made assignment may be empty; the worker then determines the
// attempt number itself.
//
// # Worker loss
//
// Some tasks crash their workers, so the master counts the attempts that were lost with a worker
// and gives up on a task after a few. If only the worker's supervisor process dies, the worker
// decides whether the attempt counts. Master and worker apply the same rule, which depends only on
// this record:
//
//	Lost  worker writes Started  the attempt counts as lost
//	0     no                     always
//	1     before starting        if it was started
//	2…    before starting        if it was started on an otherwise idle worker
//
// A healthy task thus needs no write when it starts, and a task is never abandoned because another
// task crashed their shared worker. With MarkStart, the second row also applies to a first attempt.
//
//mw:record Assignment: The data of /assign/W/T. All fields are optional.
type Assignment struct {
	Attempt int   `json:"attempt,omitempty"` // the attempt to run, from 1; 0 means the next unused number
	Term    int32 `json:"term,omitempty"`    // term of the master that made the assignment

	Lost int `json:"lost,omitempty"` // number of earlier attempts that were lost

	// Started is the start time in Unix ms. The worker writes it before it starts the command if Lost or MarkStart
	// is set, or if the task runs at most once.
	Started int64 `json:"started,omitempty"`

	Alone bool `json:"alone,omitempty"` // started while the worker ran no other command

	// Waited is the time in seconds between the task becoming ready and its assignment. It is only
	// for display.
	Waited int64 `json:"waited,omitempty"`

	Safeguards

	// Nodes lists the other worker instances of a multi-node task, separated by spaces.
	Nodes string `json:"nodes,omitempty"`

	// Timeout is the time limit that the task's queue imposes. It applies unless the spec has a shorter timeout.
	Timeout Duration `json:"timeout,omitzero"`

	// LostAfter is the disconnection tolerance that both the master and the worker apply. Shares and cancel markers
	// have it too.
	LostAfter Duration `json:"lost_after,omitzero"`

	// MarkStart requires the worker to write the Started field even if no attempt was lost. The master sets it with
	// LostAfter, so that a task that never started does not wait for a disconnected worker.
	MarkStart bool `json:"mark_start,omitempty"`

	// Since is set in a cancel marker. It is when the task was first assigned, in Unix ms, which accounting needs if
	// the worker dies.
	Since int64 `json:"since,omitempty"`

	// Spec is a copy of the task's spec if that is at most 2 KiB. It saves the worker a read.
	Spec Inline `json:"spec,omitempty"`
}

// SuspectLost is the number of lost attempts after which a task is suspected of crashing its
// workers. Such a task runs in isolation.
const SuspectLost = 2

// Suspect reports whether the task must run in isolation, on an otherwise idle worker.
func (a Assignment) Suspect() bool { return a.Lost >= SuspectLost && a.Nodes == "" }

// Marked reports whether the worker must write the Started field before it starts the command.
func (a Assignment) Marked() bool { return a.Lost > 0 || a.MarkStart }

// Tolerance returns how long the command may outlive its worker's session. It is 0 if the command has certainly not
// started. That holds only for this version of the assignment's znode.
func (a Assignment) Tolerance() Duration {
	if a.MarkStart && a.Started == 0 {
		return 0
	}
	return a.LostAfter
}

// Charged reports whether this attempt would count as lost if its worker or the worker's supervisor
// process died now.
func (a Assignment) Charged() bool {
	return !a.Marked() || a.Started != 0 && (a.Alone || !a.Suspect())
}

// ParseAssignment parses the data of an assignment znode. Malformed fields are left zero.
func ParseAssignment(data []byte) Assignment {
	var a Assignment
	if !scanFields(data, a.scan) {
		a = unmarshal[Assignment](data)
	}
	a.Attempt, a.Lost = max(a.Attempt, 0), max(a.Lost, 0)
	return a
}

func (a *Assignment) scan(name, value []byte) bool {
	switch string(name) {
	case "attempt":
		return scanNumber(value, &a.Attempt)
	case "term":
		return scanNumber(value, &a.Term)
	case "lost":
		return scanNumber(value, &a.Lost)
	case "started":
		return scanNumber(value, &a.Started)
	case "alone":
		return scanBool(value, &a.Alone)
	case "waited":
		return scanNumber(value, &a.Waited)
	case "may_decline":
		return scanBool(value, &a.MayDecline)
	case "brake":
		return scanBool(value, &a.Brake)
	case "probe":
		return scanBool(value, &a.Probe)
	case "declined":
		return scanNumber(value, &a.Declined)
	case "nodes":
		return scanString(value, &a.Nodes)
	case "spec":
		if value[0] == '{' {
			a.Spec = Inline(value)
			return true
		}
		return scanString(value, &a.Spec)
	}
	return false
}

// assignmentFieldBytes is the usual size of an encoded assignment without its spec.
const assignmentFieldBytes = 80

// Encode is the inverse of [ParseAssignment].
func (a Assignment) Encode() []byte {
	o := objectWriter{append(make([]byte, 0, assignmentFieldBytes+len(a.Spec)), '{')}
	o.number("attempt", int64(a.Attempt))
	o.number("term", int64(a.Term))
	o.number("lost", int64(a.Lost))
	o.number("started", a.Started)
	o.flag("alone", a.Alone)
	o.number("waited", a.Waited)
	o.flag("may_decline", a.MayDecline)
	o.flag("brake", a.Brake)
	o.flag("probe", a.Probe)
	o.number("declined", int64(a.Declined))
	o.text("nodes", a.Nodes)
	if a.Timeout != 0 {
		o.raw("timeout", encodeJSON(a.Timeout))
	}
	if a.LostAfter != 0 {
		o.raw("lost_after", encodeJSON(a.LostAfter))
	}
	o.flag("mark_start", a.MarkStart)
	o.number("since", a.Since)
	switch {
	case a.Spec == "":
	case scanFields([]byte(a.Spec), nil): // a compact JSON object can be embedded unchanged
		o.raw("spec", []byte(a.Spec))
	default:
		o.raw("spec", encodeJSON(a.Spec))
	}
	return o.end()
}

// maxInline is the size of the largest spec that is copied into an assignment. For a larger spec,
// the copy would cost more than letting the worker read the task's znode.
const maxInline = 2 << 10

// An Inline is an encoded spec embedded in another record; [ParseSpec] decodes it. It is a string
// so that the enclosing record is comparable with ==.
type Inline string

// InlineSpec converts an encoded spec for embedding in an assignment. It returns "" if the spec is
// too large or is not valid UTF-8; the worker then reads the task's znode instead.
func InlineSpec(data []byte) Inline {
	if len(data) > maxInline || !utf8.Valid(data) {
		return ""
	}
	return Inline(data)
}

// MarshalJSON returns a JSON spec unchanged, and encodes a bare command as a JSON string.
func (i Inline) MarshalJSON() ([]byte, error) {
	if isJSONObject([]byte(i)) {
		return []byte(i), nil
	}
	return encodeJSON(string(i)), nil
}

// UnmarshalJSON accepts a JSON object or a string. Any other value leaves i empty.
func (i *Inline) UnmarshalJSON(data []byte) error {
	*i = ""
	if bytes.HasPrefix(data, []byte("{")) {
		var object bytes.Buffer
		_ = json.Compact(&object, data) // encoding/json has already validated data
		*i = Inline(object.String())
		return nil
	}
	var text string
	if json.Unmarshal(data, &text) == nil {
		*i = Inline(text)
	}
	return nil
}
