package board

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// Very short tasks are assigned in batches: they fill the free slots of one worker before the next
// worker gets any. Delivering and reporting a batch costs about as much as a single task, and that
// cost far exceeds the work of such a task. An idle worker gets several tasks per slot if it can finish
// them within maxShortDuration. See TestLongManyWorkers in package mwtest.
//
// Only handler tasks are batched, because one class holds commands of all kinds.
const (
	maxShortDuration = 5 * time.Millisecond // the longest run of a very short task
	minShortRate     = 200                  // completions per second below which batches save too little
	maxBatchDepth    = 8                    // tasks per slot in one batch

	// batchMemory is how long a class stays batched after its rate has dropped. Without it, each burst
	// would begin with one task for every worker, which is the most expensive way to deliver them.
	batchMemory = 10 * time.Second

	// durationSampling is the number of a class's completions per duration that is read.
	durationSampling = 64
)

// A durationSample tracks whether the units of a class are very short.
type durationSample struct {
	completed rate
	fastAt    time.Time     // when the rate was last at least minShortRate
	unsampled int           // reads of finished units since the last sample
	isShort   bool          // the result of the last sample
	average   time.Duration // moving average of the very short samples
}

// mayBatch reports whether the class is batched if its units are very short. Tasks with resource
// requirements are not, because their placement matters.
func (c *class) mayBatch() bool {
	return c.demand.Handler != "" && len(c.demand.Needs) == 0 && !c.isArray
}

// isBatched reports whether very short units of the class have recently finished at a high rate.
func (c *class) isBatched(now time.Time) bool {
	return c.durations.isShort && c.mayBatch() && now.Sub(c.durations.fastAt) < batchMemory
}

// sampleDuration returns the number of the attempt whose duration is read together with the status of
// a unit that has left its worker. It returns 0 for most units.
func (b *Board) sampleDuration(r *record) int {
	c := b.classes.of(r)
	if !c.mayBatch() {
		return 0
	}
	if c.durations.unsampled++; c.durations.unsampled < durationSampling {
		return 0
	}
	c.durations.unsampled = 0
	return int(r.attempts) + 1
}

// durationRead counts a unit that a worker has finished. The attempt is nil if it was not read.
func (b *Board) durationRead(r *record, a *task.Attempt) {
	c := b.classes.of(r)
	if !c.mayBatch() {
		return
	}
	if c.durations.completed.add(b.clock.now); c.durations.completed.value >= minShortRate {
		c.durations.fastAt = b.clock.now
	}
	if a != nil {
		c.durations.add(a)
	}
}

func (d *durationSample) add(a *task.Attempt) {
	took := max(0, a.Ended.Sub(a.Started))
	// Failing tasks are spread, because a broken worker fails its tasks quickly.
	if d.isShort = a.Outcome == task.OutcomeDone && !a.Started.IsZero() && took <= maxShortDuration; d.isShort {
		d.average = (cmp.Or(d.average, took) + took) / 2
	}
}

// batchDepth returns the number of units per slot that a worker finishes within maxShortDuration. It returns 1
// while the rate is low, so no unit waits for a slot from about a second after the units have become long.
func (d *durationSample) batchDepth(now time.Time) int {
	if d.completed.at(now) < minShortRate {
		return 1
	}
	return int(min(maxShortDuration/max(d.average, 1), maxBatchDepth))
}

// A taskBatch is a sequence of assignments to one worker within a round. The zero value has ended.
type taskBatch struct {
	to     *capacity
	first  *class
	queued int // how many more units of the first class may exceed the worker's slots
}

// beginBatch starts a batch on the worker that was chosen for a unit of the class. Only an idle worker
// gets more units than slots, so batches cannot keep a worker from becoming free for larger units. A remote
// worker does not, because it would not hand them back if they turned out to be long.
func beginBatch(c *capacity, of *class, mayQueue bool, now time.Time) taskBatch {
	b := taskBatch{to: c, first: of}
	isIdle := c.load == 0 && c.free > 0 && !c.trial && len(c.reserved) == 0
	if mayQueue && isIdle && of.isBatched(now) && c.owner.mayPrefetch() && !slices.Contains(c.reg.Knows, records.LeaseRemote) {
		b.queued = c.free * (of.durations.batchDepth(now) - 1)
	}
	return b
}

// admit reports whether the next unit, which is of the given class, goes to the batch's worker. If the unit
// exceeds the worker's slots, admit grants the prefetch capacity for it.
func (b *taskBatch) admit(of *class, mayQueue bool, now time.Time) bool {
	c := b.to
	if c == nil || !of.isBatched(now) || !of.mayStart() {
		return false
	}
	if of != b.first {
		b.queued = 0 // the units of the other class may be longer
	}
	if c.free > 0 {
		return c.hasRoom(of) && c.canRun(of) && !c.isTrial(of)
	}
	if !mayQueue || b.queued == 0 || c.hasSuspect {
		return false
	}
	b.queued--
	c.prefetch = max(c.prefetch, 1)
	return true
}
