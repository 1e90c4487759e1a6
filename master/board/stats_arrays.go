package board

import "time"

// elementCounts holds what must be added to the counts of tasks so that each unassigned array
// element counts as one task.
type elementCounts struct {
	byState [stateCount]int // dispatched arrays are listed as waiting
	ready   map[*queue]int  // corresponds to class.ready
	pending map[*queue]int  // corresponds to class.pending

	at time.Time // when the elements were counted
}

// Counting visits every unfinished array. With more than maxArraysCounted arrays, the counts are
// therefore cached for elementCountsTime.
const (
	maxArraysCounted  = 2000
	elementCountsTime = 5 * time.Second
)

// countElements counts the unassigned elements of all arrays whose specs have been read.
func (t *arrayTable) countElements() *elementCounts {
	c := &t.counted
	if len(t.sizes) > maxArraysCounted && t.clock.now.Sub(c.at) < elementCountsTime {
		return c
	}
	*c = elementCounts{ready: make(map[*queue]int), pending: make(map[*queue]int), at: t.clock.now}
	for seq, n := range t.sizes {
		r, backingOff := t.units.get(Unit{Task: seq}), 0
		if r == nil {
			continue
		}
		switch a := t.byTask[seq]; {
		case a != nil && a.Array != nil:
			n, backingOff = a.Waiting(), a.BackingOff()
		case a != nil && a.wasRead:
			n = a.lastWaiting
		case r.state == dispatched: // the number of elements that are left is unknown
			continue
		}
		q := t.units.classes.of(r).queue
		switch r.state {
		case dispatched: // not included in any count of waiting tasks
			c.byState[waiting] += n
			c.ready[q] += n
			c.pending[q] += n + backingOff
		case waiting:
			c.byState[waiting] += n - 1
			c.ready[q] += n - 1
			c.pending[q] += n - 1 + backingOff
		case delayed, awaitingDeps:
			c.byState[r.state] += n - 1
			c.pending[q] += n - 1
		case held:
			c.byState[held] += n - 1
		}
		c.byState[delayed] += backingOff
	}
	return c
}

// recentWaiting is like countElements, but returns only the correction for waiting tasks. The
// value may be a second old, because the scheduler needs it in every round.
func (t *arrayTable) recentWaiting() int {
	if len(t.sizes) == 0 {
		return 0
	}
	if t.clock.now.Sub(t.counted.at) >= time.Second {
		t.countElements()
	}
	return t.counted.byState[waiting]
}
