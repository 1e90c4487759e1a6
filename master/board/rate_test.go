package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// A worker with 10 slots that is taken to complete 1000 a second has 110 units.
func TestWorkerThatRunsOutOfWorkGetsTwiceAsMuch(t *testing.T) {
	tests := []struct {
		name   string
		rate   float64
		left   []int // in its lists, one after the other
		ahead  int
		noMore bool // no other task waits
	}{
		{name: "has done all", rate: 1000.5, left: []int{110, 0}, ahead: 200},
		{name: "has done all before a list showed them", rate: 1000.5, left: []int{0}, ahead: 200},
		{name: "has one free slot", rate: 1000.5, left: []int{110, 9}, ahead: 200},
		{name: "has all slots busy", rate: 1000.5, left: []int{110, 10}, ahead: 100},
		{name: "has done them a few at a time", rate: 1000.5, left: []int{110, 70, 30, 0}, ahead: 100},
		{name: "has done all that there is", rate: 1000.5, left: []int{110, 0}, noMore: true, ahead: 100},
		{name: "had nothing ahead", rate: 5, left: []int{10, 0}, ahead: 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tasks := task.Seq(200)
			if tt.noMore {
				tasks = 110
			}
			b, names := boardWithBusyWorker(tasks, tt.rate)
			for i, left := range tt.left {
				b.AssignmentsListed("w", names[:left], int64(3+i))
			}
			if got := b.Workers()[0]; got.Ahead != tt.ahead || got.Rate != 0 {
				t.Errorf("ahead = %d, want %d; people see a rate of %v before any task has a status", got.Ahead, tt.ahead, got.Rate)
			}
		})
	}
}

// boardWithIdleWorker returns a board that leads, without tasks, whose one worker, w, has 10 slots; and its time.
func boardWithIdleWorker() (*Board, time.Time) {
	now := time.Unix(1_800_000_000, 0)
	b := New(Limits{MaxLost: 5}, now)
	b.AssignListed([]string{"w"}, 1)
	b.WorkersListed([]string{"w"}, 1)
	b.AssignmentsListed("w", nil, 1)
	b.WorkerRegistered("w", task.Registration{Slots: 10}.Encode())
	b.TasksListed(nil, 1)
	b.Lead(now, nil)
	return b, now
}

// boardWithBusyWorker returns a board with so many tasks whose one worker, w, has all that it may at that rate,
// and their names.
func boardWithBusyWorker(tasks task.Seq, perSecond float64) (b *Board, names []string) {
	b, now := boardWithIdleWorker()
	for n := range tasks {
		b.TasksAdded([]string{string(n.TaskID())})
	}
	for questions := b.Questions(); len(questions) > 0; questions = b.Questions() {
		for _, q := range questions {
			b.Answered(q, Answer{Inline: "true"})
		}
	}
	b.workers.get("w").rate = rate{value: perSecond, updated: now}
	for _, m := range b.Moves(1000) {
		m.Zxid = 2
		b.MoveEnded(m, Done)
		names = append(names, m.Unit.Name())
	}
	return b, names
}
