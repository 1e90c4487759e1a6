package remote

import (
	"context"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func (f fixture) metricsPage() string {
	page := httptest.NewRecorder()
	write := func(_ context.Context, p *metrics.Page) { f.service.Counters.Write(p) }
	metrics.Handler(write).ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
	return page.Body.String()
}

var positiveCount = regexp.MustCompile(`(?m)^mw_tasks?_(\w+?)(?:_total|_seconds_count)\{queue="default",name="h"(?:,\w+="(\w+)")?\} ([1-9]\d*)$`)

// expectCounts checks the counts of the handler h that are not zero.
func (f fixture) expectCounts(want string) {
	f.Helper()
	var counts []string
	for _, match := range positiveCount.FindAllStringSubmatch(f.metricsPage(), -1) {
		counts = append(counts, strings.TrimSpace(match[1]+" "+match[2])+"="+match[3])
	}
	if got := strings.Join(counts, ", "); got != want {
		f.Errorf("counted %q, want %q", got, want)
	}
}

func TestRepeatedReportIsCountedOnce(t *testing.T) {
	const ran = "wait=1, duration=1"
	nap := journal.Key{Kind: journal.Sleep, Name: "nap", N: 1}.String()
	tests := []struct {
		name      string
		report    api.JobReport
		meanwhile func(fixture, task.ID)
		want      string
	}{
		{name: "done", report: api.JobReport{Outcome: "done"}, want: "ended done=1, " + ran},
		{name: "warned", report: api.JobReport{Outcome: "done", Warning: "odd"}, want: "ended done=1, warnings=1, " + ran},
		{name: "failed", report: api.JobReport{Outcome: "failed", Permanent: true}, want: "ended failed=1, " + ran},
		{name: "retried", report: api.JobReport{Outcome: "failed"}, want: "retries failed=1, " + ran},
		{name: "interrupted", report: api.JobReport{Outcome: "interrupted"}, want: "retries interrupted=1, " + ran},
		{name: "expired", report: api.JobReport{Outcome: "expired"}, want: "ended expired=1, " + ran},
		{name: "suspended", report: api.JobReport{Outcome: "snoozed", Awaits: nap, RetryAfter: api.Duration(time.Hour)}, want: ran},
		{name: "returned", report: api.JobReport{Outcome: "returned"}},
		{name: "revoked", report: api.JobReport{Outcome: "done"}, meanwhile: fixture.revoke},
		{name: "cancelled before a retry", report: api.JobReport{Outcome: "failed"}, meanwhile: fixture.cancel, want: "ended cancelled=1, " + ran},
		{name: "cancelled before its start", report: api.JobReport{Outcome: "returned"}, meanwhile: fixture.cancel, want: "ended cancelled=1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withWorker(t, func(f fixture) {
				id := f.assign(f.submit(task.Spec{Handler: "h", Retries: 1}))
				tt.report.ID = f.fetch(1).Jobs[0].ID
				if tt.meanwhile != nil {
					tt.meanwhile(f, id)
				}
				for range 2 {
					_, err := f.worker().Report(f.Context(), []api.JobReport{tt.report})
					f.check(err)
				}
				f.expectCounts(tt.want)
			})
		})
	}
}

func TestReportOfAnAbortedRequestIsCounted(t *testing.T) {
	withWorker(t, func(f fixture) {
		f.assign(f.submit(task.Spec{Handler: "h"}))
		w := f.worker()
		jobs, err := w.findJobs(f.Context(), []string{f.fetch(1).Jobs[0].ID})
		f.check(err)
		r, err := w.conclude(f.Context(), jobs[0], task.Attempt{Outcome: task.OutcomeFailed, Exit: 1}, &api.JobReport{Took: api.Duration(time.Second)})
		f.check(err)
		aborted, abort := context.WithCancel(f.Context())
		abort()
		_, err = w.commit(aborted, []*report{r})
		f.check(err)
		f.expectCounts("ended failed=1, wait=1, duration=1")
	})
}

func TestElementsAreCountedOnce(t *testing.T) {
	withWorker(t, func(f fixture) {
		seq, _ := f.submit(task.Spec{Handler: "h", Retries: 1, Array: &task.Array{Count: 4}}).Seq()
		f.assign(task.ID(array.Unit{Task: seq, Range: array.Range{Last: 3}}.Name()))
		jobs := f.fetch(4).Jobs
		for i, outcome := range []string{"done", "failed", "returned", "expired"} {
			f.report(jobs[i], outcome)
			f.report(jobs[i], outcome)
		}
		f.expectCounts("ended done=1, retries failed=1, wait=3, duration=3") // The array's end counts the expiry.
	})
}

func TestEnforcedTimeoutIsCountedInsteadOfTheLateReport(t *testing.T) {
	withWorker(t, func(f fixture) {
		f.assign(f.submit(limited))
		j := f.fetch(1).Jobs[0]
		time.Sleep(2 * defaultGrace)
		_, err := f.worker().Heartbeat(f.Context(), api.Heartbeat{})
		f.check(err)
		f.report(j, "done")
		f.expectCounts("ended timed_out=1, wait=1, duration=1")
	})
}

func TestWaitingTimeIncludesThePrefetch(t *testing.T) {
	withWorker(t, func(f fixture) {
		id := f.submit(task.Spec{Handler: "h"})
		f.create(task.AssignmentPath(f.instance, id), task.Assignment{Attempt: 1, Waited: 20}.Encode())
		j := f.fetch(1).Jobs[0]
		time.Sleep(8 * time.Second)
		_, err := f.worker().Report(f.Context(), []api.JobReport{{ID: j.ID, Outcome: "done", Took: api.Duration(3 * time.Second)}})
		f.check(err)
		for _, line := range []string{
			`mw_task_wait_seconds_sum{queue="default",name="h"} 25`,
			`mw_task_duration_seconds_sum{queue="default",name="h"} 3`,
		} {
			if page := f.metricsPage(); !strings.Contains(page, line+"\n") {
				f.Errorf("missing: %s, got:\n%s", line, page)
			}
		}
	})
}
