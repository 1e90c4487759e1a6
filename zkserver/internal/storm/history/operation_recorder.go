package history

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// A Kind is the type of an operation.
type Kind string

// The package documentation describes these kinds.
const (
	Create     Kind = "create"
	Set        Kind = "set"
	Delete     Kind = "delete"
	Read       Kind = "read"
	Peek       Kind = "peek"
	Sequential Kind = "sequential"
	Ephemeral  Kind = "ephemeral"
	List       Kind = "list"
	Armed      Kind = "armed"
	Event      Kind = "event"
	Attached   Kind = "attached"
	Closed     Kind = "closed"
	Expired    Kind = "expired"
)

// A Code is the result of an operation.
type Code string

// These are the result codes. Unknown means that no reply arrived: the operation may have taken
// effect, may take effect later, or may never take effect.
const (
	OK         Code = "ok"
	NoNode     Code = "nonode"
	Exists     Code = "exists"
	BadVersion Code = "badversion"
	Unknown    Code = ""
)

// An Op is one recorded client operation.
type Op struct {
	Client  string `json:"client"`
	Session int64  `json:"session"`        // 0 if unknown
	Conn    int    `json:"conn,omitempty"` // number of the client's connection; 0 if unknown
	Kind    Kind   `json:"kind"`
	Path    string `json:"path"`

	// Begin and End are in nanoseconds. End is ignored if Code is Unknown.
	Begin int64 `json:"begin"`
	End   int64 `json:"end,omitempty"`
	Code  Code  `json:"code,omitempty"`

	// Value is the data that was written or read. Expect is the version that a conditional write
	// required, or -1 for any version. Version is the znode's version in the reply.
	Value   string `json:"value,omitempty"`
	Expect  int32  `json:"expect"`
	Version int32  `json:"version"`

	// Zxid is the mzxid in the reply, or 0 if the reply had none.
	Zxid int64 `json:"zxid,omitempty"`

	// Number is the sequence number of a [Sequential] operation, or the session timeout in ns of an
	// [Expired] operation. Names holds the result of a [List] operation.
	Number int64    `json:"number,omitempty"`
	Names  []string `json:"names,omitempty"`
}

// Answered reports whether the outcome is known.
func (o *Op) Answered() bool { return o.Code != Unknown }

// String formats the operation for humans.
func (o *Op) String() string {
	answer := string(o.Code)
	if !o.Answered() {
		answer = "no answer"
	}
	return fmt.Sprintf("%s %s %s %q expect %d: %s, version %d, zxid %#x, session %#x, %d..%d",
		o.Client, o.Kind, o.Path, o.Value, o.Expect, answer, o.Version, o.Zxid, uint64(o.Session), o.Begin, o.End)
}

// A Recorder collects the operations of many clients. The zero value is ready to use. It is safe
// for concurrent use, and preserves the order of each goroutine's operations.
type Recorder struct {
	mu  sync.Mutex // protects ops
	ops []Op
}

// Add records an operation.
func (r *Recorder) Add(o Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ops = append(r.ops, o)
}

// Ops returns all operations recorded so far.
func (r *Recorder) Ops() []Op {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ops[:len(r.ops):len(r.ops)]
}

// Read adds operations from a stream with one JSON-encoded Op per line. It ignores an incomplete
// last line, which a killed program may leave behind.
func (r *Recorder) Read(from io.Reader) error {
	lines := bufio.NewReader(from)
	for {
		line, err := lines.ReadBytes('\n')
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return fmt.Errorf("history: %w", err)
		}
		var o Op
		if err := json.Unmarshal(line, &o); err != nil {
			return fmt.Errorf("history: %q: %w", line, err)
		}
		r.Add(o)
	}
}

// Write encodes operations in the format that [Recorder.Read] accepts.
func Write(w io.Writer, ops []Op) error {
	b := bufio.NewWriter(w)
	e := json.NewEncoder(b)
	for i := range ops {
		if err := e.Encode(&ops[i]); err != nil {
			return fmt.Errorf("history: %w", err)
		}
	}
	return b.Flush()
}
