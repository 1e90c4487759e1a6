// Package restorepause defines the record with which a restore pauses a cluster.
//
// Restored data can list work as unfinished that has already run. While the record exists, masters therefore assign no
// tasks, submit no runs of schedules and send no webhooks. The record is independent of the settings of queues and
// schedules, so it also covers queues without settings, and deleting it leaves every other pause in effect.
package restorepause

import (
	"encoding/json"
	"slices"
)

const (
	// Name is the record's name among the settings of queues. It is not a valid queue name.
	Name = ".restore"

	// Path is the record's znode.
	Path = "/queues/" + Name

	// Remedy is the command that deletes the record.
	Remedy = "mw queue resume --restored"
)

// A Record is the data of [Path]. A nil Record pauses nothing.
type Record struct {
	Resumed []string `json:"resumed,omitempty"` // the queues that were resumed one by one
}

// Parse decodes a record. A malformed record pauses every queue.
func Parse(data []byte) *Record {
	r := new(Record)
	_ = json.Unmarshal(data, r)
	return r
}

// Encode is the inverse of [Parse].
func (r *Record) Encode() []byte {
	data, _ := json.Marshal(r) // Strings always encode.
	return data
}

// Pauses reports whether the record pauses a queue, with the schedules and webhooks of its tasks.
func (r *Record) Pauses(queue string) bool { return r != nil && !slices.Contains(r.Resumed, queue) }
