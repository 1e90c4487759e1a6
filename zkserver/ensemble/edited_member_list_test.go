package ensemble_test

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// startWithListError starts a member whose disk fails with err when the member stores the version
// of its configured list.
func startWithListError(t *testing.T, err error) (disk *waltest.Disk, log *strings.Builder, stop func() error) {
	disk, log = waltest.New(1), new(strings.Builder)
	disk.Inject(func(op waltest.Op, name string) error {
		if op == waltest.OpSync && strings.HasSuffix(name, "/LIST.tmp") {
			return err
		}
		return nil
	})
	n, _, stop := start(t, ensemble.Config{
		Dir: dir, FS: disk, SegmentBytes: 64 << 10, Log: zerolog.New(log).Level(zerolog.WarnLevel),
		Number: 1, Members: []ensemble.Member{{Number: 1, Address: "zk1:2888"}}, Transport: newRecordingTransport(),
		ListVersion: func() string { return "7" },
	})
	<-n.Ready()
	_ = n.Propose(t.Context(), 0, []byte("a")) // the member may already have stopped
	time.Sleep(2 * time.Second)                // several comparisons
	return disk, log, stop
}

// Regression test: until the server had applied an entry that lists the members, it compared its
// configured list with itself. That could last until the next election.
func TestMembersAreKnownBeforeAnyEntryIsApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := ensemble.Config{
			Dir: dir, FS: waltest.New(1), SegmentBytes: 64 << 10, Transport: newRecordingTransport(),
			Number: 1, Members: []ensemble.Member{{Number: 1, Address: "zk1:2888"}},
		}
		n, _, stop := start(t, cfg)
		<-n.Ready()
		stop()
		cfg.Machine, cfg.Members = newMachine(), []ensemble.Member{{Number: 1, Address: "zk1:2888"}, {Number: 2, Address: "zk2:2888"}}
		n, err := ensemble.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		if got := n.Members(); !slices.Equal(got, cfg.Members[:1]) {
			t.Errorf("members %v", got)
		}
	})
}

func TestListVersionIsStoredOnceDiskHasSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, log, stop := startWithListError(t, syscall.ENOSPC)
		if got := disk.Bytes(dir + "/LIST"); got != nil || strings.Count(log.String(), "\n") != 1 {
			t.Errorf("list %q on a full disk, log:\n%s", got, log)
		}
		disk.Inject(nil)
		time.Sleep(time.Second)
		if got := disk.Bytes(dir + "/LIST"); string(got) != "7" {
			t.Errorf("list %q", got)
		}
		if err := stop(); errors.Is(err, ensemble.ErrDisk) {
			t.Error(err)
		}
	})
}

func TestListSyncFailureStopsMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, stop := startWithListError(t, syscall.EIO)
		if err := stop(); !errors.Is(err, ensemble.ErrDisk) || !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), "/LIST") {
			t.Errorf("ended with %v", err)
		}
	})
}
