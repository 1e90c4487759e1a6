package machine

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDiskOfMissingDirectoryUsesAncestor(t *testing.T) {
	dir := t.TempDir()
	above, below := DiskOf(dir), DiskOf(filepath.Join(dir, "a", "b"))
	if above == nil || below == nil || above.Size == 0 || below.Size != above.Size {
		t.Errorf("%+v, below it %+v", above, below)
	}
}

func TestHere(t *testing.T) {
	m := Here(t.TempDir())
	if m.Time.IsZero() || m.Disk == nil || m.OpenFiles == 0 {
		t.Errorf("%+v", m)
	}
	if m := Here(""); m.Disk != nil {
		t.Errorf("without data there is a disk: %+v", m.Disk)
	}
}

func TestZone(t *testing.T) {
	link := filepath.Join(t.TempDir(), "localtime")
	for _, row := range []struct{ file, want string }{
		{"", "UTC"}, {"/usr/share/zoneinfo/Europe/Berlin", "Europe/Berlin"}, {"../usr/share/zoneinfo/Etc/UTC", "UTC"}, {"/elsewhere", ""},
	} {
		if _ = os.Remove(link); row.file != "" {
			if err := os.Symlink(row.file, link); err != nil {
				t.Fatal(err)
			}
		}
		if got := zone(link); got != row.want {
			t.Errorf("%q: %q, want %q", row.file, got, row.want)
		}
	}
}
