package library

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/journal"
)

const journalRoundTrip = time.Second

// newEchoQueue returns a queue whose master answers each load with the job's ID. It records the requests' sizes.
func newEchoQueue(sizes *[]int) *journalQueue {
	return &journalQueue{send: func(calls []api.JournalCall) (results []api.JournalResult) {
		*sizes = append(*sizes, len(calls))
		time.Sleep(journalRoundTrip)
		for _, call := range calls {
			results = append(results, api.JournalResult{Load: &journal.Listing{Origin: call.Load.Job}})
		}
		return results
	}}
}

func loadOf(job string) api.JournalCall { return api.JournalCall{Load: &api.JournalRequest{Job: job}} }

func TestALoneJournalCallDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, began := newEchoQueue(new([]int)), time.Now()
		for range 3 {
			q.share(t.Context(), loadOf("a"))
		}
		if took := time.Since(began); took != 3*journalRoundTrip {
			t.Errorf("three calls took %v, want three round trips", took)
		}
	})
}

func TestJournalCallsJoinTheNextRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sizes []int
		var callers sync.WaitGroup
		q := newEchoQueue(&sizes)
		for i := range 1 + api.MaxJournalCalls + 5 {
			callers.Go(func() {
				job := strconv.Itoa(i)
				if got := q.share(t.Context(), loadOf(job)); got.Load.Origin != job {
					t.Errorf("job %s has the result of job %s", job, got.Load.Origin)
				}
			})
			synctest.Wait()
		}
		stopped, stop := context.WithTimeout(t.Context(), journalRoundTrip/2)
		defer stop()
		if got := q.share(stopped, loadOf("stopped")); got.Load != nil {
			t.Errorf("a stopped call has the result %+v", got.Load)
		}
		callers.Wait()
		if want := []int{1, api.MaxJournalCalls, 5}; !slices.Equal(sizes, want) {
			t.Errorf("the requests have %v calls, want %v", sizes, want)
		}
	})
}
