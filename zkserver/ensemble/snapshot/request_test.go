package snapshot

import (
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble/membership"
	"github.com/mwqueue/mw/zkserver/ensemble/raftlog"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// eager gives a store in which a snapshot is due after each entry, and a function that writes the one that is begun.
func eager(t *testing.T) (snaps *Store, write func()) {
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

// In a standalone server one thread may begin a snapshot while the other waits for requests. The
// machine must not be captured again before that one is written.
func TestRequestWaitsForTheSnapshotUnderWay(t *testing.T) {
	snaps, write := eager(t)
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

// Otherwise a backup of a server that writes snapshots without a pause would never begin.
func TestRequestGoesBeforeASnapshotThatIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		snaps, write := eager(t)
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
