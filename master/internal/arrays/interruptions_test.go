package arrays

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// loseRange returns an array whose worker w1 has died with the elements 2 to 5. Element 4 was cancelled before.
func loseRange(t *testing.T, spec task.Spec, l Loss) *Array {
	t.Helper()
	spec.Array, l.Unit = &task.Array{Count: 8}, array.Range{First: 2, Last: 5}
	l.From, l.Updated, l.Until, l.MaxLost = time.UnixMilli(1000), time.UnixMilli(2000), time.UnixMilli(9000), 3
	a, err := New(spec, Found{Owed: []array.Range{l.Unit}, ResultsLast: -1}, l.Until)
	if err != nil {
		t.Fatal(err)
	}
	a.End(array.Range{First: 4, Last: 4}, array.Cancelled)
	a.Died(l)
	a.RecordDeath(l.Unit, "w1", 7, l.Until)
	a.Returned(l.Unit)
	return a
}

// saveInterruptions saves the array, and returns the stored interruptions.
func saveInterruptions(a *Array, now time.Time) []records.Interruption {
	defer a.Written(now)
	return records.ParseInterruptions(a.Write(now).Counts.Data).List
}

func TestDeathInterruptsTheElementsThatMayHaveStarted(t *testing.T) {
	died := func(first, last int, started int64, mayHaveStarted bool) records.Interruption {
		return records.Interruption{First: first, Last: last, Worker: "w1", Started: started, Ended: 9000, Zxid: 7, Died: true, MayHaveStarted: mayHaveStarted}
	}
	for _, tt := range []struct {
		name string
		spec task.Spec
		loss Loss
		want []records.Interruption
	}{
		{name: "no report", want: []records.Interruption{died(2, 3, 1000, true), died(5, 5, 1000, true)}},
		{name: "some reported", loss: Loss{Owed: array.Owed{Next: 3, End: 4}}, want: []records.Interruption{died(3, 3, 2000, true)}},
		{name: "all reported", loss: Loss{Owed: array.Owed{Next: 6}}},
		{name: "marked, not started", loss: Loss{Assignment: task.Assignment{Lost: 1}}},
		{
			name: "marked and started", loss: Loss{Assignment: task.Assignment{Lost: 1, Started: 3000}, Owed: array.Owed{Begun: 3}},
			want: []records.Interruption{died(2, 2, 3000, false)},
		},
		{name: "at most once", spec: task.Spec{AtMostOnce: true}, loss: Loss{Owed: array.Owed{Begun: 3}}, want: []records.Interruption{died(2, 2, 1000, false)}},
	} {
		if diff := cmp.Diff(tt.want, saveInterruptions(loseRange(t, tt.spec, tt.loss), time.UnixMilli(9000))); diff != "" {
			t.Errorf("%s: %s", tt.name, diff)
		}
	}
}

func TestRepeatsAreRecordedAcrossAFailover(t *testing.T) {
	now := time.UnixMilli(20_000)
	a := loseRange(t, task.Spec{}, Loss{Owed: array.Owed{End: 4}})
	report := func(name, worker, letters string, first int, stopped ...records.Interruption) Part {
		spans := []array.Span{{First: first, Letters: array.Letters(letters)}}
		return Part{Name: name, Created: now, Zxid: 8, Part: array.Part{Worker: worker, Spans: spans, Interruptions: stopped}}
	}
	parts := []Part{
		report("part-1", "idle", "..", 2),
		report("part-2", "w2", ".", 2, records.Interruption{First: 2, Last: 2, Worker: "w2", Started: 60_000, Ended: 65_000}), // Its clock is ahead.
		report("part-3", "other", "dd", 0),
		report("part-4", "w3", "df", 2),
	}
	a, err := New(a.spec, Found{Counts: a.Write(now).Counts.Data, Parts: parts, ResultsLast: -1}, now)
	if err != nil {
		t.Fatal(err)
	}
	onW3 := records.Repeat{Worker: "w3", Ended: 20_000, Zxid: 8}
	want := []records.Interruption{
		{First: 2, Last: 3, Worker: "w1", Started: 2000, Ended: 9000, Zxid: 7, Died: true, MayHaveStarted: true, Repeats: []records.Repeat{{Worker: "w2", Ended: 20_000, Zxid: 8}, onW3}},
		{First: 2, Last: 2, Worker: "w2", Started: 15_000, Ended: 20_000, Zxid: 8, Repeats: []records.Repeat{onW3}},
	}
	if diff := cmp.Diff(want, saveInterruptions(a, now)); diff != "" {
		t.Error(diff)
	}
}

func TestLateResultIsNoInterruption(t *testing.T) {
	a := loseRange(t, task.Spec{}, Loss{})
	if _, ok := a.TakeLost(5, 1); !ok {
		t.Fatal("the late result was refused")
	}
	if got := saveInterruptions(a, time.UnixMilli(9000)); len(got) != 1 || got[0].Last != 3 {
		t.Errorf("got %+v, want only the elements 2 and 3", got)
	}
}
