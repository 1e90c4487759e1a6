package taskstore

import (
	"cmp"
	"strings"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// The usage_ files store and read the daily totals, which are lists of [records.UsageRow].
//
// While a task is in /tasks, its own znodes are the record of its usage. The transaction that deletes them adds that
// usage to /usage. Every attempt therefore counts exactly once, whenever a master fails, and costs no extra request.

// maxName is the length in bytes to which the names in a key are truncated.
const maxName = 64

// UsageOfAttempt returns the usage of a finished attempt. The attempts of arrays and workflows have none.
func UsageOfAttempt(spec *task.Spec, number int, a *task.Attempt) []records.UsageRow {
	if a.Worker == "" || a.Started.IsZero() {
		return nil
	}
	occupied := spec.Allocation()
	if a.Allocation != nil {
		if occupied.MilliGPUs = a.Allocation.MilliGPUs; a.Allocation.CPUs > 0 {
			occupied.CPUs = a.Allocation.CPUs
		}
	}
	rows := records.SpreadUsage(a.Started, a.Ended, float64(occupied.CPUs), float64(occupied.MilliGPUs)/1000)
	if spec.Edited != nil {
		for i := range rows {
			rows[i].Queue = records.EarlierQueue(spec.Edited.Queues, number)
		}
	}
	return chargeTo(spec, rows)
}

// UsageOfArray returns the usage of an array's elements, given the data of its counts znode.
func UsageOfArray(spec *task.Spec, counts []byte) []records.UsageRow {
	return chargeTo(spec, records.ParseUsage(counts))
}

func chargeTo(spec *task.Spec, rows []records.UsageRow) []records.UsageRow {
	short := func(name string) string { return strings.ToValidUTF8(name[:min(len(name), maxName)], "") }
	for i := range rows {
		r := &rows[i]
		r.Owner, r.Account, r.Queue = short(spec.Owner), short(spec.Env[records.AccountVariable]), short(cmp.Or(r.Queue, spec.QueueName()))
	}
	return rows
}
