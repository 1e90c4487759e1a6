package apache

import (
	"os"
	"path/filepath"
	"testing"
)

// A follower that joins after the election receives a snapshot with the epoch's first zxid.
func TestElectionSnapshotCountsOnlyAfterAWrite(t *testing.T) {
	const election = 0x1_0000_0000
	unwritten, err := readSnapshot("testdata/version-2/snapshot.0")
	if err != nil {
		t.Fatal(err)
	}
	written, err := Read("testdata", "")
	if err != nil {
		t.Fatal(err)
	}
	for want, state := range map[int64]*State{0: unwritten, election: written} {
		dir := t.TempDir()
		state.Zxid = election
		if _, err := Write(dir, state); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(filepath.Join(dir, versionDir, "log.100000000")); err != nil {
			t.Fatal(err)
		}
		if got, err := LastZxid(dir); got != want || err != nil {
			t.Errorf("got %#x, %v; want %#x", got, err, want)
		}
	}
}
