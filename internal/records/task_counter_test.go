package records

import (
	"testing"
	"time"
)

func TestCheckAndWarning(t *testing.T) {
	const day = 24 * time.Hour
	for _, tt := range []struct {
		name                  string
		next                  uint32
		age                   time.Duration
		warns, tasks, control bool
	}{
		{"a benchmark on a new cluster", 1_000_000, time.Minute, false, true, true},
		{"1,000 tasks per second", EarliestCounter, 3 * day, true, true, true},
		{"100 per second, 210 days left", 320_000_000, 37 * day, false, true, true},
		{"100 per second, 170 days left", 670_000_000, 77 * day, true, true, true},
		{"half used", CounterWrapped / 2, 3000 * day, true, true, true},
		{"the last task", lastTask - 1, 25 * day, true, true, true},
		{"the reserve", lastTask, 25 * day, true, false, true},
		{"stuck", CounterWrapped - 1, 25 * day, true, false, false},
		{"after the maintenance step", CounterWrapped, 25 * day, false, true, true},
	} {
		warning, tasks, control := CounterWarning(tt.next, tt.age), CheckCounter(tt.next, false), CheckCounter(tt.next, true)
		if (warning != "") != tt.warns || (tasks == nil) != tt.tasks || (control == nil) != tt.control {
			t.Errorf("%s: warning %q, tasks: %v, control requests: %v", tt.name, warning, tasks, control)
		}
	}
}

func TestLeft(t *testing.T) {
	for next, want := range map[uint32]uint32{0: 2_137_483_648, lastTask - 1: 1, lastTask + 1: 0, CounterWrapped: 4_284_967_296} {
		if got := CounterLeft(next); got != want {
			t.Errorf("Left(%d) = %d, want %d", next, got, want)
		}
	}
}
