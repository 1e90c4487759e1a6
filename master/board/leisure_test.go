package board

import (
	"strconv"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// A worker that completes 1000 a second has up to 100 ahead. It gets them a quarter at a time, and its
// list need not be read before half of them should be done.
func TestBusyWorkerGetsManyTogether(t *testing.T) {
	b, now := boardWithIdleWorker()
	w := b.workers.get("w")
	next := task.Seq(0)
	assign := func() (n int) {
		for range 200 {
			b.TasksAdded([]string{string(next.TaskID())})
			next++
		}
		for questions := b.Questions(); len(questions) > 0; questions = b.Questions() {
			for _, q := range questions {
				b.Answered(q, Answer{Inline: "true", Ended: q.Worker != "", Status: task.StatusDone})
			}
		}
		w.rate = rate{value: 1000.5, updated: now}
		for _, m := range b.Moves(1000) {
			b.MoveEnded(m, Done)
			n++
		}
		return n
	}
	if n := assign(); n != 110 {
		t.Fatalf("%d are assigned to an idle worker, want 110", n)
	}
	if d := b.BusyFor("w"); d != maxBusyTime {
		t.Errorf("with 100 ahead it is busy for %v", d)
	}
	list := func(n int) (names []string) {
		for u := range w.assigned {
			if len(names) < n {
				names = append(names, u.Name())
			}
		}
		return names
	}
	b.AssignmentsListed("w", list(110), 2)
	b.AssignmentsListed("w", list(90), 3)
	if n := assign(); n != 0 {
		t.Errorf("%d are assigned after 20 have left the list", n)
	}
	b.AssignmentsListed("w", list(80), 4)
	if n := assign(); n != 30 {
		t.Errorf("%d are assigned after 30 have left the list", n)
	}
	b.AssignmentsListed("w", list(110), 5)
	b.AssignmentsListed("w", list(9), 6)
	if d := b.BusyFor("w"); d != 0 {
		t.Errorf("with a free slot it is busy for %v", d)
	}
}

func TestRoundsAreLessFrequentWhereThereAreManyWorkers(t *testing.T) {
	for _, tt := range []struct {
		workers int
		want    time.Duration
	}{{2, 0}, {99, 0}, {1000, time.Millisecond}, {20_000, 10 * time.Millisecond}} {
		b := New(Limits{}, time.Now())
		for i := range tt.workers {
			b.workers.get(strconv.Itoa(i))
		}
		if got := b.RoundTime(); got != tt.want {
			t.Errorf("with %d workers a round may begin after %v, want %v", tt.workers, got, tt.want)
		}
	}
}
