package wal

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestEachNewDirectoryIsSyncedIntoItsParent(t *testing.T) {
	root := t.TempDir()
	for _, step := range []struct {
		path string
		want []string
	}{
		{"a/b/c", []string{"a/b", "a", "."}},
		{"a/b/d/", []string{"a/b"}},
		{"a/b/c", nil},
		{".", nil},
	} {
		path := step.path
		var synced []string
		err := mkdirAll(root+"/"+path, func(dir string) error {
			rel, err := filepath.Rel(root, dir)
			synced = append(synced, rel)
			return err
		})
		if err != nil || !slices.Equal(synced, step.want) {
			t.Errorf("%s: synced %v, want %v: %v", path, synced, step.want, err)
		}
		if info, err := os.Stat(filepath.Join(root, path)); err != nil || !info.IsDir() {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// Data that WriteSync writes with direct I/O must be visible to readers, even if the old page is
// cached.
func TestWriteSyncIsVisibleToReads(t *testing.T) {
	name := filepath.Join(t.TempDir(), "segment")
	f, err := OS.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	want := make([]byte, 1<<20)
	if err := zeroFill(f, 0, int64(len(want))); err != nil {
		t.Fatal(err)
	}
	if err := OS.Rename(name, name+"-renamed"); err != nil {
		t.Fatal(err)
	}
	off := sector
	for i, size := range []int{sector, sector, 9 * sector, 64 << 10, 64<<10 + sector, 200 << 10, 100, sector} {
		group := bytes.Repeat([]byte{byte(i + 1)}, size)
		if err := f.WriteSync(group, int64(off)); err != nil {
			t.Fatalf("%d bytes at %d: %v", size, off, err)
		}
		copy(want[off:], group)
		off += size
		got := make([]byte, len(want))
		if _, err := f.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes at %d are not read as they were written: %v", size, off-size, err)
		}
	}
}

func TestZeroFillReplacesItsRangeAndNothingElse(t *testing.T) {
	const before = fillStep + 5*sector // initial file size
	for _, r := range []struct{ from, to int }{
		{0, 2 * fillStep}, {sector, 2*fillStep + 3*sector}, {3 * sector, 4 * sector}, {100, fillStep + 200},
		{before, before + sector}, {sector, sector},
	} {
		name, want := filepath.Join(t.TempDir(), "segment"), bytes.Repeat([]byte{7}, before)
		f, err := OS.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.WriteAt(want, 0); err != nil {
			t.Fatal(err)
		}
		if err := zeroFill(f, int64(r.from), int64(r.to)); err != nil {
			t.Fatalf("%+v: %v", r, err)
		}
		want = append(want, make([]byte, max(0, r.to-before))...)
		clear(want[r.from:r.to])
		if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%+v: the file's %d bytes are not the %d that are wanted: %v", r, len(got), len(want), err)
		}
	}
}
