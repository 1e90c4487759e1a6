package zkserver_test

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestStandaloneServerWarnsWhenAClockStepPreventsARollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ahead, warnings atomic.Int64
		count := zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
			if strings.Contains(message, "prevents a rollback") {
				warnings.Add(1)
			}
		})
		c := connect(t, zktest.NewServer(t, zktest.InMemory, func(cfg *zkserver.Config) {
			cfg.Log = zerolog.New(io.Discard).Level(zerolog.WarnLevel).Hook(count)
			cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		}))
		c.create("/a", "", 0)
		for _, test := range []struct {
			clock, timestamp time.Duration // relative to the true time
			warnings         int64
		}{
			{-4 * time.Second, 0, 0},
			{-time.Hour, -time.Hour, 1},
			{-2 * time.Hour, -2 * time.Hour, 1},
		} {
			ahead.Store(int64(test.clock))
			timestamp := time.Until(time.UnixMilli(c.set("/a", "").Mtime)).Round(time.Second)
			if n := warnings.Load(); timestamp != test.timestamp || n != test.warnings {
				t.Errorf("clock %v: timestamp %v after %d warnings, want %v after %d", test.clock, timestamp, n, test.timestamp, test.warnings)
			}
		}
	})
}
