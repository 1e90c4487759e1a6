package master

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/records"
)

func TestSuspensionIsNotAClockStep(t *testing.T) {
	start := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, tt := range []struct{ jump, suspended, want time.Duration }{
		{time.Hour, 0, time.Hour},
		{time.Hour, time.Hour, 0},
		{time.Hour + 3*time.Second, time.Hour, 0},
		{3 * time.Hour, time.Hour, 2 * time.Hour},
		{time.Hour, 3 * time.Hour, -2 * time.Hour},
	} {
		previous := &clockReading{service: start, local: start}
		next := &clockReading{service: start.Add(time.Minute + tt.jump), local: start.Add(time.Minute)}
		step := previous.stepTo(next, tt.suspended)
		if step.Size() != tt.want || step.To.IsZero() != (tt.want == 0) {
			t.Errorf("a jump of %v after a suspension of %v: got %v, want a step of %v", tt.jump, tt.suspended, step, tt.want)
		}
	}
}

func TestSuspensionEndsTheTermWithoutAReport(t *testing.T) {
	var log strings.Builder
	l := &leader{log: zerolog.New(&log)} // It has no term, so it cannot record a step.
	err := l.reportClockStep(records.ClockStep{})
	if !errors.Is(err, errStaleTimers) || strings.Contains(log.String()+err.Error(), "step") {
		t.Errorf("got error %v and log %q", err, log.String())
	}
}
