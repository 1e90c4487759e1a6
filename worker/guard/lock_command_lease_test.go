package guard

import (
	"syscall"
	"testing"
)

// The command gets SIGTERM before the deadline and SIGKILL at the deadline. An extension between
// the two has no effect.
func TestForegroundLeaseWarnsAndKills(t *testing.T) {
	l := foregroundLease{warning: 200}
	l.extend(1000)
	steps := []struct {
		now   int64
		sig   syscall.Signal
		again int64
	}{{0, 0, 800}, {799, 0, 800}, {800, syscall.SIGTERM, 1000}, {900, 0, 1000}, {1000, syscall.SIGKILL, 0}, {1001, syscall.SIGKILL, 0}}
	for _, tt := range steps {
		if sig, again := l.due(tt.now); sig != tt.sig || again != tt.again {
			t.Errorf("at %d: %v, again at %d, want %v and %d", tt.now, sig, again, tt.sig, tt.again)
		}
		if tt.now >= 800 {
			l.extend(5000)
		}
	}
	l = foregroundLease{warning: 200}
	l.extend(1000)
	l.extend(1500)
	if sig, again := l.due(1000); sig != 0 || again != 1300 {
		t.Errorf("after an answer: %v, again at %d", sig, again)
	}
	if sig, _ := new(foregroundLease).due(1); sig != syscall.SIGKILL {
		t.Errorf("without a lease: %v", sig)
	}
}
