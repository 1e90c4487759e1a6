package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/autoscale"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
)

func findBrokenPools(f *Facts) (found []Finding, known bool) {
	for _, p := range f.Queue.pools {
		switch {
		case !p.Active:
			found = append(found, Finding{
				About: p.Pool, Text: fmt.Sprintf("the autoscaler of pool %s has died, so the pool gets no new workers", p.Pool),
				Do: "start mw autoscale again, or remove the pool with mw zk deleteall " + records.TicketPoolPath(p.Pool),
			})
		case p.Error != "" && f.Queue.Leads: // without a master, every round fails
			found = append(found, Finding{
				About: p.Pool, Text: fmt.Sprintf("the autoscaler of pool %s cannot start workers: %s", p.Pool, p.Error),
				Do: "see the log of mw autoscale; it retries automatically",
			})
		}
	}
	return found, true
}

func (q *Queue) hasAutoscaler() bool {
	return slices.ContainsFunc(q.pools, func(p autoscale.Status) bool { return p.Active })
}

// futureWorkers returns the workers that the autoscalers would start for a task on this many nodes.
func (q *Queue) futureWorkers(nodes int, now time.Time) (workers []submit.Worker) {
	for _, p := range q.pools {
		if !p.Active || p.Worker == nil {
			continue
		}
		for i := range min(max(nodes, 1), p.Max) {
			w := submit.Worker{Instance: fmt.Sprintf("%s-%d", p.Pool, i+1), Registration: p.Template(now), Alive: true}
			w.Host = w.Instance
			workers = append(workers, w)
		}
	}
	return workers
}
