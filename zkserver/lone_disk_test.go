package zkserver_test

import (
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// withLoneWrites runs a test in virtual time, with a client whose next set of /x is a lone write.
func withLoneWrites(t *testing.T, test func(*testing.T, *zktest.Server, *waltest.Disk, *client)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2)) // a server with more has none
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(1)
		s := zktest.NewServer(t, zktest.OnDisk(disk), zktest.InMemory)
		var lone atomic.Bool
		disk.Inject(func(waltest.Op, string) error {
			if strings.Contains(string(debug.Stack()), "readLoop") {
				lone.Store(true)
			}
			return nil
		})
		c := connect(t, s)
		c.create("/x", "", 0)
		for i := range 100 {
			c.set("/x", strconv.Itoa(i))
			synctest.Wait()
		}
		if !lone.Load() {
			t.Fatal("the connection's reader has made none of 100 writes")
		}
		test(t, s, disk, c)
	})
}

func TestLoneWriteOutlastsAPowerCut(t *testing.T) {
	withLoneWrites(t, func(t *testing.T, s *zktest.Server, _ *waltest.Disk, c *client) {
		c.set("/x", "last")
		s.PowerCut()
		s.Restart()
		if got, _, _ := connect(t, s).get("/x", false); got != "last" {
			t.Errorf("/x has %q", got)
		}
	})
}

func TestServerReadsAndEndsWhileALoneWriteHangs(t *testing.T) {
	withLoneWrites(t, func(t *testing.T, s *zktest.Server, disk *waltest.Disk, c *client) {
		other := connect(t, s)
		synctest.Wait()
		back := time.Now().Add(time.Hour)
		disk.Inject(func(waltest.Op, string) error {
			time.Sleep(time.Until(back))
			return nil
		})
		c.send(wire.OpSetData, &wire.SetDataRequest{Path: "/x", Data: []byte("hangs"), Version: -1})
		synctest.Wait()
		if got, _, _ := other.get("/x", false); got != "99" {
			t.Errorf("meanwhile /x has %q", got)
		}
		began := time.Now()
		if s.Stop(); time.Since(began) > time.Minute {
			t.Errorf("the server has ended after %v", time.Since(began))
		}
		time.Sleep(time.Until(back) + time.Second) // what was left behind ends
	})
}
