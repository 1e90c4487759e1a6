package submit_test

import (
	"bytes"
	"errors"
	"os"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// The service goes back to a backup without advancing the counter, as after a restore of Apache
// ZooKeeper's files. A handle must not report the result of the new task that has its ID.
func TestHandleDetectsReusedID(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, ctx := zktest.NewServer(t), t.Context()
	c := open(t, s.Addr())
	kept, err := c.Submit(ctx, task.Spec{Shell: "in the backup"})
	check(err)
	s.Stop()
	var file bytes.Buffer
	check(zkserver.BackupDir(ctx, s.Dir(), &file))
	s.Restart()
	lost, err := c.SubmitMany(ctx, numbered(2))
	check(err)
	byID := c.Handle(lost[0].ID())
	if _, err := byID.Result(ctx); !errors.Is(err, submit.ErrNotEnded) {
		t.Fatal(err)
	}

	s.Stop()
	b, err := zkserver.ReadBackup(&file)
	check(err)
	b.EndSessions()
	check(os.RemoveAll(s.Dir()))
	check(b.Restore(s.Dir()))
	s.Restart()
	other, err := open(t, s.Addr()).Submit(ctx, task.Spec{Shell: "another"})
	if check(err); other.ID() != lost[0].ID() {
		t.Fatalf("the other task is %s, want %s", other.ID(), lost[0].ID())
	}
	session := connect(t, s.Addr())
	check(finish(session, other.ID(), task.StatusDone))
	check(finish(session, kept.ID(), task.StatusDone))

	for name, h := range map[string]*submit.Handle{"submitted": lost[0], "found by ID": byID, "missing": lost[1]} {
		if r, err := h.Wait(ctx); !errors.Is(err, submit.ErrGone) {
			t.Errorf("%s: Wait = %q, %v, want ErrGone", name, r.Status, err)
		}
	}
	if r, err := kept.Wait(ctx); err != nil || r.Status != task.StatusDone {
		t.Errorf("the task in the backup: Wait = %q, %v, want done", r.Status, err)
	}
}

// Programs and the API server keep handles for longer than a session lasts.
func TestHandleDoesNotRetainEndedSession(t *testing.T) {
	t.Parallel()
	c, ctx := open(t, server(t)), t.Context()
	h, err := c.Submit(ctx, task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.Session(ctx)
	if err != nil {
		t.Fatal(err)
	}
	ended := weak.Make(s)
	s.Close()
	for deadline := time.Now().Add(time.Minute); ended.Value() != nil; runtime.GC() {
		if _, err := c.Submit(ctx, task.Spec{Shell: "true"}); err != nil || time.Now().After(deadline) {
			t.Fatalf("the ended session is still in memory (%v)", err)
		}
	}
	runtime.KeepAlive(h)
}
