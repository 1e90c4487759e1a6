package records

import (
	"encoding/json"
	"strconv"
	"strings"
)

// This file defines the stored record of a worker's death. Masters write the records, and
// clients report them as events.
//
// A worker that stops cleanly deletes its own assignment list, /assign/<worker>. A dead worker
// leaves the list behind. The master creates the record in the transaction that deletes the list, so
// each death is recorded exactly once, even across a master failover.

const (
	// DeathsPath is the parent of the records. The master creates it for the first record.
	DeathsPath = "/deaths"

	// DeathPathPrefix is the path to pass to ZooKeeper's sequential create in order to add a record.
	DeathPathPrefix = DeathsPath + "/" + namePrefix
	namePrefix      = "death-"

	// KeepDeaths is the number of most recent records that the master keeps, regardless of their age.
	KeepDeaths = 1000
)

// The values of [Death].Cause.
const (
	ConnectionRefused = "connection refused" // the worker's direct port closed before its session ended
	SessionExpired    = "session expired"    // the registration disappeared, but the assignment list did not
)

// WorkerDied is the error of an attempt whose worker died, if the death does not count against the task. The outcome of
// such an attempt is "interrupted", as after a clean stop.
const WorkerDied = "the worker died"

// A Death describes the death of one worker instance.
//
//mw:record Worker death: The data of /deaths/death-<n>.
type Death struct {
	Worker     string `json:"worker"`                // the worker's instance name
	Cause      string `json:"cause"`                 // "connection refused" if the master detected the death, otherwise "session expired"
	Tasks      int    `json:"tasks,omitempty"`       // number of tasks and array ranges taken from the worker
	FirstTasks string `json:"first_tasks,omitempty"` // names of the first five, separated by commas

	// FirstNames repeats FirstTasks for people, with the numbers of a range's unreported elements instead of the
	// positions of the whole range. It is absent if FirstTasks has no range.
	FirstNames string `json:"first_names,omitempty"`
}

// Encode returns the data of the record's znode.
func (r Death) Encode() []byte {
	data, _ := json.Marshal(r) // strings and integers always encode
	return data
}

// ParseDeath decodes the data of a record's znode. Missing and malformed fields are zero.
func ParseDeath(data []byte) (r Death) {
	_ = json.Unmarshal(data, &r)
	return r
}

// DeathNumber returns the sequence number in the name of a record's znode. ok is false for other names.
func DeathNumber(name string) (n uint32, ok bool) {
	digits, ok := strings.CutPrefix(name, namePrefix)
	number, err := strconv.ParseUint(digits, 10, 32)
	return uint32(number), ok && err == nil
}
