package worker

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/attempts"
	"golang.org/x/sys/unix"
)

func testDirectory(t *testing.T) *directory {
	t.Helper()
	d, err := openDirectory(Config{Dir: t.TempDir()}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.close)
	return d
}

// A worker may serve several clusters over time, so their tree IDs must differ.
func TestTreeIDsAreDistinct(t *testing.T) {
	made := time.UnixMilli(1767225600000)
	names := make(map[string]bool)
	for _, stat := range []coordinator.Stat{
		{Czxid: 3, Ctime: made},
		{Czxid: 3, Ctime: made.Add(time.Hour)}, // another ensemble
		{Czxid: 9, Ctime: made},                // another chroot in the same ensemble
	} {
		names[attempts.TreeID(stat)] = true
	}
	if len(names) != 3 {
		t.Errorf("names = %v", names)
	}
}

func TestUnrelatedDirectoryIsRejectedAndUntouched(t *testing.T) {
	dir := t.TempDir()
	theirs := filepath.Join(dir, "scratch", "thesis.tex")
	for _, path := range []string{theirs, filepath.Join(dir, "letters")} {
		if err := os.MkdirAll(path, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := openDirectory(Config{Dir: dir}, nil); err == nil || !strings.Contains(err.Error(), "letters") {
		t.Errorf("openDirectory with an unrelated file = %v, want an error that names the file", err)
	}
	if err := os.Remove(filepath.Join(dir, "letters")); err != nil {
		t.Fatal(err)
	}
	left := filepath.Join(dir, "scratch", "task-0000000007.2")
	if err := os.Mkdir(left, 0o700); err != nil {
		t.Fatal(err)
	}
	d, err := openDirectory(Config{Dir: dir}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer d.close()
	if _, err := os.Stat(theirs); err != nil {
		t.Errorf("unrelated file was removed: %v", err)
	}
	if _, err := os.Stat(left); !os.IsNotExist(err) {
		t.Errorf("stale scratch directory was not removed: %v", err)
	}
}

func TestWorkerDirectoryMayContainExtraFiles(t *testing.T) {
	dir := t.TempDir()
	d, err := openDirectory(Config{Dir: dir}, nil)
	if err != nil {
		t.Fatal(err)
	}
	d.close()
	for _, name := range []string{"instances.new", "NOTES"} { // one file left by a crash, and one by an operator
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if d, err = openDirectory(Config{Dir: dir}, nil); err != nil {
		t.Fatal(err)
	}
	d.close()
}

func TestScratchIsRemovedRecursively(t *testing.T) {
	d := testDirectory(t)
	s := mustTakeScratch(t, d)
	if err := os.MkdirAll(filepath.Join(s.path, "a/b"), 0o700); err != nil {
		t.Fatal(err)
	}
	d.removeScratch(s)
	if _, err := os.Stat(s.path); !os.IsNotExist(err) {
		t.Errorf("scratch directory: %v", err)
	}
}

func mustTakeScratch(t *testing.T, d *directory) *scratch {
	t.Helper()
	s, err := d.takeScratch(d.runAs)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestScratchIsReusedOnlyIfPristine(t *testing.T) {
	changes := map[string]func(dir string) error{
		"empty":   func(string) error { return nil },
		"file":    func(dir string) error { return os.WriteFile(filepath.Join(dir, ".hidden"), nil, 0o600) },
		"mode":    func(dir string) error { return os.Chmod(dir, 0o755) },
		"gone":    os.Remove,
		"a link":  func(dir string) error { return errors.Join(os.Remove(dir), os.Symlink(t.TempDir(), dir)) },
		"another": func(dir string) error { return errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700)) },
	}
	if os.Geteuid() == 0 {
		changes["owner"] = func(dir string) error { return os.Chown(dir, 1, 1) }
	}
	for name, change := range changes {
		d := testDirectory(t)
		first := mustTakeScratch(t, d)
		if err := change(first.path); err != nil {
			t.Fatal(err)
		}
		if got := first.isPristine(); got != (name == "empty") {
			t.Errorf("%s: isPristine = %t", name, got)
		}
		d.removeScratch(first)
	}
}

// A new file must be detected even when isPristine relies on the ctime instead of listing the
// directory.
func TestNewFileInOldScratchIsDetected(t *testing.T) {
	d := testDirectory(t)
	s := mustTakeScratch(t, d)
	for s.isPristine() && !s.ctimeReliable { // takes about clockTick
		runtime.Gosched()
	}
	if err := os.WriteFile(filepath.Join(s.path, "left"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if s.isPristine() {
		t.Error("isPristine = true with a file in the directory")
	}
	if err := os.Remove(filepath.Join(s.path, "left")); err != nil {
		t.Fatal(err)
	}
	if !s.isPristine() {
		t.Error("isPristine = false after the file was removed")
	}
}

// An operator may delete idle scratch directories while the worker runs.
func TestSpareScratchMayBeRemoved(t *testing.T) {
	d := testDirectory(t)
	first := mustTakeScratch(t, d)
	d.pool.add(first)
	if second := mustTakeScratch(t, d); second != first {
		t.Errorf("the second command gets %s, not %s", second.path, first.path)
	}
	d.pool.add(first)
	if err := os.RemoveAll(filepath.Dir(first.path)); err != nil {
		t.Fatal(err)
	}
	if third := mustTakeScratch(t, d); third == first || !third.isPristine() {
		t.Errorf("the third command gets %s, which is gone", third.path)
	}
}

func TestScratchOfAKilledWorkerIsRemoved(t *testing.T) {
	d := testDirectory(t)
	s := mustTakeScratch(t, d)
	d.clearScratch()
	if _, err := os.Stat(s.path); !os.IsNotExist(err) {
		t.Errorf("scratch directory: %v", err)
	}
}

// Moving a parent does not change the scratch directory's own ctime.
func TestScratchIsNotReusedAfterParentMoves(t *testing.T) {
	d := testDirectory(t)
	s := mustTakeScratch(t, d)
	for s.isPristine() && !s.ctimeReliable { // takes about clockTick
		runtime.Gosched()
	}
	if err := os.Rename(d.path, d.path+".moved"); err != nil {
		t.Fatal(err)
	}
	s.checked = s.checked.Add(-recheckInterval)
	d.returnScratch(s)
	if err := d.makeScratchRoot(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(mustTakeScratch(t, d).path); err != nil {
		t.Error(err)
	}
}

// With whole-second timestamps, the ctime does not reveal a second change within the same second.
func TestCoarseCtimeIsUnreliable(t *testing.T) {
	for _, tt := range []struct {
		changed unix.Timespec
		ago     time.Duration
		want    bool
	}{
		{unix.Timespec{Sec: 1, Nsec: 5}, time.Second, true},
		{unix.Timespec{Sec: 1, Nsec: 5}, time.Millisecond, false},
		{unix.Timespec{Sec: 1}, time.Second, false},
	} {
		if got := isCtimeReliable(tt.changed, tt.ago); got != tt.want {
			t.Errorf("%v, seen %v ago: %t", tt.changed, tt.ago, got)
		}
	}
}
