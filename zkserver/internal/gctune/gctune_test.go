package gctune

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

func TestGOGCDependsOnLiveHeap(t *testing.T) {
	for _, tt := range []struct {
		live, room uint64 // MiB
		want       int
	}{
		{0, 32, 800}, {1, 32, 825}, {8, 32, 400}, {32, 32, 100}, {64, 32, 50}, {4 << 10, 32, 25}, {0, 2, 50}, {1, 2, 75}, {2, 2, 100}, {8, 2, 25},
	} {
		if got := percentFor(tt.live<<20, tt.room<<20); got != tt.want {
			t.Errorf("%d MiB live, %d MiB headroom: GOGC = %d, want %d", tt.live, tt.room, got, tt.want)
		}
	}
}

func TestHeadroomDependsOnAllocationRate(t *testing.T) {
	for _, tt := range []struct {
		last, allocated uint64 // MiB
		took            time.Duration
		want            uint64
	}{
		{32, 32, 2 * time.Minute, 2}, {32, 32, 16 * time.Second, 8}, {32, 32, time.Millisecond, 64}, {2, 2, time.Millisecond, 8}, {4, 4, 0, 16},
	} {
		if got := nextHeadroom(tt.last<<20, tt.allocated<<20, tt.took); got != tt.want<<20 {
			t.Errorf("%+v: headroom = %d bytes", tt, got)
		}
	}
}

// This test changes the process-wide GOGC, as a dedicated server process does, and then restores
// it.
func TestGOGCIsSetAfterEachCollection(t *testing.T) {
	was := debug.SetGCPercent(100)
	defer debug.SetGCPercent(was)
	c := Pause()
	c.Start()
	for round := range 2 {
		debug.SetGCPercent(77)
		deadline := time.Now().Add(30 * time.Second)
		for percent() == 77 { // cleanups run on a separate goroutine
			if time.Now().After(deadline) {
				t.Fatalf("round %d: nothing was set after a collection", round)
			}
			runtime.GC()
		}
	}
	c.Stop()
	if got := percent(); got != 100 {
		t.Errorf("GOGC after Stop = %d, want 100", got)
	}
}

// Start does not collect. The first collection runs when the initial headroom is used up, and then
// the original memory limit is restored.
func TestFirstCollectionWaitsForHeadroom(t *testing.T) {
	const limit = 1 << 40
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	live := make([]byte, 2<<20)
	defer runtime.KeepAlive(live)
	runtime.GC()
	c := Pause()
	defer c.Stop()
	before := collections()
	c.Start()
	if n := collections() - before; n > 0 {
		t.Errorf("%d collections at the start", n)
	}
	deadline := time.Now().Add(30 * time.Second)
	allocated := 0 // MiB
	for ; collections() == before; allocated++ {
		if time.Now().After(deadline) {
			t.Fatalf("no collection after %d MiB", allocated)
		}
		garbage = make([]byte, 1<<20)
	}
	if allocated < initialHeadroom>>20/2 { // the runtime collects a little before it reaches a memory limit
		t.Errorf("a collection after %d MiB", allocated)
	}
	for debug.SetMemoryLimit(-1) != limit { // a cleanup goroutine restores the limit after it sets GOGC
		if time.Now().After(deadline) {
			t.Fatalf("limit %d after a collection", debug.SetMemoryLimit(-1))
		}
		runtime.Gosched()
	}
	if got := percent(); got < headroomPercent {
		t.Errorf("%d percent after a collection", got)
	}
}

var garbage []byte

func collections() uint32 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.NumGC
}

// percent returns the current GOGC.
func percent() int {
	p := debug.SetGCPercent(100)
	debug.SetGCPercent(p)
	return p
}
