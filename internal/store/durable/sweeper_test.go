package durable

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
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

func TestSweepEvictsIdleJournalsAboveTheBudget(t *testing.T) {
	withTask(t, func(f *fixture) {
		ctx, block, value := f.Context(), task.ParseHistory(0, nil), strings.Repeat("x", 3000)
		f.step(f.assign(), 1, value, nil)
		must(0, Send(ctx, f.s, nil, testTask, new(task.Spec), Message{Topic: "t", Key: "k", Value: []byte(value)}))
		block.Add(task.Finished{ID: testTask, Status: task.StatusFailed})
		if _, exists, err := f.s.Exists(ctx, task.HistoryPath); !must(exists, err) {
			f.create(task.HistoryPath)
		}
		must(f.s.Create(ctx, task.HistoryBlockPath(0), block.Encode(), coordinator.Persistent))
		sweeper := Sweeper{Session: f.s, Term: must(f.s.Campaign(ctx, "master:1"))}
		expect := func(budget, want int) {
			f.Helper()
			sweeper.MaxBytes = budget
			for range 3 {
				must(sweeper.Sweep(ctx))
			}
			if l := must(List(ctx, f.s, testTask)); len(l.Entries) != want || l.Unread != want {
				f.Errorf("%d entries and %d messages, want %d of each", len(l.Entries), l.Unread, want)
			}
		}
		expect(1, 1) // The task is still in /tasks.
		must(0, f.s.Delete(ctx, task.Path(testTask), coordinator.AnyVersion))
		expect(10_000, 1)

		waiting, links := f.resume("task-0000000001").Task, task.RetriesPath+"/"+string(testTask)
		f.create(task.RetriesPath, links, links+"/"+string(waiting))
		expect(1, 1)
		must(0, f.s.Delete(ctx, task.Path(waiting), coordinator.AnyVersion))
		expect(5000, 0)
		if _, err := f.resume("task-0000000002").Load(ctx, f.s); err == nil || !strings.Contains(err.Error(), "--history-bytes") {
			f.Errorf("resume after the eviction: %v", err)
		}
	})
}

func TestSweepKeepsThePublishedStateOfASuccessfulTask(t *testing.T) {
	withTask(t, func(f *fixture) {
		ctx, block, w := f.Context(), task.ParseHistory(0, nil), f.assign()
		f.step(w, 1, "", nil)
		must(w.Apply(ctx, f.s, journal.Request{Key: journal.StateKey, Value: []byte(`"paid"`), Durable: true}))
		block.Add(task.Finished{ID: testTask, Status: task.StatusDone})
		if _, exists, err := f.s.Exists(ctx, task.HistoryPath); !must(exists, err) {
			f.create(task.HistoryPath)
		}
		must(f.s.Create(ctx, task.HistoryBlockPath(0), block.Encode(), coordinator.Persistent))
		must(0, f.s.Delete(ctx, task.Path(testTask), coordinator.AnyVersion))
		term := must(f.s.Campaign(ctx, "master:1"))
		sweep := func(budget int) (journals int) {
			sweeper := Sweeper{Session: f.s, Term: term, MaxBytes: budget}
			for range 4 {
				journals = must(sweeper.Sweep(ctx))
			}
			return journals
		}

		sweep(1000)
		if state, l := must(ReadState(ctx, f.s, testTask)), must(List(ctx, f.s, testTask)); string(state.Value) != `"paid"` || len(l.Entries) > 0 {
			f.Errorf("the state is %s, and the entries are %v", state.Value, l.Entries)
		}
		for range 2 {
			sweep(1)
			if _, err := ReadState(ctx, f.s, testTask); err == nil || !strings.Contains(err.Error(), "--history-bytes") {
				f.Errorf("after the eviction: %v", err)
			}
		}
		must(0, f.s.Delete(ctx, task.HistoryBlockPath(0), coordinator.AnyVersion))
		if n := sweep(1000); n != 0 {
			f.Errorf("%d journals after the task has left the history", n)
		}
	})
}
