package machine

import (
	"runtime"
	"testing"
)

func TestShareIsAQuarterOfTheCPUs(t *testing.T) {
	for processors, want := range map[int]int{1: 1, 2: 1, 4: 1, 7: 1, 8: 2, 64: 16} {
		if got := share(processors); got != want {
			t.Errorf("%d of %d, want %d", got, processors, want)
		}
	}
}

func TestShareProcessorsHonorsGOMAXPROCS(t *testing.T) {
	before := runtime.GOMAXPROCS(8)
	defer runtime.GOMAXPROCS(before)
	t.Setenv("GOMAXPROCS", "8")
	if ShareProcessors(); runtime.GOMAXPROCS(0) != 8 {
		t.Errorf("%d processors, want the 8 that were chosen", runtime.GOMAXPROCS(0))
	}
	t.Setenv("GOMAXPROCS", "")
	if ShareProcessors(); runtime.GOMAXPROCS(0) != 2 {
		t.Errorf("%d processors, want 2 of 8", runtime.GOMAXPROCS(0))
	}
}
