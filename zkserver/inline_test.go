package zkserver

import "testing"

func TestOnlyAServerAloneOnFewProcessorsAppliesInline(t *testing.T) {
	for threads, want := range map[int]bool{1: true, 2: true, 3: false, 16: false} {
		if got := inlineLimitsFor(threads, true).batchBytes > 0; got != want {
			t.Errorf("alone with %d threads: inline = %t", threads, got)
		}
		if got := inlineLimitsFor(threads, false); got != usualInline {
			t.Errorf("a member with %d threads has %+v", threads, got)
		}
	}
}
