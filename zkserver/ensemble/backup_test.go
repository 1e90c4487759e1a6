package ensemble_test

import (
	"io"
	"slices"
	"sync"
	"testing"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// contents takes a backup and returns the commands in it.
func contents(t *testing.T, n *ensemble.Node) []string {
	t.Helper()
	b, err := n.Backup(t.Context())
	if err != nil {
		t.Error(err)
		return nil
	}
	defer b.Close()
	var m machine
	if err := m.Restore(b); err != nil {
		t.Error(err)
	}
	return m.list()
}

func TestBackupContainsAppliedCommands(t *testing.T) {
	disk := waltest.New(1)
	n, m, stop := start(t, frequentSnapshots(disk))
	for range 30 { // some iterations trigger a scheduled snapshot
		want := work(t, n, m, 3)
		if got := contents(t, n); !slices.Equal(got, want) {
			t.Fatalf("backup has %d commands, want %d", len(got), len(want))
		}
	}
	if a, b := contents(t, n), contents(t, n); !slices.Equal(a, b) {
		t.Error("two backups of an idle node differ")
	}
	stop()
	if _, err := n.Backup(t.Context()); err == nil {
		t.Error("Backup succeeded on a stopped node")
	}
}

func TestConcurrentBackupsUnderLoad(t *testing.T) {
	n, m, _ := start(t, frequentSnapshots(waltest.New(1)))
	<-n.Ready()
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 10 {
				contents(t, n)
			}
		})
	}
	work(t, n, m, 100)
	all.Wait()
}

func TestNodeStartsFromSeededDirectory(t *testing.T) {
	disk := waltest.New(1)
	n, m, stop := start(t, frequentSnapshots(disk))
	want := work(t, n, m, 10)
	b, err := n.Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	raw, err := io.ReadAll(b)
	if err != nil {
		t.Fatal(err)
	}
	stop()

	seeded := ensemble.Config{Dir: "/seeded", FS: disk, SegmentBytes: 16 << 10}
	if err := ensemble.Seed(seeded, b.Time, rawState(raw)); err != nil {
		t.Fatal(err)
	}
	if err := ensemble.Seed(seeded, b.Time, rawState(raw)); err == nil {
		t.Error("a directory was seeded twice")
	}
	for range 2 {
		n, m, stop = start(t, seeded)
		<-n.Ready()
		if got := m.list(); !slices.Equal(got, want) {
			t.Fatalf("the seeded node begins with %d commands, want %d", len(got), len(want))
		}
		want = work(t, n, m, 5)
		stop()
	}
}

// rawState is an io.WriterTo for an encoded state.
type rawState []byte

func (w rawState) WriteTo(dst io.Writer) (int64, error) {
	n, err := dst.Write(w)
	return int64(n), err
}
