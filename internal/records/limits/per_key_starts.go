package limits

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
	Name string  `json:"name"`         // the keyed name
	N    int64   `json:"n"`            // the number of starts
	Per  float64 `json:"per"`          // the limit's window, in seconds
	At   int64   `json:"at,omitempty"` // in Unix milliseconds; default: the creation of the record
}

// maxPer caps the window in a hand-written record, in seconds.
const maxPer = 365 * 24 * 60 * 60

// Expires returns the time from which the start does not count.
func (s Start) Expires() time.Time { return time.UnixMilli(s.At + int64(math.Ceil(s.Per*1000)) + 1) }

//mw:record Recent starts per key: The data of /key-starts/starts-<n>.
type record struct {
	Starts []Start `json:"starts"` // the starts of one transaction, or of several merged records
}

// EncodeStarts returns the data of a record.
func EncodeStarts(starts []Start) []byte {
	data, _ := json.Marshal(record{starts}) // cannot fail: every window is finite
	return data
}

// ParseStarts returns the valid entries of a record that was created at the given time.
func ParseStarts(data []byte, created time.Time) []Start {
	var r record
	_ = json.Unmarshal(data, &r) // fields of the wrong type stay zero
	for i, s := range r.Starts {
		if s.At <= 0 || s.At > created.UnixMilli() {
			r.Starts[i].At = created.UnixMilli()
		}
	}
	return slices.DeleteFunc(r.Starts, func(s Start) bool { return !IsKeyed(s.Name) || s.N <= 0 || s.Per <= 0 || s.Per > maxPer })
}

// A StartsRecord summarizes one znode of the journal.
type StartsRecord struct {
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

// NewStartsRecord summarizes the record with the given entries.
func NewStartsRecord(name string, starts []Start) StartsRecord {
	r := StartsRecord{Name: name}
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
func Compact(records []StartsRecord, now time.Time) (plan []Compaction) {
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
