package arrays

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	// maxChargedLosses is the number of lost ranges that an array remembers.
	maxChargedLosses = 256

	// minChargedLoss is the time below which a lost range without resources is not worth a write.
	minChargedLoss = time.Minute
)

// usageTotals is the part of the countsRecord that holds what the array's elements have occupied.
type usageTotals struct {
	// Usage holds the CPU and GPU time that the elements have used.
	Usage []records.UsageRow `json:"usage,omitempty"`

	// Losses identifies the newest lost ranges that Usage includes, so that the next master does not add them again.
	// Each entry holds the first position, and the time of the assignment in Unix milliseconds.
	Losses [][2]int64 `json:"usage_losses,omitempty"`
}

func parseUsageTotals(data []byte) (t usageTotals) {
	_ = json.Unmarshal(data, &t) // fields of the wrong type stay zero
	t.Usage = records.ParseUsage(data)
	return t
}

// ChargeAs makes later usage count with the queue and resources of an edited spec.
func (a *Array) ChargeAs(edited *task.Spec) { a.spec.Queue, a.spec.Needs = edited.Queue, edited.Needs }

// charge adds a period in which n elements ran. The cpus parameter overrides the spec unless it is 0.
func (a *Array) charge(start, end time.Time, n, cpus int) {
	each := a.spec.Allocation()
	rows := records.SpreadUsage(start, end, float64(n*cmp.Or(cpus, each.CPUs)), float64(n)*float64(each.MilliGPUs)/1000)
	for i := range rows {
		rows[i].Queue = a.spec.QueueName() // An edit may move the array.
	}
	rows = records.SumUsage(a.totals.Usage, rows)
	a.totals.Usage = rows[max(0, len(rows)-records.KeepUsageDays):]
}

// chargeReport adds the run time in a report. It must be saved in the transaction that deletes the report.
func (a *Array) chargeReport(p Part) {
	if n := max(p.Ended(), 1); p.Took > 0 {
		a.charge(p.Created.Add(-time.Duration(p.Took)/time.Duration(n)), p.Created, n, p.CPUs)
	}
}

// chargeLoss adds the time for which a dead worker has held a range since its last report.
func (a *Array) chargeLoss(l Loss) {
	id := [2]int64{int64(l.Unit.First), l.From.UnixMilli()}
	isCheap := len(a.spec.Demand().Needs) == 0 && l.Until.Sub(l.From) < minChargedLoss
	if l.From.IsZero() || isCheap || slices.Contains(a.totals.Losses, id) {
		return
	}
	a.totals.Losses = append(a.totals.Losses[max(0, len(a.totals.Losses)+1-maxChargedLosses):], id)
	if !a.spec.Exclusive {
		l.Slots = 0
	}
	a.charge(l.From, l.Until, 1, l.Slots)
	a.unsaved[l.Unit.First/array.BlockLen] = true
}
