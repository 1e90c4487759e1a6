package zkserver_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// Another file fills a 24 MiB file system. Until that file is removed, writes are rejected and
// reads are served. No acknowledged write is lost.
func TestRealDiskThatFillsLosesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=24m"); err != nil {
		t.Skipf("mounting a tmpfs requires root: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
	s := zktest.NewServer(t, func(cfg *zkserver.Config) {
		cfg.Dir, cfg.SegmentBytes, cfg.SnapshotBytes = filepath.Join(dir, "data"), 2<<20, 4<<20
	})
	t.Cleanup(s.Stop) // runs before the unmount
	c := connect(t, s)
	c.create("/good", "", 0)
	filler := filepath.Join(dir, "filler")
	acked := 0
	write := func() wire.Code {
		q := wire.SetDataRequest{Path: "/good", Version: -1, Data: append([]byte(strconv.Itoa(acked+1)+"\n"), make([]byte, 100_000)...)}
		code := c.do(wire.OpSetData, &q, nil).Err
		if code == wire.OK {
			acked++
		}
		return code
	}
	for range 3 {
		fillFile(t, filler)
		eventually(t, "writes are refused", func() bool { return write() == wire.OperationTimeout })
		if data, _, code := c.get("/good", false); code != wire.OK || len(data) < 100_000 {
			t.Errorf("read on a full disk: %d bytes, %v", len(data), code)
		}
		if err := os.Remove(filler); err != nil {
			t.Fatal(err)
		}
		eventually(t, "writes are accepted again", func() bool { return write() == wire.OK })
	}
	s.Restart()
	data, _, _ := connect(t, s).get("/good", false)
	if want := strconv.Itoa(acked) + "\n"; len(data) < len(want) || data[:len(want)] != want {
		t.Errorf("%d writes were acknowledged, after a restart there are %q", acked, data[:min(len(data), 10)])
	}
}

// fillFile appends to a file until the disk is full.
func fillFile(t *testing.T, name string) {
	t.Helper()
	f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for err == nil {
		_, err = f.Write(make([]byte, 64<<10))
	}
}

// Each of three members has its own file system. When the leader's disk fills, only its own
// clients' writes are rejected.
func TestRealFullDiskAffectsOnlyItsMember(t *testing.T) {
	t.Parallel()
	mount := func() string {
		dir := t.TempDir()
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=24m"); err != nil {
			t.Skipf("mounting a tmpfs requires root: %v", err)
		}
		t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
		return dir
	}
	e := zktest.NewEnsemble(t, 3, func(cfg *zkserver.Config) {
		cfg.Dir, cfg.SegmentBytes, cfg.SnapshotBytes = filepath.Join(mount(), "data"), 2<<20, 4<<20
	})
	t.Cleanup(func() { // runs before the unmounts
		for _, s := range e.Servers() {
			s.Stop()
		}
	})
	at := map[*zktest.Server]*zk.Conn{}
	for _, s := range e.Servers() {
		at[s] = goClient(t, s)
	}
	leader := e.Leader()
	eventually(t, "the ensemble serves clients", func() bool {
		_, err := at[leader].Create("/good", nil, 0, zk.WorldACL(zk.PermAll))
		return err == nil || errors.Is(err, zk.ErrNodeExists)
	})
	write := func(s *zktest.Server) error {
		_, err := at[s].Set("/good", make([]byte, 100_000), -1)
		return err
	}
	for range 2 {
		full := e.Leader()
		filler := filepath.Join(filepath.Dir(full.Dir()), "filler")
		eventually(t, "the leader's client is refused", func() bool {
			fillFile(t, filler)
			err := write(full)
			return err != nil && strings.Contains(err.Error(), strconv.Itoa(int(wire.OperationTimeout)))
		})
		eventually(t, "another member leads", func() bool {
			fillFile(t, filler) // A snapshot can free space, and the leader then has no reason to step down.
			_ = write(full)
			return e.Leader() != full
		})
		for s := range at {
			if s != full {
				eventually(t, "others are served", func() bool { return write(s) == nil })
			}
		}
		if err := os.Remove(filler); err != nil {
			t.Fatal(err)
		}
		for s := range at {
			eventually(t, "all are served again", func() bool { return write(s) == nil })
		}
	}
}
