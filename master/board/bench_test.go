package board

import (
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// BenchmarkTaskAmongManyThatWait measures the scheduler's cost for one task, from listing to
// completion, while many unplaceable tasks are waiting.
func BenchmarkTaskAmongManyThatWait(b *testing.B) {
	for _, size := range []struct{ tasks, classes, workers int }{
		{0, 1, 1}, {100_000, 1, 1}, {100_000, 200, 1}, {1_000_000, 1, 1}, {0, 1, 1000}, {100_000, 10_000, 1000},
	} {
		b.Run(fmt.Sprintf("tasks=%d,classes=%d,workers=%d", size.tasks, size.classes, size.workers), func(b *testing.B) {
			benchmarkTask(b, size.tasks, size.classes, size.workers)
		})
	}
}

func benchmarkTask(b *testing.B, tasks, classes, workers int) {
	now := time.Unix(1_800_000_000, 0)
	board := New(Limits{Retention: time.Hour, Retain: 1000, MaxLost: 5}, now)
	there := make([]string, workers)
	for n := range there {
		there[n] = fmt.Sprint("w", n)
	}
	board.AssignListed(there, 1)
	board.WorkersListed(there, 1)
	for _, w := range there {
		board.AssignmentsListed(w, nil, 1)
		board.WorkerRegistered(w, task.Registration{Slots: 8}.Encode())
	}
	names := make([]string, tasks)
	for n := range names {
		names[n] = string(task.Seq(n).TaskID())
	}
	board.TasksListed(names, 1)
	board.Lead(now, nil)
	// round executes all moves and reads. Workers complete their tasks immediately.
	round := func() (ended int) {
		now = now.Add(time.Millisecond)
		board.Tick(now)
		for _, m := range board.Moves(96) {
			board.MoveEnded(m, Done)
			if m.Kind == Assign {
				zxid := board.workers.get(m.To).zxid
				board.AssignmentsListed(m.To, []string{string(m.Unit.ID())}, zxid)
				board.AssignmentsListed(m.To, nil, zxid)
			}
		}
		for _, m := range board.Outgoing() {
			board.MoveEnded(m, Done)
		}
		for _, q := range board.Questions() {
			switch {
			case q.Worker != "":
				board.Answered(q, Answer{Ended: true, Status: task.StatusDone, Since: now})
				ended++
			case int(q.Unit.Task) < tasks:
				board.Answered(q, Answer{Spec: task.Spec{On: map[string]string{"rack": fmt.Sprint(int(q.Unit.Task) % classes)}}})
			default:
				board.Answered(q, Answer{})
			}
		}
		return ended
	}
	for board.classes.all[unread].pending > 0 {
		round()
	}
	next := task.Seq(tasks)
	b.ReportAllocs()
	for b.Loop() {
		board.TasksAdded([]string{string(next.TaskID())})
		next++
		for round() == 0 {
		}
	}
}
