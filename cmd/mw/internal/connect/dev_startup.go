package connect

import (
	"context"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/handover"
)

// The server of "mw dev" accepts tasks before its masters and workers are ready. In "mw dev & mw submit", a warning
// about a missing master or worker would therefore be wrong. "mw dev" holds a host lock for that time.

// DevPollInterval is how often the start-up of "mw dev" is checked.
const DevPollInterval = 20 * time.Millisecond

func devStartupLock() string { return "dev is starting for " + cmdline.StateDir() }

// AnnounceDevStartup makes [AwaitDevStartup] block in all processes with the same state directory, until the
// returned function is called.
func AnnounceDevStartup() (finished func()) {
	var locks handover.HostLocks
	locks.TryLock(devStartupLock()) // Only one of two concurrent starts is announced.
	return locks.UnlockAll
}

// AwaitDevStartup waits while this user's "mw dev" is starting. It returns false if ctx is done first.
func AwaitDevStartup(ctx context.Context) bool {
	var locks handover.HostLocks
	for locks.IsHeldElsewhere(devStartupLock()) {
		if async.Sleep(ctx, DevPollInterval) != nil {
			return false
		}
	}
	return true
}
