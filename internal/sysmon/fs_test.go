package sysmon

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFSAnswersAsOrdinaryCallsDo(t *testing.T) {
	dir := t.TempDir()
	for name, fs := range map[string]FS{"ordinary": {}, "of the directory": FSOf(dir), "of nothing": FSOf(filepath.Join(dir, "none"))} {
		f, err := os.Create(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		path := PathOf(f.Name())
		var got, want unix.Stat_t
		if err := unix.Fstat(int(f.Fd()), &want); err != nil {
			t.Fatal(err)
		}
		if err := fs.Fstat(int(f.Fd()), &got); err != nil || got != want || !path.Exists() {
			t.Errorf("%s: Fstat = %+v, %v, want %+v; exists: %t", name, got, err, want, path.Exists())
		}
		if err := os.Remove(f.Name()); err != nil {
			t.Fatal(err)
		}
		if err := fs.Fstat(int(f.Fd()), &got); err != nil || got.Nlink != 0 || path.Exists() {
			t.Errorf("%s: removed, it has %d links, %v; exists: %t", name, got.Nlink, err, path.Exists())
		}
		if err := fs.Fstat(-1, &got); err != unix.EBADF {
			t.Errorf("%s: Fstat of no file: %v", name, err)
		}
	}
}
