package board

import (
	"math"
	"time"
)

// These bound how far beyond its slots a worker is given units, so that a task of no
// length does not cost the round trip of an idle slot.
const (
	aheadTime  = 100 * time.Millisecond // what the worker should complete in so long
	aheadMax   = 2000
	aheadParts = 4                      // a busy worker gets what it lacks in so many parts, for many cost less together
	rateTime   = 250 * time.Millisecond // after so long a completion counts for 1/e
	doubledMax = 100_000                // per second; a rate is not doubled beyond it
)

// rate estimates completions per second by an average that forgets.
type rate struct {
	value float64 // per second, at the time at
	at    time.Time
}

// add counts a completion.
func (r *rate) add(now time.Time) {
	r.value = r.now(now) + 1/rateTime.Seconds()
	r.at = now
}

// now returns the rate, which falls to zero while nothing is completed.
func (r *rate) now(now time.Time) float64 {
	age := now.Sub(r.at).Seconds()
	return r.value * math.Exp(-max(0, age)/rateTime.Seconds())
}

// ahead returns how many units should be done within aheadTime.
func (r *rate) ahead(now time.Time) int {
	if now.Sub(r.at) > time.Minute { // most workers, where there are many; saves time
		return 0
	}
	return int(min(r.now(now)*aheadTime.Seconds(), aheadMax))
}

// raiseRate doubles the rate of a worker that has run out of work. Its list has just lost so many units (gone), and
// still has so many (left).
//
// A worker completes no more than it is given, so its completions alone would never show that it could do more. If
// it has done most of what it may hold, and has a free slot now while units wait, it has waited for the master. The
// doubling ends when it no longer runs out of work between two lists.
func (b *Board) raiseRate(w *worker, gone, left int) {
	if b.count[waiting] == 0 {
		return
	}
	if ahead := w.rate.ahead(b.now); ahead > 0 && gone >= w.reg.Slots+ahead/2 && left < w.reg.Slots {
		rateNow := w.rate.now(b.now)
		w.rate = rate{value: max(rateNow, min(2*rateNow, doubledMax)), at: b.now}
	}
}
