package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestTheLastHourIsCountedByMinutes(t *testing.T) {
	start := time.Date(2026, 3, 1, 12, 0, 30, 0, time.UTC)
	b := New(Limits{}, start)
	at := func(minutes int) time.Time { return start.Add(time.Duration(minutes) * time.Minute) }
	assignedOne := &record{state: assigned}
	b.throughput.ended(assignedOne, task.StatusDone, at(-100)) // too long ago, whatever comes later
	b.throughput.tick(at(0), 7)
	b.throughput.tick(at(0), 3)
	b.throughput.ended(assignedOne, task.StatusDone, at(0))
	b.throughput.ended(assignedOne, task.StatusCancelled, at(0))
	b.throughput.ended(assignedOne, task.StatusFailed, at(1))
	b.throughput.ended(&record{state: moving}, task.StatusDone, at(1)) // a request to the master
	b.throughput.tick(at(5), 0)
	b.clock.now = at(5)
	all := b.Minutes()
	if len(all) != 60 || !all[59].At.Equal(at(5).Truncate(time.Minute)) {
		t.Fatalf("%d minutes, the last at %v", len(all), all[len(all)-1].At)
	}
	for minute, want := range map[int]Minute{-1: {}, 0: {Waiting: 7, Done: 1}, 1: {Waiting: 3, Failed: 1}, 4: {Waiting: 3}, 5: {Waiting: 3}} {
		got := all[54+minute]
		want.At = got.At
		if got != want {
			t.Errorf("minute %d: %+v, want %+v", minute, got, want)
		}
	}
	b.clock.now = at(59)
	if first := b.Minutes()[0]; first.Done != 1 {
		t.Errorf("after 59 minutes the first is %+v", first)
	}
	b.clock.now = at(60)
	if first := b.Minutes()[0]; first.Done != 0 || first.Failed != 1 {
		t.Errorf("after an hour the first is %+v", first)
	}
}
