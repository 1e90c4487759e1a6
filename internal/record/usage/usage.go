// Package usage defines the daily totals of occupied CPUs and GPUs that "mw usage" reports. Days are in UTC.
package usage

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"
)

const (
	// Path holds the most recent totals. Its children, which are named after days, hold the other totals.
	Path = "/usage"

	// KeepDays is the age at which totals are deleted. It covers 12 whole months and the current month.
	KeepDays = 400

	// MaxRows is the number of totals per day beyond which the smallest are combined under the name Other.
	MaxRows = 1000
	Other   = "(other)"

	// AccountVariable is the variable in a spec that names the task's account.
	AccountVariable = "SLURM_JOB_ACCOUNT"
)

// A Key identifies a total.
type Key struct {
	Day     string `json:"day,omitempty"`
	Owner   string `json:"owner,omitempty"`
	Account string `json:"account,omitempty"`
	Queue   string `json:"queue,omitempty"`
}

// A Row is one total, in CPU seconds and GPU seconds.
type Row struct {
	Key
	CPU float64 `json:"cpu"`
	GPU float64 `json:"gpu,omitempty"`
}

// Day returns the name of the day that contains t.
func Day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// Spread returns one row for each day of a period in which the given resources were occupied.
func Spread(start, end time.Time, cpus, gpus float64) (rows []Row) {
	const day = 24 * time.Hour
	if oldest := end.Add(-KeepDays * day); start.Before(oldest) {
		start = oldest
	}
	for start.Before(end) {
		part := min(end.Sub(start), start.Truncate(day).Add(day).Sub(start))
		rows = append(rows, Row{Key{Day: Day(start)}, max(0, cpus) * part.Seconds(), max(0, gpus) * part.Seconds()})
		start = start.Add(part)
	}
	return rows
}

// Sum returns a new list with one row per key, sorted by key.
func Sum(lists ...[]Row) (sum []Row) {
	index := make(map[Key]int)
	for _, r := range slices.Concat(lists...) {
		if i, ok := index[r.Key]; ok {
			sum[i].CPU, sum[i].GPU = sum[i].CPU+r.CPU, sum[i].GPU+r.GPU
		} else {
			index[r.Key], sum = len(sum), append(sum, r)
		}
	}
	slices.SortFunc(sum, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.Day, b.Day), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Queue, b.Queue))
	})
	return sum
}

// Bound reduces the rows of one day to [MaxRows], without changing their total.
func Bound(rows []Row) []Row {
	if rows = Sum(rows); len(rows) <= MaxRows {
		return rows
	}
	slices.SortStableFunc(rows, func(a, b Row) int { return cmp.Or(cmp.Compare(b.GPU, a.GPU), cmp.Compare(b.CPU, a.CPU)) })
	for i := MaxRows - 1; i < len(rows); i++ {
		rows[i].Key = Key{rows[i].Day, Other, Other, Other}
	}
	return Sum(rows)
}

type record struct {
	Usage []Row `json:"usage,omitempty"`
}

// Encode returns the data of [Path] or of one of its children.
func Encode(rows []Row) []byte {
	data, _ := json.Marshal(record{rows}) // strings and finite numbers always encode
	return data
}

// Parse is the inverse of [Encode], and also reads the totals in an array's counts. It drops malformed rows.
func Parse(data []byte) []Row {
	const maxSeconds = 1e30 // keeps all sums finite
	var r record
	_ = json.Unmarshal(data, &r)
	return slices.DeleteFunc(r.Usage, func(r Row) bool {
		_, err := time.Parse(time.DateOnly, r.Day)
		return err != nil || min(r.CPU, r.GPU) < 0 || max(r.CPU, r.GPU) > maxSeconds
	})
}
