package output

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

const mib = 1 << 20

// A smallDisk is a store with four finished outputs of 1 MiB each, on a simulated disk of 16 MiB
// and 160 inodes. The disk's reserve is 1 MiB and 10 inodes.
type smallDisk struct {
	*Store
	foreign filetree.DiskAmount // used by other programs
	log     bytes.Buffer
}

func newSmallDisk(t *testing.T, total int64) *smallDisk {
	t.Helper()
	d := &smallDisk{}
	root := t.TempDir()
	var err error
	if d.Store, err = Open(Config{Dir: filepath.Join(root, "output"), Limit: 1 << 40, Total: total, Age: time.Hour, Log: zerolog.New(&d.log)}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	d.usageOf = func(string) filetree.DiskUsage {
		files, bytes, _ := measure(root)
		size := filetree.DiskAmount{Bytes: 16 * mib, Inodes: 160}
		return filetree.DiskUsage{Size: size, Free: size.Beyond(d.foreign.Plus(filetree.DiskAmount{Bytes: bytes, Inodes: int64(files)}))}
	}
	for i := range 4 {
		sparseFile(t, d.Path(attemptNumber(i), "stdout"), mib, time.Duration(10-i)*time.Minute)
	}
	return d
}

func attemptNumber(i int) Attempt { return Attempt{"t", task.ID(fmt.Sprintf("task-%010d", i)), 1} }

func sparseFile(t *testing.T, path string, size int64, age time.Duration) {
	t.Helper()
	at := time.Now().Add(-age)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600), os.Truncate(path, size), os.Chtimes(path, at, at)); err != nil {
		t.Fatal(err)
	}
}

// left returns the numbers of the earlier outputs that still exist.
func (d *smallDisk) left() (numbers string) {
	for i := range 4 {
		if _, err := os.Stat(d.Path(attemptNumber(i), "stdout")); err == nil {
			numbers += fmt.Sprint(i)
		}
	}
	return numbers
}

func TestMakeRoomEvictsOnlyIfThatHelps(t *testing.T) {
	for _, tt := range []struct {
		name      string
		foreign   filetree.DiskAmount
		extra     int64
		left, err string
	}{
		{"enough space", filetree.DiskAmount{}, 0, "0123", ""},
		{"full", filetree.DiskAmount{Bytes: 12 * mib}, 0, "23", ""},
		{"few inodes", filetree.DiskAmount{Inodes: 147}, 0, "3", ""},
		{"too much is needed", filetree.DiskAmount{Bytes: 8 * mib}, 8 * mib, "0123", "is full"},
		{"no inodes", filetree.DiskAmount{Inodes: 160}, 0, "0123", "out of inodes"},
	} {
		d := newSmallDisk(t, 1<<30)
		d.foreign = tt.foreign
		err := d.MakeRoom(tt.extra, 0)
		if d.left() != tt.left || (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: outputs %q, error %v; want %q, %q", tt.name, d.left(), err, tt.left, tt.err)
		}
		if logged := strings.Contains(d.log.String(), "deleted the oldest"); logged != (tt.left != "0123") {
			t.Errorf("%s: log %q", tt.name, &d.log)
		}
	}
}

func TestFilesAreKeptOnlyIfTheyFit(t *testing.T) {
	for _, tt := range []struct {
		name                         string
		total, foreign, stdout, size int64
		left, err                    string
	}{
		{"fits", 8 * mib, 0, 0, mib, "0123", ""},
		{"fits after eviction", 8 * mib, 0, 0, 5 * mib, "23", ""},
		{"exceeds the quota", 8 * mib, 0, 0, 2 << 30, "0123", "--output-total"},
		{"exceeds the quota with its stdout", 8 * mib, 0, mib, 7*mib + mib/2, "0123", "--output-total"},
		{"fills the disk", 1 << 30, 4 * mib, 0, 7*mib + mib/2, "123", ""},
	} {
		d := newSmallDisk(t, tt.total)
		d.foreign.Bytes = tt.foreign
		a, dir := attemptNumber(9), filepath.Join(d.cfg.Dir, "..", "scratch")
		ended := d.Begin(a)
		sparseFile(t, d.Path(a, "stdout"), tt.stdout, 0)
		sparseFile(t, filepath.Join(dir, "db.img"), tt.size, 0)
		files, err := d.KeepFiles(t.Context(), a, dir)
		ended()
		d.prune(time.Now())
		_, gone := os.Stat(filepath.Join(d.Path(a, filesStream), "db.img"))
		if kept := tt.err == ""; (err == nil) != kept || (files == 1) != kept || (gone == nil) != kept || !kept && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: %d files, %v; on disk: %v", tt.name, files, err, gone)
		}
		if logged := strings.Contains(d.log.String(), "deleted the oldest"); d.left() != tt.left || logged != (tt.left != "0123") {
			t.Errorf("%s: outputs %q, want %q; log %q", tt.name, d.left(), tt.left, &d.log)
		}
	}
}

// An earlier worker with a larger quota may have left such an entry.
func TestOversizedEntryEvictsNothingElse(t *testing.T) {
	d := newSmallDisk(t, 8*mib)
	sparseFile(t, filepath.Join(d.Path(attemptNumber(9), filesStream), "db.img"), 2<<30, 0)
	if left := d.prune(time.Now()); left != 4*mib || d.left() != "0123" {
		t.Errorf("%d bytes and the outputs %q are left", left, d.left())
	}
	if err := d.Write(attemptNumber(8), "stdout", make([]byte, 9*mib)); err == nil {
		t.Error("Write accepted more than the quota")
	}
}
