package remote

import (
	"slices"
	"sync"

	"github.com/mwqueue/mw/metrics"
)

// warningCounts counts the finished attempts of remote workers that have a warning. Other workers count their own.
type warningCounts struct {
	mu     sync.Mutex
	byTask metrics.Series[int]
}

// add counts the written reports. A report without a warning creates its series, because Prometheus does not
// count a series' first value as an increase.
func (c *warningCounts) add(reports []*report, stale []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range reports {
		if r.record == nil {
			continue
		}
		count := c.byTask.Get(r.spec.QueueName(), r.spec.Name)
		if r.record.Warning != "" && !slices.Contains(stale, r.String()) {
			*count++
		}
	}
}

func (c *warningCounts) write(p *metrics.Page) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.Metric("mw_task_warnings_total", metrics.Counter, "Finished attempts of tasks and array elements that have a warning.")
	for of, count := range c.byTask.All() {
		p.Value(float64(*count), "queue", of.Queue, "name", of.Name)
	}
}

// WriteMetrics writes the number of warnings and the size of the spool.
func (s *Service) WriteMetrics(p *metrics.Page) {
	s.warnings.write(p)
	backlog := s.store.spool.State()
	p.Metric("mw_master_spool_blobs", metrics.Gauge, "Blobs of remote workers that wait on the master's disk for their upload.")
	p.Value(float64(backlog.Blobs))
	p.Metric("mw_master_spool_bytes", metrics.Gauge, "Disk space of the master's spool. The limit is 1 GiB.")
	p.Value(float64(backlog.Bytes))
}
