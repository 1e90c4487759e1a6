package tree

import (
	"math"
	"testing"
)

// Sequential suffixes match Java's "%010d", even after the counter overflows.
func TestSequentialPath(t *testing.T) {
	for n, want := range map[int32]string{
		0: "/a0000000000", 42: "/a0000000042", math.MaxInt32: "/a2147483647", math.MinInt32: "/a-2147483648", -1: "/a-000000001",
	} {
		if got := sequentialPath("/a", n); got != want {
			t.Errorf("number %d: %q, want %q", n, got, want)
		}
	}
}
