package worker

import "testing"

func TestStartBackoffPausesAndRecovers(t *testing.T) {
	var c startBackoff
	steps := []struct {
		ms      int
		passed  bool
		news    bool
		pausing int // expected end of the pause, in ms
	}{
		{0, true, false, 0},
		{0, false, true, 1000},
		{10, false, false, 1000}, // an attempt that began before the pause does not extend it
		{10, true, false, 1000},
		{1000, false, false, 3000},
		{3000, false, false, 7000},
		{7000, false, false, 15000},
		{15000, false, false, 23000},
		{23000, true, true, 0},
		{30000, false, true, 31000},
	}
	for _, s := range steps {
		note := c.failed
		if s.passed {
			note = c.passed
		}
		if news := note(at(s.ms)); news != s.news {
			t.Errorf("at %d: news = %v", s.ms, news)
		}
		if s.pausing > 0 && (!c.pausing(at(s.pausing-1)) || c.pausing(at(s.pausing))) || s.pausing == 0 && c.pausing(at(s.ms)) {
			t.Errorf("at %d: pauses until %v, want %d", s.ms, c.until, s.pausing)
		}
	}
}
