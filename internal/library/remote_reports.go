package library

import (
	"errors"
	"slices"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	// A result or an error up to this size never waits for the blob store.
	maxSharedReport = 1 << 10

	// maxBatchBytes is half of nginx's default limit, because JSON escapes add to the size.
	maxBatchBytes = 512 << 10
	reportBytes   = 128 // without the result and the error
)

// A reportQueue holds finished jobs whose reports share requests.
type reportQueue struct {
	jobs []*remoteJob
	due  chan struct{} // wakes [instance.sendReports]; buffered for one signal
}

// take returns the jobs for one request.
func (q *reportQueue) take() []*remoteJob {
	n := 0
	for size := 0; n < len(q.jobs) && size < maxBatchBytes; n++ {
		r := &q.jobs[n].report
		size += reportBytes + len(r.Result) + len(r.Error)
	}
	batch := q.jobs[:n:n]
	q.jobs = slices.Clone(q.jobs[n:])
	return batch
}

// finishLocked arranges for a job's report to be sent. A report that may have to wait for the blob store, or that has
// output or warnings, gets its own request, so that it delays no other job.
func (i *instance) finishLocked(j *remoteJob, r api.JobReport) {
	j.report, j.report.ID = r, j.ID
	if j.fetchNumber == i.fetches {
		i.fresh--
	}
	if i.fresh == 0 {
		async.Wake(i.gathered)
	}
	if len(r.Result)+len(r.Error) > maxSharedReport || len(r.Stderr)+len(r.Warnings) > 0 {
		i.requests.Go(func() { i.sendAlone(j) })
		return
	}
	q := &i.taskReports
	if j.Index != nil {
		q = &i.elementReports
	}
	q.jobs = append(q.jobs, j)
	i.requestReportsLocked()
}

// returnLocked gives jobs that have not started back to the master.
func (i *instance) returnLocked(jobs []*remoteJob) {
	for _, j := range jobs {
		i.finishLocked(j, api.JobReport{Outcome: "returned"})
	}
}

// requestReportsLocked wakes [instance.sendReports] if it has work.
func (i *instance) requestReportsLocked() {
	for _, q := range []*reportQueue{&i.taskReports, &i.elementReports} {
		if i.needsRequestLocked(q) {
			async.Wake(q.due)
		}
	}
}

// needsRequestLocked reports whether a queue has reports that the next fetch is not about to take.
func (i *instance) needsRequestLocked(q *reportQueue) bool {
	return len(q.jobs) > 0 && (q == &i.elementReports || i.fetch != nil || i.draining)
}

func reportsOf(jobs []*remoteJob) []api.JobReport {
	reports := make([]api.JobReport, len(jobs))
	for k, j := range jobs {
		reports[k] = j.report
	}
	return reports
}

// sendReports sends the reports that no fetch carries, until the instance ends.
func (i *instance) sendReports(q *reportQueue) {
	for {
		select {
		case <-i.live.Done():
			return
		case <-q.due:
		}
		i.mu.Lock()
		hasBacklog := len(i.slots.waiting) > i.slots.size
		i.mu.Unlock()
		if hasBacklog {
			_ = async.Sleep(i.live, gatherTime)
		}
		var batch []*remoteJob
		i.mu.Lock()
		if i.needsRequestLocked(q) {
			batch = q.take()
		}
		i.requestReportsLocked()
		i.mu.Unlock()
		i.sendBatch(batch)
	}
}

// sendBatch reports jobs in one request, which it repeats during an outage. If the request is rejected although an
// empty request succeeds, each report continues on its own.
func (i *instance) sendBatch(jobs []*remoteJob) {
	if len(jobs) == 0 {
		return
	}
	err := i.Client.ReportJobs(i.live, i.name, reportsOf(jobs))
	if err != nil && i.Client.ReportJobs(i.live, i.name, nil) == nil { // The empty request outlasts an outage of the proxy.
		err = i.Client.ReportJobs(i.live, i.name, reportsOf(jobs))
	}
	if err != nil {
		i.noteFailure(err)
		for _, j := range jobs {
			i.requests.Go(func() { i.sendAlone(j) })
		}
		return
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.forgetLocked(jobs)
}

// sendAlone repeats a job's report until it is acknowledged, or the instance ends.
func (i *instance) sendAlone(j *remoteJob) {
	report := j.report
	i.retry(i.live, func() error {
		err := i.Client.ReportJob(i.live, i.name, report)
		if errors.Is(err, client.ErrProxyLimit) {
			hasEntry := report.Outcome != "done"
			report = api.JobReport{ID: j.ID, Outcome: "failed", Permanent: true, Error: "cannot report the outcome: " + err.Error()}
			if !hasEntry {
				j.logFailure(report, nil)
			}
		}
		return err
	})
	i.mu.Lock()
	defer i.mu.Unlock()
	i.forgetLocked([]*remoteJob{j})
}
