package records

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"
)

// This file defines the daily totals of occupied CPUs and GPUs that "mw usage" reports. Days are in UTC.

const (
	// UsagePath holds the most recent totals. Its children, which are named after days, hold the other totals.
	UsagePath = "/usage"

	// KeepUsageDays is the age at which totals are deleted. It covers 12 whole months and the current month.
	KeepUsageDays = 400

	// MaxUsageRows is the number of totals per day beyond which the smallest are combined under the name Other.
	MaxUsageRows = 1000
	UsageOther   = "(other)"

	// AccountVariable is the variable in a spec that names the task's account.
	AccountVariable = "SLURM_JOB_ACCOUNT"
)

// A UsageKey identifies a total.
type UsageKey struct {
	Day     string `json:"day,omitempty"`     // the day that the total covers, as "YYYY-MM-DD"
	Owner   string `json:"owner,omitempty"`   // the owner of the tasks
	Account string `json:"account,omitempty"` // the Slurm account of the tasks
	Queue   string `json:"queue,omitempty"`   // the queue of the tasks
}

// A UsageRow is one total, in CPU seconds and GPU seconds.
//
//mw:record Usage total: One entry in the list `usage` of /usage, of /usage/<day>, or of the progress of an array.
type UsageRow struct {
	UsageKey
	CPU float64 `json:"cpu"`           // the slots, multiplied by seconds
	GPU float64 `json:"gpu,omitempty"` // the GPUs, multiplied by seconds
}

// UsageDay returns the name of the day that contains t.
func UsageDay(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// SpreadUsage returns one row for each day of a period in which the given resources were occupied.
func SpreadUsage(start, end time.Time, cpus, gpus float64) (rows []UsageRow) {
	const day = 24 * time.Hour
	if oldest := end.Add(-KeepUsageDays * day); start.Before(oldest) {
		start = oldest
	}
	for start.Before(end) {
		part := min(end.Sub(start), start.Truncate(day).Add(day).Sub(start))
		rows = append(rows, UsageRow{UsageKey{Day: UsageDay(start)}, max(0, cpus) * part.Seconds(), max(0, gpus) * part.Seconds()})
		start = start.Add(part)
	}
	return rows
}

// SumUsage returns a new list with one row per key, sorted by key.
func SumUsage(lists ...[]UsageRow) (sum []UsageRow) {
	index := make(map[UsageKey]int)
	for _, r := range slices.Concat(lists...) {
		if i, ok := index[r.UsageKey]; ok {
			sum[i].CPU, sum[i].GPU = sum[i].CPU+r.CPU, sum[i].GPU+r.GPU
		} else {
			index[r.UsageKey], sum = len(sum), append(sum, r)
		}
	}
	slices.SortFunc(sum, func(a, b UsageRow) int {
		return cmp.Or(cmp.Compare(a.Day, b.Day), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Queue, b.Queue))
	})
	return sum
}

// BoundUsage reduces the rows of one day to [MaxUsageRows], without changing their total.
func BoundUsage(rows []UsageRow) []UsageRow {
	if rows = SumUsage(rows); len(rows) <= MaxUsageRows {
		return rows
	}
	slices.SortStableFunc(rows, func(a, b UsageRow) int { return cmp.Or(cmp.Compare(b.GPU, a.GPU), cmp.Compare(b.CPU, a.CPU)) })
	for i := MaxUsageRows - 1; i < len(rows); i++ {
		rows[i].UsageKey = UsageKey{rows[i].Day, UsageOther, UsageOther, UsageOther}
	}
	return SumUsage(rows)
}

type record struct {
	Usage []UsageRow `json:"usage,omitempty"`
}

// EncodeUsage returns the data of [UsagePath] or of one of its children.
func EncodeUsage(rows []UsageRow) []byte {
	data, _ := json.Marshal(record{rows}) // strings and finite numbers always encode
	return data
}

// ParseUsage is the inverse of [EncodeUsage], and also reads the totals in an array's counts. It drops malformed rows.
func ParseUsage(data []byte) []UsageRow {
	const maxSeconds = 1e30 // keeps all sums finite
	var r record
	_ = json.Unmarshal(data, &r)
	return slices.DeleteFunc(r.Usage, func(r UsageRow) bool {
		_, err := time.Parse(time.DateOnly, r.Day)
		return err != nil || min(r.CPU, r.GPU) < 0 || max(r.CPU, r.GPU) > maxSeconds
	})
}
