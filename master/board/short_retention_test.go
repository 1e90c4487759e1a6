package board

import (
	"testing"
	"time"
)

// With a short retention, a task can finish and move to the history between two polls of an event
// stream. The master must then direct clients to the history.
func TestShortRetentionIsReportedInEnds(t *testing.T) {
	for retention, want := range map[time.Duration]bool{time.Millisecond: true, minRetention: false, time.Hour: false} {
		s := newSim(t)
		s.b.retention.maxAge = retention
		s.startTerm()
		s.clock = s.clock.Add(time.Minute)
		s.settle()
		s.b.Tick(s.clock)
		if got := s.b.Ends(s.clock).Archived; got != want {
			t.Errorf("retention %v: Archived = %v, want %v", retention, got, want)
		}
	}
}
