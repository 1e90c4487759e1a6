package zkserver

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/wire"
)

func TestTimestampsFollowAClockThatIsSetBack(t *testing.T) {
	var ahead atomic.Int64
	versions := map[int]uint8{3: command.LargeMultiVersion} // member 3 runs release 1.3.0
	option := func(cfg *Config) {
		cfg.version = versions[cfg.Ensemble.Number]
		cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	}
	withCluster(t, option, func(r *testCluster) {
		// stampedAhead sets the clocks, writes a znode, and returns how far its timestamp is ahead of the true time.
		stampedAhead := func(path string, clock time.Duration) time.Duration {
			ahead.Store(int64(clock))
			time.Sleep(time.Second)
			r.connect(r.leader(), time.Minute).create(path, wire.FlagPersistent)
			var stamps [4]int64
			for n := 1; n <= 3; n++ {
				var reply wire.StatResponse
				c := r.connect(n, time.Minute)
				if code := c.do(wire.OpExists, &wire.PathWatchRequest{Path: path}, &reply); code != wire.OK {
					r.Fatalf("exists %s on member %d: %v", path, n, code)
				}
				stamps[n] = reply.Stat.Ctime
			}
			if stamps[1] != stamps[2] || stamps[1] != stamps[3] {
				r.Errorf("the members have the timestamps %v for %s", stamps[1:], path)
			}
			return time.Until(time.UnixMilli(stamps[1]))
		}
		restart := func(n int) {
			r.stop(n)
			r.start(n)
			r.settle()
		}
		stampedAhead("/fast", 2*time.Hour)
		if got := stampedAhead("/mixed", 0).Round(time.Hour); got != 2*time.Hour {
			r.Errorf("with an old member, the time is %v ahead, want it held", got)
		}
		delete(versions, 3)
		restart(3)
		if got := stampedAhead("/upgraded", 0); got.Abs() > time.Second {
			r.Errorf("after the upgrade, the time is %v ahead", got)
		}
		restart(1)
		if got := stampedAhead("/skewed", -4*time.Second); got < -3*time.Second {
			r.Errorf("after a small step, the time is %v ahead, want it held", got)
		}
	})
}

func TestSmallClockStepKeepsTheFormatVersion(t *testing.T) {
	var ahead atomic.Int64
	withCluster(t, func(cfg *Config) {
		cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	}, func(r *testCluster) {
		r.connect(1, time.Minute).create("/before", wire.FlagPersistent)
		ahead.Store(int64(-4 * time.Second))
		r.connect(1, time.Minute).create("/after", wire.FlagPersistent)
		time.Sleep(10 * time.Second)
		if got := r.servers[1].node.Version(); got >= command.ClockStepVersion {
			r.Errorf("the format version is %d, which prevents a rollback", got)
		}
	})
}
