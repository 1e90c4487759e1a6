package coordinator

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
	"github.com/mwqueue/mw/internal/sys/async"
)

// A sessionLease holds what the service has granted: the session's ID, its timeout, and the lease,
// which is the earliest time at which the session can expire. It is safe for concurrent use.
type sessionLease struct {
	renewed chan struct{} // signalled by keepLease after each extension; see [Session.Renewed]

	interval  atomic.Int64  // see [Session.SetProbeInterval]
	slowed    atomic.Bool   // keepLease may be sleeping for longer than the default interval
	shortened chan struct{} // wakes keepLease after the interval was shortened

	mu      sync.Mutex // protects the fields below
	session int64      // 0 before the first handshake
	// granted is the session timeout. Until the first handshake, it holds the requested timeout.
	granted time.Duration
	until   time.Time
}

func (l *sessionLease) init(requested time.Duration) {
	l.renewed, l.shortened, l.granted = make(chan struct{}, 1), make(chan struct{}, 1), requested
}

// grant starts the lease if h is the first successful handshake. It returns the previously known session ID, or 0.
func (l *sessionLease) grant(h zkconn.Handshake) (known int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known = l.session
	if known == 0 && h.Session != 0 {
		l.session, l.granted, l.until = h.Session, h.Timeout, h.Sent.Add(leaseDuration(h.Timeout))
	}
	return known
}

func (l *sessionLease) extend(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = until
}

func (l *sessionLease) expiry() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until
}

func (l *sessionLease) timeout() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.granted
}

func (l *sessionLease) id() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.session
}

// name returns the session ID in ZooKeeper's format.
func (l *sessionLease) name() string { return fmt.Sprintf("0x%x", uint64(l.id())) }

// errNoAnswer is the reason for ending a session whose lease has expired.
var errNoAnswer = errors.New("no answer from the service")

// leaseDuration returns how long a session is guaranteed to live after a successful probe was sent.
// The leader counts the session timeout T from the last activity that was reported to it. An Apache
// ZooKeeper follower reports activity only with its next ping, so the leader's view can lag by T/3
// plus one tick. Subtracting that lag leaves 0.6 T. A follower of mw's server has no such lag,
// because it replies to a probe only after the leader has registered the activity.
func leaseDuration(timeout time.Duration) time.Duration { return timeout * 6 / 10 }

// A probeSchedule decides when to probe the service, when to leave an unresponsive server, and when
// the lease has expired. It reads no clock: the caller passes in the time.
//
// The times use Go's monotonic clock, so changes to the wall clock do not affect them. The
// monotonic clock stops while the machine is suspended, but fencing still protects writes in that
// case.
type probeSchedule struct {
	timeout    time.Duration // the session timeout
	maxSilence time.Duration // how long a server may leave a probe unanswered
	until      time.Time
	next       time.Time        // when to send the next probe
	delay      time.Duration    // how much of the time until the next probe is due to slowDown
	roundTrips [2]time.Duration // how long the last two successful probes took
	sent       time.Time        // when the outstanding probe was sent; zero if there is none
	abandoned  bool             // shouldReconnect has returned true for the outstanding probe
}

// probeInterval is the default time between probes, so that an unresponsive server is detected
// quickly even with a long session timeout. The exception is a timeout of several hours, as in
// tests that run in virtual time. Such a session sends only probesPerTimeout probes per timeout.
const (
	probeInterval    = time.Second
	probesPerTimeout = 200
)

// roundTripsPerProbe is the interval between the probes to a slow server, in round trips.
const roundTripsPerProbe = 8

// silenceLimit returns how long a server may leave a probe unanswered before the client reconnects.
// With several servers the limit is short, because another server may respond. With a single server
// the limit is longer, because reconnecting helps only if the network has dropped the connection,
// and not if the server has stalled.
func silenceLimit(servers int, timeout time.Duration) time.Duration {
	if servers > 1 {
		return min(timeout/4, 2*time.Second)
	}
	return max(timeout/4, 5*time.Second)
}

// expired reports whether the lease has expired.
func (l *probeSchedule) expired(now time.Time) bool { return !now.Before(l.until) }

// due reports whether to send a probe.
func (l *probeSchedule) due(now time.Time) bool { return l.sent.IsZero() && !now.Before(l.next) }

// start records that a probe was sent.
func (l *probeSchedule) start(now time.Time) {
	l.sent, l.abandoned, l.delay = now, false, 0
	l.next = now.Add(l.interval())
}

// interval returns the default time between probes.
func (l *probeSchedule) interval() time.Duration {
	return min(l.timeout/6, max(probeInterval, l.timeout/probesPerTimeout))
}

// slowDown moves the next probe, so that it follows a successful probe after the given interval. The
// interval is longer if the server is slow, because the probes of thousands of clients would otherwise
// keep it overloaded. One slow reply has no effect, because it often precedes an outage.
func (l *probeSchedule) slowDown(interval time.Duration) {
	interval = max(interval, min(roundTripsPerProbe*min(l.roundTrips[0], l.roundTrips[1]), l.timeout/6))
	delay := max(0, min(interval, l.timeout/4)-l.interval())
	l.next, l.delay = l.next.Add(delay-l.delay), delay
}

// finish records the result of the outstanding probe.
func (l *probeSchedule) finish(now time.Time, err error) {
	if err == nil {
		l.until = l.sent.Add(leaseDuration(l.timeout))
		l.roundTrips = [2]time.Duration{l.roundTrips[1], now.Sub(l.sent)}
	} else {
		l.next = now.Add(min(l.timeout/24, probeInterval/4))
	}
	l.sent = time.Time{}
}

// shouldReconnect reports whether the outstanding probe has exceeded maxSilence. It returns true at
// most once per probe.
func (l *probeSchedule) shouldReconnect(now time.Time) bool {
	if l.sent.IsZero() || l.abandoned || now.Before(l.sent.Add(l.maxSilence)) {
		return false
	}
	l.abandoned = true
	return true
}

// nextWakeup returns the time of the next probe, reconnect or expiry, whichever is first.
func (l *probeSchedule) nextWakeup() time.Time {
	at := l.until
	switch {
	case l.sent.IsZero() && l.next.Before(at):
		at = l.next
	case !l.sent.IsZero() && !l.abandoned && l.sent.Add(l.maxSilence).Before(at):
		at = l.sent.Add(l.maxSilence)
	}
	return at
}

// keepLease renews the lease until the session ends, and ends the session if the lease expires.
// openTransport starts it.
//
//	new connection -> probe immediately
//	interval cut   -> probe sooner
//	timer          -> end the session, probe, or leave an unresponsive server
//	reply          -> renew the lease
func (t *transport) keepLease(servers int) {
	l := probeSchedule{timeout: t.lease.timeout(), maxSilence: silenceLimit(servers, t.lease.timeout()), until: t.lease.expiry()}
	timer := time.NewTimer(0)
	defer timer.Stop()
	answers := make(chan error, 1)
	var probeConn int // number of the connection that the probe was sent on
	for {
		select {
		case <-t.life.ctx.Done():
			return
		case <-t.conns.reconnected:
			// Probe immediately, unless a probe has already been sent on the new connection.
			if _, number := t.conns.current(); number != probeConn {
				l.next, l.delay = time.Now(), 0
			}
		case <-t.lease.shortened:
			if l.delay > 0 {
				l.slowDown(min(time.Duration(t.lease.interval.Load()), l.interval()+l.delay))
				t.lease.slowed.Store(l.delay > 0)
			}
		case <-timer.C:
		case err := <-answers:
			// Ignore a reply that arrives after the lease has expired, because the service may have
			// ended the session by then.
			if now := time.Now(); !l.expired(now) {
				l.finish(now, err)
				if err == nil {
					if _, number := t.conns.current(); number == probeConn {
						t.lease.slowed.Store(true) // set first, so that a concurrent SetProbeInterval is not missed
						l.slowDown(time.Duration(t.lease.interval.Load()))
						t.lease.slowed.Store(l.delay > 0)
					}
					t.lease.extend(l.until)
					t.conns.synced(probeConn)
					async.Wake(t.lease.renewed)
				}
			}
		}
		now := time.Now()
		if l.expired(now) {
			t.lose(fmt.Errorf("%w for %v", errNoAnswer, leaseDuration(l.timeout)))
			return
		}
		switch connected, number := t.conns.current(); {
		case !l.due(now):
		case isClosed(connected):
			probeConn = number
			l.start(now)
			t.life.spawn(func() { answers <- t.probe() })
		default:
			l.next = l.until // There is no connection, so sleep until the lease expires. A new connection wakes the loop sooner.
		}
		if l.shouldReconnect(now) {
			t.dialer.Disconnect()
		}
		timer.Reset(time.Until(l.nextWakeup()))
	}
}

// probe sends a Sync, which makes a round trip to the leader. It bypasses the limit on requests in
// flight.
func (t *transport) probe() error {
	_, err := t.lib.Sync("/")
	if kind, err := translate(err); kind == sessionEnded {
		t.lose(err)
	}
	return err
}
