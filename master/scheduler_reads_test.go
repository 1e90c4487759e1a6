package master

import (
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestStandbyReadsFinishedTasksInOneBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		var requests zktest.Tally
		server := zktest.NewServer(t, zktest.InMemory)
		s, err := coordinator.Connect(ctx, coordinator.Config{Servers: []string{server.Addr()}, Dial: requests.Through(server.Dial)})
		check(err)
		defer s.Close()
		check(s.EnsureTree(ctx))

		tasks := []struct {
			attempts int
			status   task.Status
		}{{0, ""}, {1, task.StatusDone}, {1, ""}, {0, task.StatusCancelled}, {1, task.StatusFailed}}
		var questions []board.Question
		for n, tt := range tasks {
			u := board.Unit{Task: task.Seq(n)}
			ops := []coordinator.Op{coordinator.CreateOp(task.Path(u.ID()), []byte(`{"handler":"h"}`), coordinator.Persistent)}
			if tt.attempts > 0 {
				ops = append(ops, coordinator.CreateOp(task.AttemptPath(u.ID(), 1), []byte(task.OutcomeFailed), coordinator.Persistent))
			}
			if tt.status != "" {
				ops = append(ops, coordinator.CreateOp(task.StatusPath(u.ID()), []byte(tt.status), coordinator.Persistent))
			}
			_, err := s.Multi(ctx, ops...)
			check(err)
			questions = append(questions, board.Question{Unit: u, Read: board.SpecFirst})
		}

		requests.Counts()
		batches := make(chan []readResult, len(tasks))
		reader{s: s}.answerAll(ctx, questions, batches)
		close(batches)
		answered := 0
		for batch := range batches {
			for _, r := range batch {
				answered++
				a, want := r.answer, tasks[r.question.Unit.Task]
				if a.Err != nil || a.Deleted || a.Ended != (want.status != "") || a.Status != want.status {
					t.Errorf("%s: %+v, want the status %q", r.question.Unit.ID(), a, want.status)
				}
				if !a.Ended && (a.Spec.Handler != "h" || a.Attempts != want.attempts) {
					t.Errorf("%s: %+v, want its spec and %d attempts", r.question.Unit.ID(), a, want.attempts)
				}
			}
		}
		if listings := requests.Counts()[wire.OpGetChildren2]; answered != len(tasks) || listings != 1 {
			t.Errorf("%d answers and %d listings, want %d answers and a listing of the retried task", answered, listings, len(tasks))
		}
	})
}
