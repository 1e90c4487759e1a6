package master

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
)

// A standby replaces a silent master in two steps:
//
//  1. Heartbeats on a direct connection stop. They cost no write, but their absence does not show which side
//     has the problem.
//  2. The standby creates challengePath, and the master does not delete it in time, although the standby's own
//     requests succeed. So leadership moves only from a master that cannot use the servers to a master that can.
//
// A short session timeout cannot do this job. Apache ZooKeeper needs up to 6 s to expire its shortest default
// session, and a slow server would expire the sessions of all masters.
const challengePath = "/challenge"

const (
	heartbeatInterval = 500 * time.Millisecond

	// maxMissedHeartbeats and challengeTime add up to more than the 3 s that a healthy master needs to
	// leave a silent server.
	maxMissedHeartbeats = 5
	challengeTime       = time.Second
	challengePoll       = 100 * time.Millisecond

	// A standby that is delayed for stallTime starts its count again, because the same cause may have
	// delayed the master.
	stallTime = 500 * time.Millisecond

	// After a delay of outageTime, the master has recoveryTime to reconnect.
	outageTime   = 2 * time.Second
	recoveryTime = 5 * time.Second

	// writeTimes is the least time for a challenge, as a multiple of the time that its creation took.
	writeTimes = 4

	// A term is established once its master has responded at the age of establishedAge. If terms keep going
	// silent earlier, leading itself overloads the masters, and another takeover would not help. Each such
	// term doubles challengeTime, up to maxDoublings times.
	establishedAge = time.Second
	maxDoublings   = 5
)

// A silenceDetector decides when a standby replaces the master of one term.
type silenceDetector struct {
	s     *coordinator.Session
	beats chan struct{} // signalled by heartbeat; capacity 1

	// briefTerms counts the consecutive terms that this process has ended before they were established.
	briefTerms    *atomic.Int32
	isEstablished atomic.Bool
}

func newSilenceDetector(s *coordinator.Session, briefTerms *atomic.Int32) *silenceDetector {
	return &silenceDetector{s: s, beats: make(chan struct{}, 1), briefTerms: briefTerms}
}

// heartbeat records that the master has reached the servers when its term had the given age. It is safe for
// concurrent use.
func (d *silenceDetector) heartbeat(age time.Duration) {
	if age >= establishedAge {
		d.establish()
	}
	async.Wake(d.beats)
}

func (d *silenceDetector) establish() {
	d.isEstablished.Store(true)
	d.briefTerms.Store(0)
}

// await returns nil when the master has failed a challenge, or an error when ctx is done.
func (d *silenceDetector) await(ctx context.Context) error {
	for {
		if err := d.awaitMissedHeartbeats(ctx); err != nil {
			return err
		}
		if d.failsChallenge(ctx) {
			if !d.isEstablished.Load() {
				d.briefTerms.Add(1)
			}
			return nil
		}
	}
}

func (d *silenceDetector) awaitMissedHeartbeats(ctx context.Context) error {
	for missed := 0; missed < maxMissedHeartbeats; {
		began := time.Now()
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-d.beats:
			missed = 0
		case <-time.After(heartbeatInterval):
			missed++
			if time.Since(began) > heartbeatInterval+stallTime {
				missed = 0
			}
		}
	}
	return nil
}

// failsChallenge challenges the master. It returns false if the master responds, or if a request fails.
func (d *silenceDetector) failsChallenge(ctx context.Context) bool {
	clock := challengeClock{limit: challengeTime << min(d.briefTerms.Load(), maxDoublings)}
	began := time.Now()
	if d.s.Sync(ctx, challengePath) != nil { // A reconnect must not count as a slow write.
		return false
	}
	clock.delayed(time.Since(began))

	began = time.Now()
	_, err := d.s.Create(ctx, challengePath, nil, coordinator.Ephemeral)
	if err != nil && !errors.Is(err, coordinator.ErrNodeExists) { // Standbys share a challenge.
		return false
	}
	clock.wrote(time.Since(began))

	var created int64
	for {
		began = time.Now()
		if async.Sleep(ctx, challengePoll) != nil {
			return false
		}
		got := d.s.ReadEach(ctx, []coordinator.Read{coordinator.ReadSync(challengePath), coordinator.ReadData(challengePath)})
		synced, challenge := got[0], got[1]
		isReplaced := challenge.Err == nil && created != 0 && challenge.Stat.Czxid != created
		if isReplaced || errors.Is(challenge.Err, coordinator.ErrNoNode) {
			d.establish()
			return false
		}
		if synced.Err != nil || challenge.Err != nil || !isChallenge(challenge.Stat) || len(d.beats) > 0 {
			return false
		}
		created = challenge.Stat.Czxid
		clock.polled(time.Since(began) - challengePoll)
		if clock.isUp() {
			return true
		}
	}
}

// isChallenge returns false for a persistent znode, which belongs to another user of a shared ZooKeeper.
func isChallenge(stat coordinator.Stat) bool { return stat.EphemeralOwner != 0 }

// A challengeClock measures the master's time for a challenge. It counts polls instead of elapsed time, so it
// runs more slowly when the standby or the servers are slow.
type challengeClock struct{ waited, limit time.Duration }

// wrote records how long the creation of the challenge took. The master's answer is a write too.
func (c *challengeClock) wrote(took time.Duration) { c.limit = max(c.limit, writeTimes*took) }

// polled records a poll that found the challenge, and how long the poll took in addition to its pause.
func (c *challengeClock) polled(delay time.Duration) {
	c.waited += challengePoll
	c.delayed(delay)
}

// delayed records how long the standby has waited for a request.
func (c *challengeClock) delayed(delay time.Duration) {
	if delay >= stallTime {
		c.waited = 0
	}
	if delay >= outageTime {
		c.limit = max(c.limit, recoveryTime)
	}
}

func (c *challengeClock) isUp() bool { return c.waited >= c.limit }

// answerChallenges deletes every challenge until the term ends. The write is fenced, so that a deposed master
// cannot answer for its successor.
func answerChallenges(s *coordinator.Session, term *coordinator.Term) {
	for challenge := range s.FollowData(term.Context(), challengePath) {
		if challenge.Exists && isChallenge(challenge.Stat) {
			// After a lost connection, FollowData reports a remaining challenge again.
			_ = term.Write(term.Context(), coordinator.DeleteOp(challengePath, coordinator.AnyVersion))
		}
	}
}
