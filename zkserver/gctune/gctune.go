// Package gctune sets the garbage collector of a process whose heap is one large,
// long-lived data tree. By default the heap may grow by as much again as is live
// before it is collected: that would double the memory of a large tree, and collect
// a small one all the time. Here the room to grow goes by size.
//
//	gc := gctune.Pause() // nothing of a snapshot that is loaded becomes garbage
//	defer gc.Stop()      // sets what was set before
//	…
//	gc.Start()
//
// The settings are those of the whole process, so a program must not have two
// Tuners at a time. No goroutine is started: the runtime calls after each collection.
package gctune

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

const (
	minRoom     = 32 << 20 // bytes that may be allocated between two collections
	roomPercent = 50       // of the live heap, if that is more
)

// A Tuner sets GOGC after each collection.
type Tuner struct {
	before int   // GOGC, to be restored
	limit  int64 // on memory, to be restored

	mu      sync.Mutex // held while setting; protects stopped
	stopped bool
}

// Pause switches the collector off until [Tuner.Start].
func Pause() *Tuner {
	return &Tuner{before: debug.SetGCPercent(-1), limit: debug.SetMemoryLimit(-1)}
}

// Start ends the pause. It does not collect at once, when clients are waiting for
// the server and the log has yet to be applied, but when the usual room has been
// allocated. How much is live is only known after a collection, so the first one is
// triggered by a limit on all memory.
func (t *Tuner) Start() {
	m := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(m)
	objects, held := m[0].Value.Uint64(), m[1].Value.Uint64()-m[2].Value.Uint64()
	debug.SetMemoryLimit(min(t.limit, int64(held+objects/100*uint64(percentFor(objects)))))
	t.adjustAfterNext()
}

// Stop restores the settings. A nil Tuner has none.
func (t *Tuner) Stop() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.stopped {
		t.stopped = true
		debug.SetMemoryLimit(t.limit)
		debug.SetGCPercent(t.before)
	}
}

// adjustAfterNext calls adjust after the next collection, and again after each
// that follows: a collection cleans up the object that nobody holds.
func (t *Tuner) adjustAfterNext() {
	runtime.AddCleanup(new([16]byte), func(t *Tuner) {
		if t.adjust() {
			t.adjustAfterNext()
		}
	}, t)
}

// adjust sets GOGC for the heap as it is now. It reports false once the Tuner is
// stopped.
func (t *Tuner) adjust() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return false
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(percentFor(live[0].Value.Uint64()))
	debug.SetMemoryLimit(t.limit)
	return true
}

// percentFor returns GOGC for a heap of which so many bytes are live.
func percentFor(live uint64) int {
	// The runtime never collects below GOGC percent of 4 MiB: heapMinimum in runtime/mgcpacer.go.
	const most = minRoom * 100 / (4 << 20)
	return max(roomPercent, int(min(most, minRoom*100/max(live, 1))))
}
