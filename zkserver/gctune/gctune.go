// Package gctune sets the garbage collector of a process whose heap is one large,
// long-lived data tree. By default the heap may grow by as much again as is live
// before it is collected: that would double the memory of a large tree, and collect
// a small one all the time. Here the room to grow goes by size, and for a small heap
// by how fast it is used up: a quiet process stays small, and writes to memory that
// it has used before, which is faster than to ask the kernel for more.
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
	"time"
)

const (
	// The room is the bytes that may be allocated between two collections: what lasts for roomTime, within these bounds.
	leastRoom = 2 << 20
	mostRoom  = 32 << 20
	roomTime  = time.Second / 2

	firstRoom   = 4 << 20 // before anything is known of the rate
	roomPercent = 50      // of the live heap, if that is more than any of these
)

// A Tuner sets GOGC after each collection.
type Tuner struct {
	before int   // GOGC, to be restored
	limit  int64 // on memory, to be restored

	mu        sync.Mutex // held while setting; protects the fields below
	stopped   bool
	last      time.Time // of the last collection, or of the start
	allocated uint64    // bytes until then
	room      uint64    // given then
}

// Pause switches the collector off until [Tuner.Start].
func Pause() *Tuner {
	return &Tuner{before: debug.SetGCPercent(-1), limit: debug.SetMemoryLimit(-1)}
}

// Start ends the pause. It does not collect at once, when clients are waiting for
// the server and the log has yet to be applied, but when the first room has been
// allocated. How much is live is only known after a collection, so the first one is
// triggered by a limit on all memory.
func (t *Tuner) Start() {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(m)
	t.last, t.allocated, t.room = time.Now(), m[3].Value.Uint64(), leastRoom
	objects, held := m[0].Value.Uint64(), m[1].Value.Uint64()-m[2].Value.Uint64()
	debug.SetMemoryLimit(min(t.limit, int64(held+max(firstRoom, objects/100*roomPercent))))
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
	m := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(m)
	now, live, allocated := time.Now(), m[0].Value.Uint64(), m[1].Value.Uint64()
	t.last, t.allocated, t.room = now, allocated, nextRoom(t.room, allocated-t.allocated, now.Sub(t.last))
	debug.SetGCPercent(percentFor(live, t.room))
	debug.SetMemoryLimit(t.limit)
	return true
}

// nextRoom returns the room after so many bytes were allocated in that time. It is at most twice the last: a short burst,
// such as the start, says little.
func nextRoom(last, bytes uint64, took time.Duration) uint64 {
	lasting := float64(bytes) * float64(roomTime) / float64(max(took, 1))
	return max(leastRoom, min(uint64(min(lasting, mostRoom)), 2*last))
}

// percentFor returns the GOGC that gives room to a heap of which so many bytes are live.
func percentFor(live, room uint64) int {
	// The runtime never collects below GOGC percent of 4 MiB: heapMinimum in runtime/mgcpacer.go.
	most := (live + room) * 100 / (4 << 20)
	return max(roomPercent, int(min(most, room*100/max(live, 1))))
}
