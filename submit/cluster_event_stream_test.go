package submit_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Tasks finish and move to the history while a reader repeatedly resumes from its last cursor. The
// reader receives each end exactly once and in order.
func TestEventsReportEachEndOnce(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	if _, err := s.Create(t.Context(), task.HistoryPath, nil, coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	handles, err := c.SubmitMany(t.Context(), numbered(120))
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, i := range rand.Perm(len(handles)) {
			if err := finish(s, handles[i].ID(), task.StatusFailed, task.Attempt{Outcome: task.OutcomeFailed, Exit: 3}); err != nil {
				t.Error(err)
				return
			}
		}
	}()
	ended := make(map[task.ID]int)
	since, last := submit.CursorAt(time.Now().Add(-time.Minute)), int64(0)
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
		}
		read := 0
		for e, err := range c.Events(t.Context(), since, false) {
			if err != nil {
				t.Fatal(err)
			}
			if since, err = submit.ParseCursor(e.Cursor.String()); err != nil || e.Time.UnixMilli() < last {
				t.Errorf("%+v comes after an event of %d (%v)", e, last, err)
			}
			last = e.Time.UnixMilli()
			if e.Event == submit.EventEnded {
				ended[e.Task]++
				if stat, exists, err := s.Exists(t.Context(), task.Path(e.Task)); err == nil && exists && len(ended)%3 == 0 {
					archiveEnded(t, s, e, stat)
				}
			}
			if read++; running && read > rand.N(30) {
				break
			}
		}
	}
	for _, h := range handles {
		if ended[h.ID()] != 1 {
			t.Errorf("the end of %s was reported %d times, want 1", h.ID(), ended[h.ID()])
		}
	}
}

// archiveEnded moves a finished task to the history, as a master would.
func archiveEnded(t *testing.T, s *coordinator.Session, e submit.Event, stat coordinator.Stat) {
	t.Helper()
	for _, path := range []string{task.StatusPath(e.Task), task.AttemptPath(e.Task, 1)} {
		if err := s.Delete(t.Context(), path, coordinator.AnyVersion); err != nil {
			t.Fatal(err)
		}
	}
	archiveTasks(t, s, task.Finished{ID: e.Task, Status: e.Status, Ended: e.Time, Zxid: stat.Pzxid, Attempts: 1})
}

// A reader resumes after tasks have finished and one of them has moved to the history.
func TestEventsResumeFromCursor(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	if _, err := s.Create(t.Context(), task.HistoryPath, nil, coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	read := func(since submit.Cursor) (got []string, last submit.Cursor) {
		for e, err := range c.Events(t.Context(), since, false) {
			if err != nil {
				t.Fatal(err)
			}
			got, last = append(got, e.Event+" "+string(e.Task)), e.Cursor
		}
		return got, last
	}
	const first, second = task.ID("task-0000000000"), task.ID("task-0000000001")
	if _, err := c.SubmitMany(t.Context(), numbered(2)); err != nil {
		t.Fatal(err)
	}
	got, since := read(submit.CursorAt(time.Now().Add(-time.Minute)))
	if len(got) != 2 || got[0] != "submitted "+string(first) {
		t.Errorf("events = %q", got)
	}
	if err := finish(s, first, task.StatusDone, task.Attempt{Outcome: task.OutcomeDone}); err != nil {
		t.Fatal(err)
	}
	stat, _, err := s.Exists(t.Context(), task.Path(first))
	if err != nil {
		t.Fatal(err)
	}
	archiveEnded(t, s, submit.Event{Task: first, Status: task.StatusDone, Time: time.Now()}, stat)
	if err := finish(s, second, task.StatusDead); err != nil {
		t.Fatal(err)
	}
	if got, _ = read(since); len(got) != 2 || got[0] != "ended "+string(first) || got[1] != "ended "+string(second) {
		t.Errorf("events after resuming = %q, want both ends", got)
	}
}
