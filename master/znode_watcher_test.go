package master

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// The watcher reads a worker's registration, and then a listing in which that worker is missing.
// The event loop receives the two updates in the opposite order, and must drop the stale
// registration.
func TestUpdateOfCancelledWatchIsDropped(t *testing.T) {
	b := board.New(board.Limits{}, time.Now())
	facts := make(chan update)
	f := &watcher{updates: facts}
	following, cancel := context.WithCancel(t.Context())
	go f.send(following, func(b *board.Board) { b.WorkerRegistered("w1", []byte("{}")) })
	is := <-facts
	cancel()
	is(b)
	if got := b.Workers(); len(got) > 0 {
		t.Errorf("workers = %v, want none", got)
	}
}

func TestListingsAreDebouncedWhileCalm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := board.New(board.Limits{}, time.Now())
		var l debouncer
		waited := func() time.Duration {
			began := time.Now()
			l.wait(t.Context(), "w")
			return time.Since(began)
		}
		if d := waited(); d != 0 {
			t.Errorf("a standby waited for %v, want 0", d)
		}
		b.TasksListed(nil, 1)
		b.Lead(time.Now(), nil)
		l.setCalm(b.IsCalm())
		if d := waited(); d != calmDelay {
			t.Errorf("waited for %v, want %v", d, calmDelay)
		}
		go func() {
			time.Sleep(calmDelay / 2)
			b.TasksAdded([]string{string(task.Seq(7).TaskID())})
			for _, q := range b.Questions() {
				b.Answered(q, board.Answer{Inline: "true"})
			}
			l.setCalm(b.IsCalm()) // the task has no worker, so it is waiting
		}()
		if d := waited(); d != calmDelay/2 {
			t.Errorf("waited for %v, but a task arrived after %v", d, calmDelay/2)
		}
		if d := waited(); d != 0 {
			t.Errorf("waited for %v while a task is waiting, want 0", d)
		}
	})
}
