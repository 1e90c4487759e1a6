package records

import (
	"encoding/json"
	"errors"
	"fmt"
)

// This file defines the records of bulk requests, which cancel, hold, release, edit or remove many
// tasks with one control request. The znode reference specifies the formats.

const (
	// BulkCapability is the capability of masters to execute bulk requests.
	BulkCapability = "bulk"

	// PauseCapability is the capability of masters to record that a hold belongs to the pause of a workflow.
	// A hold that requires it leaves held tasks unchanged, and a release that requires it ends only such holds.
	PauseCapability = "pause"

	// BulkPaused is the data of the hold znode of a paused task.
	BulkPaused = "paused"

	// BulkRemove is the control verb that deletes finished tasks. Only bulk requests have it.
	BulkRemove = "remove"

	// MaxBulkTasks is the maximum number of targets of one request.
	MaxBulkTasks = 10_000_000

	// maxRanges is the number of ranges that certainly fit into one znode.
	maxRanges = 16_384
)

// A request is the payload of a bulk request.
type request struct {
	Tasks TaskSet `json:"tasks"`
}

// SplitBulk divides a set into as few sets as possible that each fit into one request.
func SplitBulk(s TaskSet) (parts []TaskSet) {
	room := int64(0) // tasks that the last part can still take
	for _, r := range s {
		for left := int64(r.Last-r.First) + 1; left > 0; {
			if room == 0 || len(parts[len(parts)-1]) == maxRanges {
				parts, room = append(parts, nil), MaxBulkTasks
			}
			n := min(left, room)
			parts[len(parts)-1] = append(parts[len(parts)-1], TaskRange{r.First, r.First + uint32(n-1)})
			r.First, left, room = r.First+uint32(n), left-n, room-n
		}
	}
	return parts
}

// BulkPayload returns the payload of a request for the given targets.
func BulkPayload(targets TaskSet) json.RawMessage { return encode(request{targets}) }

// ParseBulkPayload returns the targets of a request.
func ParseBulkPayload(payload []byte) (TaskSet, error) {
	var r request
	switch err := json.Unmarshal(payload, &r); {
	case err != nil:
		return nil, fmt.Errorf(`want a payload such as {"tasks":"7,9-12"}: %w`, err)
	case len(r.Tasks) == 0:
		return nil, errors.New(`the payload names no tasks: want a payload such as {"tasks":"7,9-12"}`)
	case r.Tasks.Len() > MaxBulkTasks:
		return nil, fmt.Errorf("the request names %d tasks, but at most %d are allowed", r.Tasks.Len(), MaxBulkTasks)
	}
	return r.Tasks, nil
}

// An editRequest is the payload of a request to edit tasks. E is the type of the new values.
type editRequest[E any] struct {
	Tasks TaskSet `json:"tasks"`
	Edit  E       `json:"edit"`
}

// BulkEditPayload returns the payload of a request to edit the given targets.
func BulkEditPayload[E any](targets TaskSet, edit E) json.RawMessage {
	return encode(editRequest[E]{targets, edit})
}

// ParseBulkEdit returns the new values in the payload of an edit request.
func ParseBulkEdit[E any](payload []byte) (E, error) {
	var r editRequest[E]
	if err := json.Unmarshal(payload, &r); err != nil {
		return r.Edit, fmt.Errorf(`want a payload such as {"tasks":"7","edit":{"priority":5}}: %w`, err)
	}
	return r.Edit, nil
}

// A BulkReport is the result of a bulk request. The request took effect for every target that the
// report does not list.
//
//mw:record Bulk result: The result of a bulk request, as task sets. The request took effect for all other targets.
type BulkReport struct {
	// Unchanged holds the targets that are missing or in the wrong state, or that could not be written. A very large
	// set can include other tasks, so a client must read these tasks to learn their state.
	Unchanged TaskSet `json:"unchanged,omitempty"`

	Needed TaskSet `json:"needed,omitempty"` // targets that a removal has kept because unfinished tasks depend on them, or gates that a release has left closed

	Started TaskSet `json:"started,omitempty"` // unchanged targets of an edit that had started; may be incomplete
	Denied  bool    `json:"denied,omitempty"`  // the ACL of some unchanged target prevented an edit

	Forbidden TaskSet `json:"forbidden,omitempty"` // descendants that the sender of a cancel_tree request may not cancel; may be incomplete
	Untraced  TaskSet `json:"untraced,omitempty"`  // unfinished tasks that may descend from a target of a cancel_tree request through a deleted task; may be incomplete
}

// Encode returns the report for the result field of an attempt record. If a set has too many ranges
// to store, Encode widens the last range of Unchanged to cover the rest. Readers must therefore check
// the tasks in Unchanged themselves.
func (r BulkReport) Encode() []byte {
	const most = maxRanges / 4
	r.Started, r.Forbidden = r.Started[:min(len(r.Started), most)], r.Forbidden[:min(len(r.Forbidden), most)]
	r.Untraced = r.Untraced[:min(len(r.Untraced), most/2)]
	if len(r.Needed) > most {
		for n := range r.Needed[most:].All() {
			r.Unchanged.Add(n)
		}
		r.Needed = r.Needed[:most]
	}
	if n := len(r.Unchanged); n > most {
		r.Unchanged = append(r.Unchanged[:most-1:most-1], TaskRange{r.Unchanged[most-1].First, r.Unchanged[n-1].Last})
	}
	return encode(r)
}

// ParseBulkReport parses the result of a bulk request. ok is false if the result is missing or invalid.
func ParseBulkReport(result []byte) (r BulkReport, ok bool) {
	if json.Unmarshal(result, &r) != nil {
		return BulkReport{}, false
	}
	return r, true
}

// A BulkMatch is the master's response to a query for unfinished tasks. The query saves a client from
// reading every task.
type BulkMatch struct {
	Tree   int64   `json:"tree"`   // creation zxid of /tasks; 0 until the master has listed the tasks
	Tasks  TaskSet `json:"tasks"`  // tasks that match
	Unsure TaskSet `json:"unsure"` // tasks that may match; the client must read them
	Next   uint32  `json:"next"`   // the master has seen no task with this number or a later one

	Owner string `json:"owner,omitempty"` // confirms that the master has applied the query's owner filter
}

// The master creates a removal record for each batch of removed tasks. Workers watch the records
// and delete the output of those tasks.
const (
	RemovalsPath  = "/removals"
	RemovalPrefix = RemovalsPath + "/removal-" // the path for a sequential create; the data is a [BulkPayload]
	KeepRemovals  = 1000                       // the number of records that the master keeps
)

func encode(v any) []byte {
	data, _ := json.Marshal(v) // cannot fail: the records contain only sets and validated edits
	return data
}
