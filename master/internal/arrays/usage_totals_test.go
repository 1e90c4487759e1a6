package arrays

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestUsageIsCountedOnceAcrossFailovers(t *testing.T) {
	now := time.Date(2027, 2, 1, 1, 0, 0, 0, time.UTC)
	spec := task.Spec{Array: &task.Array{Count: 2}, Needs: task.Amounts{task.CPUs: 2, task.GPUs: 1}}
	lost := array.Range{First: 1, Last: 1}
	report := array.Part{Spans: []array.Span{{Letters: array.Letters{byte(array.Done)}}}, Took: task.Duration(2 * time.Hour)}
	found := Found{Owed: []array.Range{lost}, Parts: []Part{{Part: report, Name: "part-0000000001", Created: now}}, ResultsLast: -1}
	for range 2 { // The first master dies before it deletes the lost assignment.
		a, err := New(spec, found, now)
		if err != nil {
			t.Fatal(err)
		}
		a.Died(Loss{Unit: lost, From: now.Add(-time.Hour), Until: now, MaxLost: 3})
		a.Write(now)
		found.Parts, found.Counts = nil, a.encodeCounts()
	}
	want := []records.UsageRow{{UsageKey: records.UsageKey{Day: "2027-01-31", Queue: "default"}, CPU: 7200, GPU: 3600}, {UsageKey: records.UsageKey{Day: "2027-02-01", Queue: "default"}, CPU: 14400, GPU: 7200}}
	if got := records.ParseUsage(found.Counts); !slices.Equal(got, want) {
		t.Errorf("usage = %v, want %v", got, want)
	}
}

func TestPartlyReportedRangeIsChargedFromItsLastReport(t *testing.T) {
	now, lost := time.Date(2027, 2, 1, 12, 0, 0, 0, time.UTC), array.Range{First: 0, Last: 3}
	a, err := New(task.Spec{Array: &task.Array{Count: 4}}, Found{Owed: []array.Range{lost}, ResultsLast: -1}, now)
	if err != nil {
		t.Fatal(err)
	}
	a.ChargeAs(&task.Spec{Queue: "b", Needs: task.Amounts{task.CPUs: 2}})
	a.Died(Loss{Unit: lost, Owed: array.Owed{Next: 2}, From: now.Add(-3 * time.Hour), Updated: now.Add(-time.Hour), Until: now, MaxLost: 3})
	if got := records.ParseUsage(a.encodeCounts()); len(got) != 1 || got[0].CPU != 7200 || got[0].Queue != "b" {
		t.Errorf("usage = %v, want two CPU hours in queue b", got)
	}
}
