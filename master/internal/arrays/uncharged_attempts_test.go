package arrays

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestUnchargedAttemptsSurviveFailover(t *testing.T) {
	now, spec := time.Unix(1_800_000_000, 0), task.Spec{Array: &task.Array{Count: 4}}
	lost := array.Range{First: 1, Last: 2}
	again := Part{Name: "part-0000000001", Part: array.Part{Spans: []array.Span{{Letters: array.Letters(".")}}, Uncharged: map[int]int{0: 3}}}
	a, err := New(spec, Found{Owed: []array.Range{lost}, Parts: []Part{again}, ResultsLast: -1}, now)
	if err != nil {
		t.Fatal(err)
	}
	a.Died(Loss{Unit: lost, Owed: array.Owed{Begun: 2}, Blameless: true})
	a.Returned(lost)
	if a, err = New(spec, Found{Counts: a.Write(now).Counts.Data, ResultsLast: -1}, now); err != nil {
		t.Fatal(err)
	}
	for position, want := range []int{3, 1, 0, 0} {
		if next, _ := a.Next(1, 1); records.UnchargedAttempts(next.Uncharged).At(position) != want {
			t.Errorf("element %d is assigned as %+v, want %d uncharged attempts", position, next, want)
		}
	}
}
