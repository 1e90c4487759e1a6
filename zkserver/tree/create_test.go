package tree

import (
	"math"
	"testing"
)

// The names are those of Java's "%010d", also after the counter has overflowed.
func TestNumberedNames(t *testing.T) {
	for n, want := range map[int32]string{
		0: "/a0000000000", 42: "/a0000000042", math.MaxInt32: "/a2147483647", math.MinInt32: "/a-2147483648", -1: "/a-000000001",
	} {
		if got := numbered("/a", n); got != want {
			t.Errorf("number %d: %q, want %q", n, got, want)
		}
	}
}
