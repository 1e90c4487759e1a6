package zkserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// stalled is a test setup in virtual time: a server whose disk is stalled, and two clients.
type stalled struct {
	*zktest.Server
	writer, other *client
	until         time.Time
}

func withStalledDisk(t *testing.T, d time.Duration, test func(*testing.T, *stalled)) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(1)
		s := &stalled{Server: zktest.NewServer(t, zktest.OnDisk(disk), zktest.InMemory)}
		s.writer, s.other = connect(t, s.Server), connect(t, s.Server)
		s.writer.create("/x", "", 0)
		for range 100 {
			s.writer.set("/x", "old")
			synctest.Wait()
		}
		s.until = time.Now().Add(d)
		disk.Inject(func(op waltest.Op, _ string) error {
			if op == waltest.OpSync {
				time.Sleep(time.Until(s.until))
			}
			return nil
		})
		test(t, s)
		time.Sleep(time.Until(s.until) + time.Second) // let the abandoned goroutine exit
	})
}

var setNew = &wire.SetDataRequest{Path: "/x", Data: []byte("new"), Version: -1}

func TestWriteIsAnsweredWhenItIsOnTheDisk(t *testing.T) {
	withStalledDisk(t, time.Second/4, func(t *testing.T, s *stalled) {
		s.writer.set("/x", "new")
		if early := time.Until(s.until); early > 0 {
			t.Errorf("answered %v before the end of its sync", early)
		}
		s.PowerCut()
		s.Restart()
		if got, _, _ := connect(t, s.Server).get("/x", false); got != "new" {
			t.Errorf("/x has %q", got)
		}
	})
}

func TestReadDoesNotWaitForLaterWrite(t *testing.T) {
	withStalledDisk(t, time.Second, func(t *testing.T, s *stalled) {
		c := s.writer
		c.write(append(c.request(wire.OpGetData, &wire.PathWatchRequest{Path: "/x"}), c.request(wire.OpSetData, setNew)...))
		if c.reply(); !time.Now().Before(s.until) {
			t.Error("the read has waited for the disk")
		}
		c.reply()
	})
}

func TestServerReadsAndStopsWhileDiskHangs(t *testing.T) {
	withStalledDisk(t, time.Hour, func(t *testing.T, s *stalled) {
		s.writer.send(wire.OpSetData, setNew)
		synctest.Wait()
		if got, _, _ := s.other.get("/x", false); got != "old" {
			t.Errorf("meanwhile /x has %q", got)
		}
		began := time.Now()
		if s.Stop(); time.Since(began) > time.Minute {
			t.Errorf("shutdown took %v", time.Since(began))
		}
	})
}
