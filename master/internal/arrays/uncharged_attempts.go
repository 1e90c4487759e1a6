package arrays

import (
	"encoding/json"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task/array"
)

// A countsRecord is the data of the znode at [array.CountsPath]. Only masters read its Uncharged field.
//
//mw:record Array progress: The data of /tasks/T/progress, which the master writes.
type countsRecord struct {
	array.Counts

	// Uncharged has the same format as in the assignment of a unit. Beyond 2,000 entries, neighboring entries share
	// the higher count.
	Uncharged records.UnchargedAttempts `json:"uncharged,omitempty"`

	usageTotals
	warning.Sample
	records.Interruptions
}

func parseUncharged(data []byte) records.UnchargedAttempts {
	var r countsRecord
	_ = json.Unmarshal(data, &r) // fields of the wrong type stay zero
	return records.UnchargedAttempts(nil).Merge(r.Uncharged)
}

// encodeCounts returns the array's countsRecord. It first drops the attempts of finished elements.
func (a *Array) encodeCounts() []byte {
	a.uncharged = a.uncharged.Compact(func(first, last int) bool { return a.isFinished(array.Range{First: first, Last: last}) })
	data, _ := json.Marshal(countsRecord{a.Counts(), a.uncharged, a.totals, a.warnings, a.interruptions}) // cannot fail for finite numbers
	return data
}

// countLostAttempts counts an attempt for each element that a dead worker may have started.
func (a *Array) countLostAttempts(d *death) {
	for _, r := range d.owed {
		if r.Last = min(r.Last, d.begun-1); !a.isFinished(r) {
			a.uncharged = a.uncharged.Increment(r.First, r.Last)
			a.unsaved[r.First/array.BlockLen] = true
		}
	}
}
