package master

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

func TestChangesGatherWhileNoTaskWaitsForASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := board.New(board.Limits{}, time.Now())
		var l leisure
		enjoyed := func() time.Duration {
			began := time.Now()
			l.enjoy(t.Context(), "w")
			return time.Since(began)
		}
		if d := enjoyed(); d != 0 {
			t.Errorf("a standby's follower waits for %v", d)
		}
		b.TasksListed(nil, 1)
		b.Lead(time.Now(), nil)
		l.setCalm(b.IsCalm())
		if d := enjoyed(); d != calmTime {
			t.Errorf("a change is followed after %v, want %v", d, calmTime)
		}
		go func() {
			time.Sleep(calmTime / 2)
			b.TasksAdded([]string{string(task.Seq(7).TaskID())})
			for _, q := range b.Questions() {
				b.Answered(q, board.Answer{Inline: "true"})
			}
			l.setCalm(b.IsCalm()) // there is no worker for it
		}()
		if d := enjoyed(); d != calmTime/2 {
			t.Errorf("a change is followed after %v, though a task waits after %v", d, calmTime/2)
		}
		if d := enjoyed(); d != 0 {
			t.Errorf("a change is followed after %v while a task waits", d)
		}
	})
}
