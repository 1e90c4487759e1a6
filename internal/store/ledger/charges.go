// Package ledger stores and reads the daily totals of package usage.
//
// While a task is in /tasks, its own znodes are the record of its usage. The transaction that deletes them adds that
// usage to /usage. Every attempt therefore counts exactly once, whenever a master fails, and costs no extra request.
package ledger

import (
	"cmp"
	"strings"

	"github.com/mwqueue/mw/internal/record/usage"
	"github.com/mwqueue/mw/task"
)

// maxName is the length in bytes to which the names in a key are truncated.
const maxName = 64

// OfAttempt returns the usage of a finished attempt. The attempts of arrays and workflows have none.
func OfAttempt(spec *task.Spec, number int, a *task.Attempt) []usage.Row {
	if a.Worker == "" || a.Started.IsZero() {
		return nil
	}
	occupied := spec.Allocation()
	if a.Allocation != nil {
		if occupied.MilliGPUs = a.Allocation.MilliGPUs; a.Allocation.CPUs > 0 {
			occupied.CPUs = a.Allocation.CPUs
		}
	}
	rows := usage.Spread(a.Started, a.Ended, float64(occupied.CPUs), float64(occupied.MilliGPUs)/1000)
	if spec.Edited != nil {
		for i := range rows {
			rows[i].Queue = usage.EarlierQueue(spec.Edited.Queues, number)
		}
	}
	return chargeTo(spec, rows)
}

// OfArray returns the usage of an array's elements, given the data of its counts znode.
func OfArray(spec *task.Spec, counts []byte) []usage.Row { return chargeTo(spec, usage.Parse(counts)) }

func chargeTo(spec *task.Spec, rows []usage.Row) []usage.Row {
	short := func(name string) string { return strings.ToValidUTF8(name[:min(len(name), maxName)], "") }
	for i := range rows {
		r := &rows[i]
		r.Owner, r.Account, r.Queue = short(spec.Owner), short(spec.Env[usage.AccountVariable]), short(cmp.Or(r.Queue, spec.QueueName()))
	}
	return rows
}
