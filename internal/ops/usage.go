package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
)

// A UsageQuery selects and groups usage.
type UsageQuery struct {
	Month string `query:"month" doc:"A month in UTC, such as 2027-01. Default: the current month."`
	By    string `query:"by" doc:"Group by these of day, owner, account and queue. Default: owner,account,queue."`
}

// A UsageTotal is the time for which a group of attempts has occupied CPUs and GPUs.
type UsageTotal struct {
	Period   string  `json:"period"`            // The month, or the day if the totals are grouped by day.
	Owner    string  `json:"owner,omitempty"`   // The owner of the tasks.
	Account  string  `json:"account,omitempty"` // The Slurm account of the tasks.
	Queue    string  `json:"queue,omitempty"`   // The queue of the tasks.
	CPUHours float64 `json:"cpu_hours"`         // Occupied slots multiplied by hours.
	GPUHours float64 `json:"gpu_hours"`         // Occupied GPUs multiplied by hours.
}

const monthLayout = "2006-01"

// Validate returns an [InvalidError] if the query cannot be answered.
func (q UsageQuery) Validate() error {
	_, _, err := q.parse(time.Now())
	return err
}

// parse returns the first day of the query's month, and the names of its groups.
func (q UsageQuery) parse(now time.Time) (first time.Time, by []string, err error) {
	first, err = time.Parse(monthLayout, cmp.Or(q.Month, now.UTC().Format(monthLayout)))
	switch {
	case err != nil:
		return first, nil, InvalidError(fmt.Sprintf("invalid month %.20q: want YYYY-MM", q.Month))
	case first.After(now) || first.Before(now.AddDate(0, 0, -records.KeepUsageDays)):
		return first, nil, InvalidError(fmt.Sprintf("no usage is kept for %s: choose the current month or one of the 12 before it", q.Month))
	}
	by = strings.Split(cmp.Or(q.By, "owner,account,queue"), ",")
	for _, name := range by {
		if !slices.Contains([]string{"day", "owner", "account", "queue"}, name) {
			return first, nil, InvalidError(fmt.Sprintf("cannot group by %.20q: want day, owner, account or queue", name))
		}
	}
	return first, by, nil
}

// Usage returns what the finished attempts have occupied during one month.
func (d Direct) Usage(ctx context.Context, q UsageQuery) ([]UsageTotal, error) {
	first, by, err := q.parse(time.Now())
	if err != nil {
		return nil, err
	}
	rows, err := d.client.Usage(ctx, first, first.AddDate(0, 1, 0))
	if err != nil {
		return nil, err
	}
	for i := range rows {
		r := &rows[i]
		for name, field := range map[string]*string{"day": &r.Day, "owner": &r.Owner, "account": &r.Account, "queue": &r.Queue} {
			if !slices.Contains(by, name) {
				*field = ""
			}
		}
	}
	hour := time.Hour.Seconds()
	return views(records.SumUsage(rows), func(r records.UsageRow) UsageTotal {
		return UsageTotal{cmp.Or(r.Day, first.Format(monthLayout)), r.Owner, r.Account, r.Queue, r.CPU / hour, r.GPU / hour}
	}), nil
}
