// Package gctune tunes the garbage collector for a process whose heap is one large, long-lived data
// tree.
//
// By default, Go collects when the heap has grown by 100% of its live size. That doubles the memory
// of a large tree, and collects a small tree constantly. This package sets the headroom, which is
// the heap growth allowed between collections. For a large heap, the headroom depends on the live
// size. For a small heap, it depends on the allocation rate. An idle process therefore stays small
// and reuses its memory, which is faster than requesting new pages from the kernel.
//
//	gc := gctune.Pause() // loading a snapshot produces no garbage
//	defer gc.Stop()      // restores the previous settings
//	…
//	gc.Start()
//
// The settings are process-wide, so only one Tuner may be active at a time. The package starts no
// goroutine: the runtime runs a cleanup callback after each collection.
package gctune

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// The headroom is the number of bytes that may be allocated between two collections. It is
	// chosen so that a collection runs about once per targetInterval at the current allocation
	// rate, and is clamped to the range from minHeadroom to maxHeadroom. Each collection delays
	// the request in progress by 1 to 3 ms, so a short interval would set the p99 latency of a single client.
	minHeadroom    = 2 << 20
	maxHeadroom    = 64 << 20
	targetInterval = 4 * time.Second

	initialHeadroom = 4 << 20 // used until the allocation rate is known
	headroomPercent = 25      // minimum headroom as a percentage of the live heap; overrides maxHeadroom
)

// A Tuner sets GOGC after each collection.
type Tuner struct {
	oldPercent int   // previous GOGC, restored by Stop
	oldLimit   int64 // previous memory limit, restored after the first collection

	mu        sync.Mutex // protects the fields below and serializes changes to the runtime's settings
	stopped   bool
	last      time.Time // time of the last collection, or of Start
	allocated uint64    // total bytes allocated up to that time
	headroom  uint64    // headroom chosen at that time
}

// Pause disables the garbage collector until [Tuner.Start].
func Pause() *Tuner {
	return &Tuner{oldPercent: debug.SetGCPercent(-1), oldLimit: debug.SetMemoryLimit(-1)}
}

// Start enables the garbage collector again. It does not collect immediately, because clients are
// waiting and the log still has to be replayed. The first collection runs after the initial
// headroom has been allocated. The live heap size is unknown until then, so a temporary memory
// limit triggers that collection instead of GOGC.
func (t *Tuner) Start() {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(m)
	t.last, t.allocated, t.headroom = time.Now(), m[3].Value.Uint64(), minHeadroom
	objects, held := m[0].Value.Uint64(), m[1].Value.Uint64()-m[2].Value.Uint64()
	debug.SetMemoryLimit(min(t.oldLimit, int64(held+max(initialHeadroom, objects/100*headroomPercent))))
	t.adjustAfterNext()
}

// Stop restores the previous settings. It is safe to call on a nil Tuner.
func (t *Tuner) Stop() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.stopped {
		t.stopped = true
		debug.SetMemoryLimit(t.oldLimit)
		debug.SetGCPercent(t.oldPercent)
	}
}

// adjustAfterNext arranges for adjust to run after every collection until the Tuner is stopped. It
// attaches a cleanup to an unreachable object, which the next collection frees.
func (t *Tuner) adjustAfterNext() {
	runtime.AddCleanup(new([16]byte), func(t *Tuner) {
		if t.adjust() {
			t.adjustAfterNext()
		}
	}, t)
}

// adjust sets GOGC for the current heap. It returns false if the Tuner is stopped.
func (t *Tuner) adjust() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return false
	}
	m := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(m)
	now, live, allocated := time.Now(), m[0].Value.Uint64(), m[1].Value.Uint64()
	t.last, t.allocated, t.headroom = now, allocated, nextHeadroom(t.headroom, allocated-t.allocated, now.Sub(t.last))
	debug.SetGCPercent(percentFor(live, t.headroom))
	debug.SetMemoryLimit(t.oldLimit)
	return true
}

// nextHeadroom returns the new headroom, given the previous headroom and a measurement of the
// allocation rate (bytes allocated and time taken). The headroom at most quadruples per call, so that
// a short burst such as startup has little effect.
func nextHeadroom(last, bytes uint64, took time.Duration) uint64 {
	lasting := float64(bytes) * float64(targetInterval) / float64(max(took, 1))
	return max(minHeadroom, min(uint64(min(lasting, maxHeadroom)), 4*last))
}

// percentFor returns the GOGC value that lets a heap of the given live size grow by the given
// headroom.
func percentFor(live, headroom uint64) int {
	// The runtime does not collect until the heap reaches 4 MiB × GOGC/100 (heapMinimum in the
	// runtime's pacer). Cap GOGC so that this minimum does not exceed the live size plus the
	// headroom.
	most := (live + headroom) * 100 / (4 << 20)
	return max(headroomPercent, int(min(most, headroom*100/max(live, 1))))
}
