package arrays

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/record/usage"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestUsageIsCountedOnceAcrossFailovers(t *testing.T) {
	now := time.Date(2027, 2, 1, 1, 0, 0, 0, time.UTC)
	spec := task.Spec{Array: &task.Array{Count: 2}, Needs: task.Amounts{task.CPUs: 2, task.GPUs: 1}}
	lost := array.Range{First: 1, Last: 1}
	report := array.Part{Spans: []array.Span{{Letters: array.Letters{byte(array.Done)}}}, Took: task.Duration(2 * time.Hour)}
	found := Found{Owed: []array.Range{lost}, Parts: []Part{{report, "part-0000000001", now}}, ResultsLast: -1}
	for range 2 { // The first master dies before it deletes the lost assignment.
		a, err := New(spec, found, now)
		if err != nil {
			t.Fatal(err)
		}
		a.Died(Loss{Unit: lost, From: now.Add(-time.Hour), Until: now, MaxLost: 3})
		a.Write(now)
		found.Parts, found.Counts = nil, a.encodeCounts()
	}
	want := []usage.Row{{Key: usage.Key{Day: "2027-01-31"}, CPU: 7200, GPU: 3600}, {Key: usage.Key{Day: "2027-02-01"}, CPU: 14400, GPU: 7200}}
	if got := usage.Parse(found.Counts); !slices.Equal(got, want) {
		t.Errorf("usage = %v, want %v", got, want)
	}
}
