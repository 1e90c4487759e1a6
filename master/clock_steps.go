package master

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/boottime"
	"github.com/mwqueue/mw/task"
)

// The scheduler and the history compute ZooKeeper's time from the start of the term and a monotonic clock. If
// ZooKeeper's clock is set, the master therefore ends its term. The next term derives every timer anew.

const (
	// clockCheckInterval is how long a reading of ZooKeeper's clock is trusted, unless the local clock is set too.
	clockCheckInterval = time.Minute

	// doubtInterval replaces clockCheckInterval if there is a sign of a step, and before tasks are archived.
	doubtInterval = time.Second

	// minClockStep is the largest difference that counts as drift, or as the skew between two servers.
	minClockStep = 5 * time.Second
)

// errStaleTimers ends a term after a step of the clock, or a suspension of this machine.
var errStaleTimers = errors.New("the term's timers are out of date")

// A serviceClock follows ZooKeeper's clock during one term, and detects its steps. Reading that clock takes
// a write, so it is read only while something depends on it. Its methods are safe for concurrent use.
type serviceClock struct {
	term *coordinator.Term

	latest    atomic.Pointer[clockReading]
	needed    atomic.Int64           // the latest time passed to relyOn, in Unix milliseconds
	checking  chan struct{}          // a semaphore of size 1 that is held during a check
	checkedAt time.Time              // local time of the last check, even if it failed; protected by checking
	stepped   chan records.ClockStep // from check to the leader's loop; capacity 1
}

// A clockReading is the timestamp of one of the master's writes.
type clockReading struct {
	service time.Time
	local   time.Time     // when the reply arrived
	boot    int64         // the same moment on the clock of [boottime.Now]
	took    time.Duration // how much earlier the write may have happened
}

func (r *clockReading) at(local time.Time) time.Time { return r.service.Add(local.Sub(r.local)) }

// isStepTo reports whether the clock must have been set between r and a later reading.
func (r *clockReading) isStepTo(next *clockReading) bool {
	if next.service.Equal(r.service) {
		// Until its data format is upgraded, an ensemble holds its time after a clock was set back. A new term would not help.
		return false
	}
	ahead := next.service.Sub(r.at(next.local))
	return ahead > minClockStep+r.took || -ahead > minClockStep+next.took
}

// suspendedSince returns how long this machine has been suspended since r. The monotonic clock omits that time.
func (r *clockReading) suspendedSince() time.Duration {
	if !isLocalClockSet(r.local) {
		return 0
	}
	return max(0, time.Duration(boottime.Now()-r.boot)-time.Since(r.local))
}

// stepTo returns the step between r and a later reading, apart from the time for which this machine was
// suspended. It returns the zero value if no step remains.
func (r *clockReading) stepTo(next *clockReading, suspended time.Duration) records.ClockStep {
	resumed := *r
	resumed.service = r.service.Add(suspended)
	if !resumed.isStepTo(next) {
		return records.ClockStep{}
	}
	return records.ClockStep{From: resumed.at(next.local).UTC(), To: next.service.UTC()}
}

// newServiceClock returns the clock of a term that has just begun. If a reply was lost, the term may be as old
// as the session timeout.
func newServiceClock(term *coordinator.Term, sessionTimeout time.Duration) *serviceClock {
	c := &serviceClock{term: term, checking: make(chan struct{}, 1), checkedAt: time.Now(), stepped: make(chan records.ClockStep, 1)}
	c.latest.Store(&clockReading{service: term.Began(), local: c.checkedAt, boot: boottime.Now(), took: sessionTimeout})
	return c
}

// now returns the estimated time on ZooKeeper's clock.
func (c *serviceClock) now() time.Time { return c.latest.Load().at(time.Now()) }

// run checks the clock periodically while a timer is pending, or if the local clock has been set. It returns
// when the term ends.
func (c *serviceClock) run() {
	ctx := c.term.Context()
	for async.Sleep(ctx, clockCheckInterval) == nil {
		if c.now().UnixMilli() < c.needed.Load() || isLocalClockSet(c.latest.Load().local) {
			c.check(ctx)
		}
	}
}

// relyOn is like [serviceClock.check] for a timer, and makes run keep checking the clock until the timer is due.
// It does nothing if the time is zero.
func (c *serviceClock) relyOn(ctx context.Context, due time.Time) {
	if due.IsZero() {
		return
	}
	for needed := c.needed.Load(); due.UnixMilli() > needed; needed = c.needed.Load() {
		c.needed.CompareAndSwap(needed, due.UnixMilli())
	}
	if c.now().Sub(due) > minClockStep { // An overdue timer is how a step back appears.
		c.checkEvery(ctx, doubtInterval)
	} else {
		c.check(ctx)
	}
}

// observe checks the clock if a znode's timestamp is in the future, which is how a forward step appears.
func (c *serviceClock) observe(ctx context.Context, timestamp time.Time) {
	if timestamp.Sub(c.now()) > minClockStep {
		c.checkEvery(ctx, doubtInterval)
	}
}

// check must be called before a decision that depends on ZooKeeper's time. It reads the clock, unless the last
// check is recent. After a step, the semaphore stays taken, so every check blocks until ctx or the term ends.
func (c *serviceClock) check(ctx context.Context) { c.checkEvery(ctx, clockCheckInterval) }

func (c *serviceClock) checkEvery(ctx context.Context, interval time.Duration) {
	for {
		select {
		case c.checking <- struct{}{}:
		case <-ctx.Done():
			return
		case <-c.term.Context().Done():
			return
		}
		step, ok := c.read(ctx, interval)
		if !ok {
			<-c.checking
			return
		}
		c.stepped <- step
	}
}

// read takes a new reading if one is due, and reports whether the estimate was wrong. The step is the zero value
// if a suspension of this machine explains the error.
func (c *serviceClock) read(ctx context.Context, interval time.Duration) (step records.ClockStep, ok bool) {
	if time.Since(c.checkedAt) < interval && !isLocalClockSet(c.checkedAt) {
		return step, false
	}
	c.checkedAt = time.Now()
	results, err := c.term.Multi(ctx, coordinator.SetOp(task.SchedulesPath, nil, coordinator.AnyVersion))
	if err != nil {
		return step, false // The estimate must serve until the next check.
	}
	next := &clockReading{service: results[0].Stat.Mtime, local: time.Now(), boot: boottime.Now(), took: time.Since(c.checkedAt)}
	previous := c.latest.Swap(next)
	return previous.stepTo(next, previous.suspendedSince()), previous.isStepTo(next)
}

// isLocalClockSet reports whether this machine's wall clock has been set, or the machine has been suspended,
// since the given result of [time.Now].
func isLocalClockSet(since time.Time) bool {
	now := time.Now()
	return (now.Sub(since) - now.Round(0).Sub(since.Round(0))).Abs() > time.Second
}

// reportClockStep logs and records a step, and returns the reason for ending the term.
func (l *leader) reportClockStep(step records.ClockStep) error {
	if step.To.IsZero() {
		l.log.Info().Msg("this machine was suspended; starting a new term")
		return errStaleTimers
	}
	l.log.Warn().Stringer("by", step.Size().Round(time.Second)).Msg("the servers' clock has stepped; starting a new term")
	ctx, cancel := context.WithTimeout(l.term.Context(), shutdownTimeout)
	defer cancel()
	if err := l.writeRecord(ctx, records.ClockStepPath, step.Encode()); err != nil {
		l.log.Warn().Err(err).Msg("cannot record the step of the clock")
	}
	return errStaleTimers
}
