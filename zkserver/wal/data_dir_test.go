package wal_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

func TestForeignDirectoryIsRefusedUntouched(t *testing.T) {
	for _, name := range []string{"notes.txt", "draft.tmp", "LOCKS", ".hidden", "1.log", "000000000000000A.log.tmp", "x.snap"} {
		path := t.TempDir()
		file := filepath.Join(path, name)
		if err := os.WriteFile(file, []byte("theirs"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := wal.Open(wal.Options{Dir: path, SegmentBytes: 8 << 10})
		if !errors.Is(err, wal.ErrForeign) || strings.Contains(err.Error(), "\n") ||
			!strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: open = %v", name, err)
		}
		names, _ := wal.OS.ReadDir(path)
		if b, err := os.ReadFile(file); err != nil || string(b) != "theirs" || len(names) != 1 {
			t.Errorf("%s: left %q, %v and files %v", name, b, err, names)
		}
	}
}

func TestUnrelatedFilesAreKept(t *testing.T) {
	disk := waltest.New(1)
	open(t, smallOptions(disk)).Close()
	theirs := []string{"draft.tmp", "1.spare", "0000000000000001.log.tmp.tmp", "000000000000000A.spare", "x.snap.tmp"}
	for _, name := range theirs {
		disk.SetBytes(dir+"/"+name, []byte("theirs"))
	}
	halfMade := []string{
		"IDENTITY.tmp", "WATERMARK.tmp", "0000000000000001.log.tmp", "0000000000000001.spare.tmp",
		"0000000000000001-0000000000000001.snap.tmp",
	}
	for _, name := range halfMade {
		disk.SetBytes(dir+"/"+name, []byte("ours"))
	}
	open(t, smallOptions(disk))
	for _, name := range theirs {
		if string(disk.Bytes(dir+"/"+name)) != "theirs" {
			t.Errorf("%s is gone", name)
		}
	}
	for _, name := range halfMade {
		if disk.Bytes(dir+"/"+name) != nil {
			t.Errorf("%s is still there", name)
		}
	}
}

func TestLostAndFoundIsAllowed(t *testing.T) {
	disk := waltest.New(1)
	disk.SetBytes(dir+"/lost+found", nil)
	open(t, smallOptions(disk))
}

// The first Open is interrupted at every call that modifies the disk. The next Open must succeed.
func TestOpenRecoversFromInterruptedFirstStart(t *testing.T) {
	for calls := 0; ; calls++ {
		disk := waltest.New(uint64(calls))
		left := calls
		disk.Inject(func(waltest.Op, string) error {
			if left--; left < 0 {
				return waltest.ErrPowerCut
			}
			return nil
		})
		l, err := wal.Open(smallOptions(disk))
		if err == nil {
			l.Close()
			break
		}
		for _, next := range []*waltest.Disk{disk.Kill(), disk.PowerCut()} {
			next.SetBytes(dir+"/LOCK", nil) // the real file system leaves the lock file behind
			l, err := wal.Open(smallOptions(next))
			if err != nil {
				t.Fatalf("after %d calls: %v", calls, err)
			}
			appendEach(t, l, 1, 1, 3)
			l.Close()
		}
	}
}

func TestSetIdentityIsAtomic(t *testing.T) {
	for calls := range 8 {
		disk := waltest.New(uint64(calls))
		options := wal.Options{Dir: "/data", FS: disk, SegmentBytes: 64 << 10, Identity: func() []byte { return []byte("old\n") }}
		log, err := wal.Open(options)
		if err != nil {
			t.Fatal(err)
		}
		left := calls
		disk.Inject(func(waltest.Op, string) error {
			if left--; left < 0 {
				return waltest.ErrPowerCut
			}
			return nil
		})
		err = log.SetIdentity([]byte("new\n"))
		if err == nil && string(log.Identity()) != "new\n" {
			t.Errorf("identity is %q", log.Identity())
		}
		if err != nil && !errors.Is(err, wal.ErrFailed) {
			t.Errorf("error %v", err)
		}
		options.FS = disk.PowerCut()
		log, openErr := wal.Open(options)
		if openErr != nil {
			t.Fatal(openErr)
		}
		if got := string(log.Identity()); got != "new\n" && (err == nil || got != "old\n") {
			t.Errorf("after %d calls and %v: identity is %q", calls, err, got)
		}
		log.Close()
	}
}

func TestDirectoryIsOpenedOnce(t *testing.T) {
	o := wal.Options{Dir: t.TempDir(), SegmentBytes: 8 << 10}
	l := open(t, o)
	_, err := wal.Open(o)
	if !errors.Is(err, wal.ErrLocked) || !strings.Contains(err.Error(), o.Dir) {
		t.Errorf("second open = %v", err)
	}
	t.Log(err)
	l.Close()
	open(t, o)
}

func TestOtherFormatIsRefused(t *testing.T) {
	o := wal.Options{Dir: t.TempDir(), SegmentBytes: 8 << 10}
	open(t, o).Close()
	name := filepath.Join(o.Dir, "IDENTITY")
	if err := os.WriteFile(name, []byte("mw data directory, format 7\nsomething else\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := wal.Open(o)
	if !errors.Is(err, wal.ErrVersion) || strings.Contains(err.Error(), "\n") || !strings.Contains(err.Error(), o.Dir) {
		t.Errorf("open = %v", err)
	}
	t.Log(err)
}

func TestLostFilesAreNoticed(t *testing.T) {
	for _, lost := range []string{"IDENTITY", "0000000000000001.log", "0000000000000002.log", "0000000000000003.log"} {
		disk := waltest.New(1)
		l := open(t, smallOptions(disk))
		appendEach(t, l, 1, 1, 40)
		l.Close()
		if err := disk.Remove(dir + "/" + lost); err != nil {
			t.Fatal(err)
		}
		l, err := wal.Open(smallOptions(disk.Clone()))
		switch {
		// Losing the first segment looks like a compaction. The log's caller detects the loss,
		// because no snapshot covers the missing entries.
		case lost == "0000000000000001.log":
			if base, _ := l.Bounds(); err != nil || base == 0 {
				t.Errorf("without %s: base = %d, %v", lost, base, err)
			}
		case !errors.Is(err, wal.ErrDamaged):
			t.Errorf("without %s: %v", lost, err)
		}
	}
}

func TestUnusableDirectoryIsNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{file, filepath.Join(file, "data"), "/proc/mw"} {
		_, err := wal.Open(wal.Options{Dir: path})
		if err == nil || !strings.Contains(err.Error(), path) || strings.Contains(err.Error(), "\n") {
			t.Errorf("open %s = %v", path, err)
		}
		t.Log(err)
	}
}

func TestIdentityIsKept(t *testing.T) {
	o := smallOptions(waltest.New(1))
	o.Identity = func() []byte { return []byte("member 7\n") }
	l := open(t, o)
	l.Close()
	o.Identity = func() []byte { t.Error("Identity was called for an existing directory"); return nil }
	if got := string(open(t, o).Identity()); got != "member 7\n" {
		t.Errorf("identity = %q", got)
	}
}
