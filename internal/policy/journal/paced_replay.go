package journal

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
)

// A function can let a timer win a race, and then wait for the losing step before its next call. No entry shows that
// race, so a replay gives the step the victory, and leaves the recorded path. A deployment looks the same. The attempt
// therefore stores a verdict and ends, and the next attempt paces the steps. If that attempt leaves the path at the same
// entry, the code has changed. It stores that verdict and ends too, because the pacing has used up the task's timeout.
//
// A verdict is stored as a step with one of these names. Its value is the key of the entry that the replay has missed.
const (
	pacedName   = "mw: replay at the recorded speed"
	changedName = "mw: replay with changed code"
)

// maxCancelledPace limits the pacing in a cancelled task, whose compensation must fit into its grace period.
const maxCancelledPace = DefaultGrace / 3

// A pathCheck finds the entries that a replay has missed. It is not safe for concurrent use.
type pathCheck struct {
	order    *stepOrder
	verdicts map[string]int // how many the journal has, by name
	paced    map[Key]bool   // the missed entries whose steps are paced
	from     int            // the first turn that no verdict of changed code covers
	isOff    bool           // the function has received a new outcome, so it may take any path
	isInPool bool           // several goroutines have made new calls, so those calls reveal nothing
}

func isVerdict(e Entry) bool { return e.Kind == Step && strings.HasPrefix(e.Name, "mw: replay ") }

// newPathCheck returns the entries without the verdicts, and their order with the verdicts applied.
func newPathCheck(loaded []Entry, now time.Time) (*pathCheck, []Entry) {
	calls := slices.DeleteFunc(slices.Clone(loaded), isVerdict)
	c := &pathCheck{order: newStepOrder(calls, now), verdicts: make(map[string]int), paced: make(map[Key]bool)}
	turns := 0
	for _, e := range loaded {
		if isVerdict(e) {
			missed, _ := ParseKey(string(e.Value))
			c.verdicts[e.Name]++
			c.paced[missed] = e.Name == pacedName
			if e.Name == changedName {
				c.from = turns
			}
		} else if t := c.order.byKey[e.Key]; t != nil && t.entry != nil {
			turns++
		}
	}
	isPaced, next := false, task.Duration(0) // the Ended of the next outcome that has one
	for _, t := range slices.Backward(c.order.turns) {
		isEarlierAttempt := isSuspension(t.entry) || next > 0 && time.Duration(t.entry.Ended-next) > holdSlack
		isPaced, next = c.paced[t.entry.Key] || isPaced && !isEarlierAttempt, cmp.Or(t.entry.Ended, next)
		t.isPaced = isPaced && t.entry.Kind == Step
	}
	return c, calls
}

// isSuspension reports whether an entry can separate two attempts. No timer of the function outlasts that.
func isSuspension(e *Entry) bool { return e.Kind != Step && !e.IsAnnounced() }

// missed returns the first entry that the function has not called, although it has called a concurrent step that
// finished earlier in the same attempt. It returns the zero Key if there is no such entry.
func (c *pathCheck) missed() Key {
	if c.isOff {
		return Key{}
	}
	mayHaveRaced := false
	for _, t := range c.order.turns[c.from:] {
		switch {
		case t.entry == nil:
		case t.calledAt.IsZero() && mayHaveRaced:
			return t.entry.Key
		case isSuspension(t.entry):
			mayHaveRaced = false
		case t.isConcurrent && t.entry.Kind == Step:
			mayHaveRaced = true
		}
	}
	return Key{}
}

// verdict returns the request that records a missed entry.
func (c *pathCheck) verdict(missed Key) Request {
	name := pacedName
	if c.paced[missed] {
		name = changedName
	}
	return Request{Key: Key{Step, name, c.verdicts[name] + 1}, Value: []byte(missed.String()), Durable: true}
}
