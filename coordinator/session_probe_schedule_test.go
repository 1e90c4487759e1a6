package coordinator

import (
	"errors"
	"testing"
	"time"
)

func TestProbeSchedule(t *testing.T) {
	start := time.Now()
	at := func(s float64) time.Time { return start.Add(time.Duration(s * float64(time.Second))) }
	l := probeSchedule{timeout: 6 * time.Second, maxSilence: 1500 * time.Millisecond, until: at(3.6)}

	if !l.due(at(0)) {
		t.Fatal("the first probe is not due immediately")
	}
	l.start(at(0))
	if l.due(at(2)) {
		t.Error("a second probe is due while the first is outstanding")
	}
	if l.shouldReconnect(at(1.4)) || !l.shouldReconnect(at(1.5)) || l.shouldReconnect(at(1.6)) {
		t.Error("shouldReconnect is not true exactly once, at maxSilence")
	}

	// The lease counts from when the probe was sent, not from when the reply arrived.
	l.finish(at(2), nil)
	if l.until != at(3.6) {
		t.Errorf("until = %v after the start, want 3.6s", l.until.Sub(start))
	}
	if !l.due(at(2)) {
		t.Error("no probe is due though the last was sent more than a sixth of the timeout ago")
	}

	// A failed probe does not renew the lease, and is retried soon.
	l.start(at(2))
	l.finish(at(2.1), errors.New("lost"))
	if l.until != at(3.6) || l.due(at(2.2)) || !l.due(at(2.4)) {
		t.Errorf("after a lost answer: until = %v, next = %v after the start", l.until.Sub(start), l.next.Sub(start))
	}
	if l.expired(at(3.59)) || !l.expired(at(3.6)) {
		t.Error("the lease does not expire exactly at its deadline")
	}
}

// A session sends a probe every second. A session with a one-day timeout sends one only every few
// minutes.
func TestProbesOfLongSessions(t *testing.T) {
	for timeout, want := range map[time.Duration]time.Duration{LongTimeout: time.Second, 24 * time.Hour: 432 * time.Second} {
		now := time.Now()
		l := probeSchedule{timeout: timeout}
		l.start(now)
		if got := l.next.Sub(now); got != want {
			t.Errorf("a session of %v is probed every %v, want %v", timeout, got, want)
		}
	}
}

// The probe loop always wakes up by the time the lease expires, and never wakes up without work to
// do.
func TestProbeScheduleWakeups(t *testing.T) {
	start := time.Now()
	l := probeSchedule{timeout: 6 * time.Second, maxSilence: 1500 * time.Millisecond, until: start.Add(3600 * time.Millisecond), next: start}
	now := start
	for range 100 {
		at := l.nextWakeup()
		if at.After(l.until) {
			t.Fatalf("wakes up %v after the lease has expired", at.Sub(l.until))
		}
		now = at
		switch {
		case l.expired(now):
			return
		case l.due(now):
			l.start(now)
		case l.shouldReconnect(now):
		default:
			t.Fatalf("woke up at %v with nothing to do", now.Sub(start))
		}
	}
	t.Fatal("the lease never expired")
}

func TestSlowServerIsProbedLessOften(t *testing.T) {
	const timeout = 60 * time.Second
	for _, tt := range []struct{ roundTrip, requested, want time.Duration }{
		{100 * time.Millisecond, 0, time.Second},
		{500 * time.Millisecond, 0, 4 * time.Second},
		{500 * time.Millisecond, 5 * time.Second, 5 * time.Second},
		{5 * time.Second, 0, timeout / 6},
		{5 * time.Second, time.Hour, timeout / 4},
	} {
		sent := time.Now()
		l := probeSchedule{timeout: timeout}
		l.start(sent.Add(-timeout / 4))
		l.finish(l.sent.Add(tt.roundTrip), nil)
		if l.slowDown(0); l.delay != 0 {
			t.Errorf("one round trip of %v delays the next probe by %v", tt.roundTrip, l.delay)
		}
		l.start(sent)
		l.finish(sent.Add(tt.roundTrip), nil)
		if l.slowDown(tt.requested); l.next.Sub(sent) != tt.want {
			t.Errorf("round trip %v, requested interval %v: the next probe follows after %v, want %v", tt.roundTrip, tt.requested, l.next.Sub(sent), tt.want)
		}
	}
}
