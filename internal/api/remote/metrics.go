package remote

import (
	"time"

	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/taskmetrics"
	"github.com/mwqueue/mw/internal/sys/metrics"
)

// countTask counts a task's report, if it has recorded anything. The write has the status that was committed, which a
// cancellation may have changed.
func (s *Service) countTask(r *report, written *attempts.Report) {
	if written.IsRecorded() {
		key := taskmetrics.KeyOf(written.Spec)
		s.Counters.CountAttempt(key, &written.Record, written.Status)
		s.countWait(key, r)
	}
}

// countElements counts committed reports of array elements.
func (s *Service) countElements(reports ...*report) {
	for _, r := range reports {
		if r.record != nil {
			key := taskmetrics.KeyOf(&r.spec)
			s.Counters.CountElementAttempt(key, r.record, r.status)
			s.countWait(key, r)
		}
	}
}

// countWait counts the waiting time before a first attempt. The delivery cannot count it, because a job can be
// delivered twice, and can then wait in the worker or be returned.
func (s *Service) countWait(key taskmetrics.Key, r *report) {
	if r.record != nil && r.ordinal() == 1 {
		s.Counters.CountWait(key, time.Duration(r.assigned.Waited)*time.Second+r.record.Started.Sub(r.stat.Ctime))
	}
}

// WriteMetrics writes the size of the spool.
func (s *Service) WriteMetrics(p *metrics.Page) {
	backlog := s.store.spool.State()
	p.Metric("mw_master_spool_blobs", metrics.Gauge, "Blobs of remote workers that wait on the master's disk for their upload.")
	p.Value(float64(backlog.Blobs))
	p.Metric("mw_master_spool_bytes", metrics.Gauge, "Disk space of the master's spool. The limit is 1 GiB.")
	p.Value(float64(backlog.Bytes))
}
