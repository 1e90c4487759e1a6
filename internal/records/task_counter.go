package records

import (
	"errors"
	"fmt"
	"time"
)

// This file holds the rules for the task counter on Apache ZooKeeper.
//
// The counter is the sequence number of /tasks. On mw's server it wraps from 2147483647 to
// -2147483648. Apache ZooKeeper 3.6 and later only ever raises the stored counter (see
// DataTree.createNode), so it stays at 2147483647 and the same name is issued again. An operator must
// move the counter to -2147483648 in the data directory, from where Apache ZooKeeper counts up for
// another 2³² numbers.

const (
	// CounterWrapped is the first number after the point at which Apache ZooKeeper's counter stops.
	CounterWrapped = 1 << 31

	// EarliestCounter is the lowest counter that may be moved to [CounterWrapped]. Task numbers are ordered
	// correctly only while they are fewer than 2³¹ apart, so the jump must be shorter than that.
	EarliestCounter = 1 << 28

	// lastTask is the number from which new tasks are refused. The remaining numbers are for the
	// hooks and steps of accepted tasks and for control requests.
	lastTask = CounterWrapped - 10_000_000

	// lastControl is the number from which hooks, workflow steps and control requests are refused too.
	lastControl = CounterWrapped - 1_000_000

	// warnAhead is how long before the projected end a warning begins.
	warnAhead = 180 * 24 * time.Hour
)

// CounterRemedy describes the maintenance step, for errors and warnings.
const CounterRemedy = `stop ZooKeeper and run "mw server wrap-counter" on its data directory`

// ErrCounterExhausted reports that Apache ZooKeeper is about to run out of task numbers.
var ErrCounterExhausted = errors.New("the task counter is near 2147483647, where Apache ZooKeeper would issue the same task ID twice: " + CounterRemedy)

// IsCounterNearLimit reports whether the counter is so close to its end that a cached value is not good enough.
func IsCounterNearLimit(next uint32) bool {
	return CounterWrapped-EarliestCounter <= next && next < CounterWrapped
}

// CheckCounter returns [ErrCounterExhausted] if Apache ZooKeeper must not issue the given number to a task.
// With mayUseReserve, the task is a control request or follows from an accepted task.
func CheckCounter(next uint32, mayUseReserve bool) error {
	if next < lastTask || next >= CounterWrapped || mayUseReserve && next < lastControl {
		return nil
	}
	return ErrCounterExhausted
}

// CounterLeft returns how many tasks Apache ZooKeeper accepts before the maintenance step.
func CounterLeft(next uint32) uint32 {
	if CheckCounter(next, false) != nil {
		return 0
	}
	return lastTask - next
}

// CounterWarning describes the counter's state if the maintenance step is due, and returns "" otherwise.
// The step is due when half of the numbers are used, or earlier if they last less than 180 days at
// the average rate. The age parameter is the age of /tasks.
func CounterWarning(next uint32, age time.Duration) string {
	if next < EarliestCounter || next >= CounterWrapped {
		return ""
	}
	if next >= lastTask {
		return fmt.Sprintf("the task counter is at %d, and new tasks are refused, because Apache ZooKeeper cannot count past 2147483647", next)
	}
	left := CounterLeft(next)
	if next < CounterWrapped/2 && age.Hours()*float64(left)/float64(next) > warnAhead.Hours() {
		return ""
	}
	return fmt.Sprintf("the task counter is at %d; after %d more tasks, new tasks are refused, because Apache ZooKeeper cannot count past 2147483647", next, left)
}
