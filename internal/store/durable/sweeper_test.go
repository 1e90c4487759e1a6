package durable

import (
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

func TestSweepKeepsArchivedJournalOnlyForAResume(t *testing.T) {
	for status, want := range map[task.Status]int{task.StatusDone: 0, task.StatusFailed: 1, task.StatusCancelled: 1} {
		withTask(t, func(f *fixture) {
			ctx, block := f.Context(), task.ParseHistory(0, nil)
			f.step(f.assign(), 1, "", nil)
			send := func() error { return Send(ctx, f.s, nil, testTask, new(task.Spec), Message{Topic: "t", Key: "k"}) }
			must(0, send())
			block.Add(task.Finished{ID: testTask, Status: status})
			if _, exists, err := f.s.Exists(ctx, task.HistoryPath); !must(exists, err) {
				f.create(task.HistoryPath)
			}
			must(f.s.Create(ctx, task.HistoryBlockPath(0), block.Encode(), coordinator.Persistent))
			must(0, f.s.Delete(ctx, task.Path(testTask), coordinator.AnyVersion))

			sweeper := Sweeper{Session: f.s, Term: must(f.s.Campaign(ctx, "master:1"))}
			must(sweeper.Sweep(ctx))
			must(sweeper.Sweep(ctx))
			if got := must(sweeper.Sweep(ctx)); got != want {
				f.Errorf("%s: %d journals, want %d", status, got, want)
			}
			if err := send(); err != nil {
				f.Errorf("%s: repeated send: %v", status, err)
			}
		})
	}
}
