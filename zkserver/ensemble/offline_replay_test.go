package ensemble_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// TestReplayMatchesRestartAndIsReadOnly replays a node's directory after a clean stop, a kill and a
// power cut, with and without snapshots.
func TestReplayMatchesRestartAndIsReadOnly(t *testing.T) {
	stops := map[string]func(*waltest.Disk, func() error) *waltest.Disk{
		"clean stop": func(d *waltest.Disk, stop func() error) *waltest.Disk { stop(); return d },
		"killed":     func(d *waltest.Disk, _ func() error) *waltest.Disk { return d.Kill() },
		"power cut":  func(d *waltest.Disk, _ func() error) *waltest.Disk { return d.PowerCut() },
	}
	for name, end := range stops {
		for _, count := range []int{0, 5, 70} {
			disk := waltest.New(uint64(count))
			n, m, stop := start(t, frequentSnapshots(disk))
			acknowledged := work(t, n, m, count)
			disk = end(disk, stop)
			before := files(t, disk)

			replayed := newMachine()
			cfg := frequentSnapshots(disk)
			cfg.Machine = replayed
			ms, err := ensemble.Replay(t.Context(), cfg)
			if err != nil {
				t.Fatalf("%s, %d commands: %v", name, count, err)
			}
			if count > 0 && ms == 0 {
				t.Errorf("%s: no time", name)
			}
			for file, b := range files(t, disk) {
				if !bytes.Equal(before[file], b) {
					t.Errorf("%s, %d commands: %s was changed", name, count, file)
				}
				delete(before, file)
			}
			if len(before) > 0 {
				t.Errorf("%s: %d files are gone", name, len(before))
			}
			if got := replayed.list(); len(got) < len(acknowledged) || !slices.Equal(got[:len(acknowledged)], acknowledged) {
				t.Errorf("%s: %d commands, want %d", name, len(got), len(acknowledged))
			}

			again, there, _ := start(t, frequentSnapshots(disk))
			<-again.Ready()
			if got, want := replayed.list(), there.list(); !slices.Equal(got, want) {
				t.Errorf("%s: %d commands, a start has %d", name, len(got), len(want))
			}
			again.Close()
		}
	}
}

// files returns the contents of the data directory, except for the lock file.
func files(t *testing.T, disk *waltest.Disk) map[string][]byte {
	t.Helper()
	names, err := disk.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]byte{}
	for _, name := range names {
		if name != "LOCK" {
			all[name] = bytes.Clone(disk.Bytes(dir + "/" + name))
		}
	}
	return all
}

func TestReplayRefusesADirectoryInUseOrNew(t *testing.T) {
	used := t.TempDir()
	start(t, ensemble.Config{Dir: used, SegmentBytes: 64 << 10})
	for name, dir := range map[string]string{"in use": used, "new": t.TempDir()} {
		if _, err := ensemble.Replay(t.Context(), ensemble.Config{Dir: dir, Machine: newMachine()}); err == nil {
			t.Errorf("a directory %s was read", name)
		}
	}
}

// Replay must handle a log that contains an entry that upgrades the format version.
func TestReplayReadsTheLogOfALaterVersion(t *testing.T) {
	disk := waltest.New(1)
	cfg := frequentSnapshots(disk)
	cfg.Version = 2
	n, m, _ := start(t, cfg)
	work(t, n, m, 5)
	cfg = frequentSnapshots(disk.Kill())
	cfg.Version, cfg.Machine = 2, newMachine()
	if _, err := ensemble.Replay(t.Context(), cfg); err != nil {
		t.Error(err)
	}
	if n.Version() != 2 {
		t.Errorf("the node writes version %d", n.Version())
	}
}
