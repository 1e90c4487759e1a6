package progress

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// describe formats the reports on the board.
func describe(b *Board) string {
	var text []string
	for _, p := range b.All() {
		if p.At.IsZero() {
			continue
		}
		text = append(text, fmt.Sprintf("%s/%d %s", p.Task.Short(), p.Attempt, p))
	}
	return strings.Join(text, ", ")
}

func TestBoardKeepsLatestReport(t *testing.T) {
	b := New()
	first, second := b.Begin("task-0000000010", 2), b.Begin("task-0000000009", 1)
	select {
	case <-b.Said():
		t.Error("Said is closed before the first report")
	default:
	}
	first.Say(0.1, "one")
	second.Say(0.5, "")
	first.Say(0.2, "two")
	<-b.Said()
	if got, want := describe(b), "9/1 50%, 10/2 20% two"; got != want {
		t.Errorf("reports = %q, want %q", got, want)
	}
	first.End()
	first.Say(0.3, "too late")
	if got, want := describe(b), "9/1 50%"; got != want {
		t.Errorf("after the end: %q, want %q", got, want)
	}
}

func newSockets(t *testing.T) *Sockets {
	s := NewSockets(fmt.Sprintf("test-%d", os.Getpid()), t.TempDir(), nil, zerolog.New(zerolog.NewTestWriter(t)))
	t.Cleanup(s.Close)
	return s
}

func send(t *testing.T, path string, lines ...string) {
	t.Helper()
	conn, err := net.Dial("unixgram", path)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, line := range lines {
		if _, err := conn.Write([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
}

// Reports sent before a command exits are attributed to it, even if the next command reuses the
// socket immediately.
func TestReusedSocketSeparatesCommands(t *testing.T) {
	b, s := New(), newSockets(t)
	var path string
	for i := range 100 {
		a := b.Begin(task.Seq(i).TaskID(), 1)
		socket := s.Take(a)
		if path != "" && socket.Path != path {
			t.Fatalf("the command has %s, the one before had %s", socket.Path, path)
		}
		path = socket.Path
		if got := describe(b); got != "" {
			t.Fatalf("progress before the first report = %q, want none", got)
		}
		send(t, path, "1/2 half", "nonsense")
		socket.Free()
		if got, want := describe(b), fmt.Sprintf("%d/1 50%% half", i); got != want {
			t.Fatalf("reports = %q, want %q", got, want)
		}
		a.End()
	}
}

func TestReportsAreReadWhileCommandRuns(t *testing.T) {
	b, s := New(), newSockets(t)
	a := b.Begin("task-0000000001", 1)
	socket := s.Take(a)
	other := s.Take(b.Begin("task-0000000002", 1))
	for i := range 200 { // more than the kernel buffers
		send(t, socket.Path, fmt.Sprintf("%d/200", i))
	}
	send(t, other.Path, "1")
	<-b.Said()
	socket.Free()
	other.Free()
	if got, want := describe(b), "1/1 99%, 2/1 100%"; got != want {
		t.Errorf("reports = %q, want %q", got, want)
	}
}

// The socket directory may be deleted by a /tmp cleaner, or left behind by a killed worker.
func TestDeletedSocketsAreRecreated(t *testing.T) {
	b, s := New(), newSockets(t)
	a := b.Begin("task-0000000001", 1)
	socket := s.Take(a)
	socket.Free()
	if err := os.RemoveAll(s.dir); err != nil {
		t.Fatal(err)
	}
	again := s.Take(a)
	send(t, again.Path, "0.1")
	again.Free()
	if got := describe(b); got != "1/1 10%" {
		t.Errorf("reports = %q", got)
	}
	if info, err := os.Stat(s.dir); err != nil || info.Mode().Perm() != 0o711 {
		t.Errorf("the directory is %v, %v", info.Mode(), err)
	}
	if info, err := os.Stat(again.Path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket is %v, %v", info.Mode(), err)
	}
	next := newSockets(t) // the successor of a killed worker
	if socket := next.Take(a); socket == nil || next.dir != s.dir {
		t.Errorf("the next worker has %v in %s", socket, next.dir)
	}
}

// A TMPDIR that is too long for a socket path is skipped.
func TestThePathOfASocketIsShort(t *testing.T) {
	long := t.TempDir() + "/" + strings.Repeat("long", 30)
	if err := os.Mkdir(long, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", long)
	s := newSockets(t)
	if socket := s.Take(nil); socket == nil || !strings.HasPrefix(socket.Path, "/tmp/mw-test-") {
		t.Errorf("the socket is %+v", socket)
	}
}

// A killed worker's socket directory is removed, but similar directories are not.
func TestDeadSocketsAreRemoved(t *testing.T) {
	root, err := os.MkdirTemp("/tmp", "mwdead") // the path from t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(root) })
	for _, name := range []string{"mw-dead", "mw-alive", "mw-new", "mw-files", "other-dead"} {
		dir := filepath.Join(root, name)
		if err := os.Mkdir(dir, 0o711); err != nil {
			t.Fatal(err)
		}
		conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: dir + "/1", Net: "unixgram"})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if name != "mw-alive" {
			conn.Close()
		}
		if name == "mw-files" {
			err = os.WriteFile(dir+"/2", nil, 0o600)
		}
		if name != "mw-new" {
			hourAgo := time.Now().Add(-time.Hour)
			err = errors.Join(err, os.Chtimes(dir, hourAgo, hourAgo))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	removeDead(root)
	left, err := filepath.Glob(root + "/*")
	if want := fmt.Sprintf("[%[1]s/mw-alive %[1]s/mw-files %[1]s/mw-new %[1]s/other-dead]", root); err != nil || fmt.Sprint(left) != want {
		t.Errorf("remaining directories = %s, want %s", left, want)
	}
}
