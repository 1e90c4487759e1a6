package workerhealth

import (
	"encoding/json"
	"strings"
	"unicode"
)

// Path is the parent of the records. Each record is named after its worker instance. The master
// creates Path for the first record.
const Path = "/health"

// A State describes whether a worker gets its normal share of tasks.
type State string

// The states of a worker.
const (
	Healthy     State = ""
	Suspect     State = "suspect"     // the worker is failing, and the cause is not known yet
	Quarantined State = "quarantined" // the worker is failing, and its peers succeed
	Unhealthy   State = "unhealthy"   // the worker's health check fails, or the worker cannot start any command
)

// A Record is the published state of a worker that is not healthy.
//
//mw:record Worker health: The data of /health/W.
type Record struct {
	State  State  `json:"state"`            // "unhealthy", "suspect" or "quarantined"
	Reason string `json:"reason,omitempty"` // a copy of the registration's "unhealthy", "fault" or "failing"
}

// Encode returns the data of the record's znode.
func (r Record) Encode() []byte {
	data, _ := json.Marshal(r) // strings always encode
	return data
}

// Parse decodes the data of a record's znode. It returns the zero Record for malformed data or an
// unknown state.
func Parse(data []byte) (r Record) {
	if json.Unmarshal(data, &r) != nil || r.State != Suspect && r.State != Quarantined && r.State != Unhealthy {
		return Record{}
	}
	r.Reason = CleanReason(r.Reason)
	return r
}

// maxReason is the maximum length of a reason, in characters.
const maxReason = 200

// CleanReason reduces text to one short, printable line. Reasons can contain a command's output.
func CleanReason(text string) string {
	words := strings.FieldsFunc(text[:min(len(text), 8*maxReason)], func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	line := []rune(strings.Join(words, " "))
	if len(line) > maxReason {
		line = append(line[:maxReason-1], '…')
	}
	return string(line)
}
