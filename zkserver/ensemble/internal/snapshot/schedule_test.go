package snapshot

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// newEagerStore returns a Store in which a snapshot is due after every entry. It also returns a
// function that writes the pending snapshot.
func newEagerStore(t *testing.T) (snaps *Store, write func()) {
	log, err := wal.Open(wal.Options{Dir: "/data", FS: waltest.New(1), SegmentBytes: 16 << 10, Identity: membership.NewStandalone().Encode})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	snaps = NewStore(raftlog.New(log, 0), noMembers, 1, 1<<40, zerolog.Nop())
	return snaps, func() {
		t.Helper()
		if err := snaps.Turn(t.Context(), <-snaps.Work); err != nil {
			t.Fatal(err)
		}
		<-snaps.Idle
	}
}

// In a standalone server, the writer goroutine may start a snapshot while the helper goroutine
// waits for requests. The machine must not be captured again until that snapshot is written.
func TestRequestWaitsForSnapshotInProgress(t *testing.T) {
	snaps, write := newEagerStore(t)
	m, later, done := emptyMachine{}, Position{Index: 6, Term: 1}, make(chan result, 1)

	snaps.Applied(Position{Index: 5, Term: 1}, 0, m)
	snaps.Serve(request{done: done}, later, m)
	write()
	if len(done) > 0 || snaps.Requests() != nil {
		t.Fatal("the request was answered with an older snapshot, or another one may replace it")
	}
	snaps.Retry(later, m)
	write()
	if got := <-done; got.err != nil || got.id.Index != later.Index {
		t.Errorf("the request got snapshot %d, %v, want %d", got.id.Index, got.err, later.Index)
	}
}

// A requested snapshot must take priority. Otherwise a backup would starve on a server that writes
// scheduled snapshots continuously.
func TestRequestPrecedesScheduledSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		snaps, write := newEagerStore(t)
		m, later := emptyMachine{}, Position{Index: 6, Term: 1}
		snaps.Applied(Position{Index: 5, Term: 1}, 0, m)
		go func() {
			if id, err := snaps.Request(t.Context(), 0); err != nil || id.Index != later.Index {
				t.Errorf("the request got snapshot %d, %v, want %d", id.Index, err, later.Index)
			}
		}()
		synctest.Wait()
		write()
		if snaps.Applied(later, 0, m); snaps.Requests() == nil {
			t.Fatal("the next snapshot was begun while a request waits")
		}
		snaps.Serve(<-snaps.Requests(), later, m)
		write()
		synctest.Wait()
	})
}

// Regression test: if the leader's disk was full when a new member needed a snapshot, the leader
// did not retry, and the member had to wait for the next scheduled snapshot.
func TestRequiredSnapshotIsRetriedAfterFullDisk(t *testing.T) {
	disk := waltest.New(1)
	log, err := wal.Open(wal.Options{Dir: "/data", FS: disk, SegmentBytes: 16 << 10, Identity: membership.NewStandalone().Encode})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	s := raftlog.New(log, 0)
	snaps := NewStore(s, noMembers, 1<<40, 1<<40, zerolog.Nop())
	at, m := Position{Index: 5, Term: 1}, emptyMachine{}
	write := func() {
		t.Helper()
		if len(snaps.Work) == 0 {
			t.Fatal("no snapshot was started")
		}
		if err := snaps.Turn(t.Context(), <-snaps.Work); err != nil {
			t.Fatal(err)
		}
		<-snaps.Idle
		snaps.Retry(at, m)
	}

	disk.SetCapacity(disk.Used())
	snaps.required = at.Index
	snaps.Applied(at, 0, m)
	write()
	if len(snaps.Work) > 0 {
		t.Fatal("a snapshot was retried without backoff after a full disk")
	}
	for _, want := range []int{1, 2, 4, 8, 16, 32, 60, 60} {
		seconds := 0
		for ; len(snaps.Idle) == 0; seconds++ {
			snaps.Tick()
		}
		if seconds != want {
			t.Errorf("tried again after %d s, want %d", seconds, want)
		}
		<-snaps.Idle
		snaps.Retry(at, m)
		write()
	}
	disk.SetCapacity(0)
	for range maxRetry {
		snaps.Tick()
	}
	if len(snaps.Idle) == 0 {
		t.Fatal("the required snapshot was not retried")
	}
	<-snaps.Idle
	snaps.Retry(at, m)
	write()
	if got := s.SnapshotIndex(); got != at.Index || snaps.isRequired() {
		t.Errorf("got a snapshot at index %d, but index %d is required", got, snaps.required)
	}
}

type emptyMachine struct{}

func (emptyMachine) Capture() io.WriterTo { return bytes.NewReader(nil) }
