package arrays

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An array whose elements have all ended early is idle, wherever those elements were queued.
func TestEndedElementsAreNotQueued(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	all := array.Range{First: 0, Last: 3}
	save := func(a *Array) {
		now = now.Add(saveEvery)
		if a.Write(now) != nil {
			a.Written(now)
		}
	}
	suspect := Loss{Unit: all, Assignment: task.Assignment{Lost: 1}, MaxLost: 3}
	culprit := suspect
	culprit.Owed.Begun = 1
	failure := []Part{{Name: "part-0000000001", Created: now, Part: array.Part{
		Spans: []array.Span{{Letters: array.Letters{}.Add(array.Again(1), all.Len()), Again: task.Duration(time.Hour)}},
	}}}
	for _, tt := range []struct {
		name           string
		begin, requeue func(*Array)
	}{
		{"suspected", func(a *Array) { a.Died(suspect) }, func(a *Array) { a.Returned(all) }},
		{"isolated", func(a *Array) { a.Died(culprit) }, func(a *Array) { a.Returned(all) }},
		{"refused", func(*Array) {}, func(a *Array) { a.Refused(all, 1) }},
		{"backoff", func(a *Array) { a.Reported(failure) }, save},
	} {
		for _, when := range []string{"before", "after"} {
			t.Run(tt.name+"/ended "+when+" the requeue", func(t *testing.T) {
				spec := task.Spec{Retries: 1, Array: &task.Array{Count: all.Len()}}
				a, err := New(spec, Found{Owed: []array.Range{all}, ResultsLast: -1}, now)
				if err != nil {
					t.Fatal(err)
				}
				tt.begin(a)
				if when == "after" {
					tt.requeue(a)
				}
				a.End(array.Range{First: 1, Last: 3}, array.Cancelled)
				if when == "after" {
					if save(a); a.IsIdle() || a.Waiting() > 1 {
						t.Errorf("with one element left: idle = %v, waiting = %d", a.IsIdle(), a.Waiting())
					}
				}
				a.End(all, array.Expired)
				if when == "before" {
					tt.requeue(a)
				}
				if save(a); !a.IsIdle() || a.Waiting() > 0 {
					t.Errorf("with no element left: idle = %v, waiting = %d", a.IsIdle(), a.Waiting())
				}
			})
		}
	}
}

func TestCancelledRestOfSuspectedRangeIsNotQueued(t *testing.T) {
	all := array.Range{First: 0, Last: 3}
	a, err := New(task.Spec{Array: &task.Array{Count: all.Len()}}, Found{Owed: []array.Range{all}, ResultsLast: -1}, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	a.Refused(all, 1)
	a.End(array.Range{First: 1, Last: 3}, array.Cancelled)
	if next, ok := a.Next(1, 1); !ok || next.Range != (array.Range{}) {
		t.Fatalf("Next = %+v, %v, want element 0", next, ok)
	}
	if a.HasNext() {
		t.Error("HasNext = true, but the remaining elements are cancelled")
	}
}
