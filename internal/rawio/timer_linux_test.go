package rawio

import (
	"testing"
	"time"
)

func newTestTimer(t *testing.T) *Timer {
	t.Helper()
	timer, err := NewTimer()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(timer.Close)
	watchdog := time.AfterFunc(time.Minute, timer.Close) // makes Wait fail if the timer never fires
	t.Cleanup(func() { watchdog.Stop() })
	return timer
}

func TestTimerFiresAtTheLatestSetTime(t *testing.T) {
	timer := newTestTimer(t)
	for _, tt := range []struct{ first, then time.Duration }{
		{time.Hour, time.Millisecond}, {time.Hour, 0}, {time.Hour, -time.Second}, {0, 20 * time.Millisecond},
	} {
		timer.Reset(tt.first)
		began := time.Now()
		timer.Reset(tt.then)
		if err := timer.Wait(); err != nil || time.Since(began) < tt.then {
			t.Errorf("set to %v and then to %v: Wait = %v after %v", tt.first, tt.then, err, time.Since(began))
		}
	}
}

func TestClosingTimerUnblocksWait(t *testing.T) {
	timer := newTestTimer(t)
	timer.Reset(time.Hour)
	go timer.Close()
	if timer.Wait() == nil {
		t.Error("Wait succeeded")
	}
	if timer.Reset(0); timer.Wait() == nil {
		t.Error("a closed timer fired")
	}
}
