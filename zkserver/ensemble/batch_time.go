package ensemble

import (
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
)

// maxClockHold is how far the leader's clock may be behind the log before the log's time follows it. A
// smaller difference, such as the skew between two leaders, makes the time stand still instead.
const maxClockHold = 5 * time.Second

// A batchClock decides the times of batches. Earlier format versions never let the time decrease. All members
// must compute the same time, so the rule depends only on the log.
type batchClock struct {
	now         func() time.Time // see Config.Now
	stepVersion uint8            // see Config.StepVersion
	applied     atomic.Int64     // the time of the last applied batch
	log         zerolog.Logger
}

// next returns the time of a batch, given the time of the previous batch, the time that the leader has
// proposed, and the format version.
func (c *batchClock) next(previous, proposed int64, version uint8) int64 {
	followsClock := c.stepVersion != 0 && version >= c.stepVersion
	if followsClock && isSetBack(previous, proposed) {
		return proposed
	}
	return max(previous, proposed)
}

// neededVersion returns the format version that lets the log follow this member's clock, or 0 if every
// version does. Upgrading only on demand keeps a rollback possible for all other ensembles.
func (c *batchClock) neededVersion() uint8 {
	if c.stepVersion != 0 && isSetBack(c.applied.Load(), c.now().UnixMilli()) {
		return c.stepVersion
	}
	return 0
}

// warnIfCause tells the operator if this member's clock is the reason for an upgrade to the given format version.
func (c *batchClock) warnIfCause(version uint8) {
	if version == c.neededVersion() {
		c.log.Warn().Uint8("version", version).Msg("the clock is behind the data; upgrading the data format, which prevents a rollback to 1.3.0")
	}
}

func isSetBack(previous, now int64) bool { return previous-now > maxClockHold.Milliseconds() }
