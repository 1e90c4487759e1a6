package zkserver

import "testing"

func TestOnlyAServerAloneOnFewProcessorsAppliesInline(t *testing.T) {
	for threads, want := range map[int]bool{1: true, 2: true, 3: false, 16: false} {
		if got := inlineLimitsFor(threads, true); (got.batchBytes > 0) != want || got.lone != want || got.crowds != want {
			t.Errorf("alone with %d threads: %+v", threads, got)
		}
		if got := inlineLimitsFor(threads, false); got != usualInline {
			t.Errorf("a member with %d threads has %+v", threads, got)
		}
	}
}
