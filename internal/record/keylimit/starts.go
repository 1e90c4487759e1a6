package keylimit

import (
	"encoding/json"
	"math"
	"slices"
	"time"
)

// The master records the starts under rate limits per key in a journal, so that the limits hold across a
// failover. A write then costs the same for any number of keys.
const (
	StartsPath   = "/key-starts"
	StartsPrefix = StartsPath + "/starts-" // the path for a sequential create
)

// A Start records that tasks have used N starts of one key.
type Start struct {
	Name string  `json:"name"`
	N    int64   `json:"n"`
	Per  float64 `json:"per"`          // the limit's window, in seconds
	At   int64   `json:"at,omitempty"` // in Unix milliseconds; default: the creation of the record
}

// maxPer caps the window in a hand-written record, in seconds.
const maxPer = 365 * 24 * 60 * 60

// Expires returns the time from which the start does not count.
func (s Start) Expires() time.Time { return time.UnixMilli(s.At + int64(math.Ceil(s.Per*1000)) + 1) }

type record struct {
	Starts []Start `json:"starts"`
}

// Encode returns the data of a record.
func Encode(starts []Start) []byte {
	data, _ := json.Marshal(record{starts}) // cannot fail: every window is finite
	return data
}

// Parse returns the valid entries of a record that was created at the given time.
func Parse(data []byte, created time.Time) []Start {
	var r record
	_ = json.Unmarshal(data, &r) // fields of the wrong type stay zero
	for i, s := range r.Starts {
		if s.At <= 0 || s.At > created.UnixMilli() {
			r.Starts[i].At = created.UnixMilli()
		}
	}
	return slices.DeleteFunc(r.Starts, func(s Start) bool { return !IsKeyed(s.Name) || s.N <= 0 || s.Per <= 0 || s.Per > maxPer })
}

// A Record summarizes one znode of the journal.
type Record struct {
	Name    string
	Expires time.Time // when its last entry expires
	Small   []Start   // its entries, if they are few enough for a merge
}

const (
	smallRecord = 100  // records with fewer entries are merged
	minMerge    = 16   // the minimum number of records in a merge
	maxMerged   = 1000 // a merge ends once it has this many entries
	maxDeletes  = 200  // records per transaction
)

// NewRecord summarizes the record with the given entries.
func NewRecord(name string, starts []Start) Record {
	r := Record{Name: name}
	for _, s := range starts {
		if s.Expires().After(r.Expires) {
			r.Expires = s.Expires()
		}
	}
	if len(starts) < smallRecord {
		r.Small = starts
	}
	return r
}

// A Compaction is one transaction that deletes records. It creates a record if Merged is not empty.
type Compaction struct {
	Delete []string
	Merged []Start
}

// Compact plans the transactions that delete the expired records and merge the small records.
func Compact(records []Record, now time.Time) (plan []Compaction) {
	var expired []string
	var merge Compaction
	for _, r := range records {
		switch {
		case !r.Expires.After(now):
			expired = append(expired, r.Name)
		case len(r.Small) > 0:
			merge.Delete = append(merge.Delete, r.Name)
			for _, s := range r.Small {
				if s.Expires().After(now) {
					merge.Merged = append(merge.Merged, s)
				}
			}
			if len(merge.Delete) == maxDeletes || len(merge.Merged) >= maxMerged {
				plan, merge = append(plan, merge), Compaction{}
			}
		}
	}
	if len(merge.Delete) >= minMerge {
		plan = append(plan, merge)
	}
	for names := range slices.Chunk(expired, maxDeletes) {
		plan = append(plan, Compaction{Delete: names})
	}
	return plan
}
