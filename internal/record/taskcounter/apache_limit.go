// Package taskcounter holds the rules for the task counter on Apache ZooKeeper. It does no I/O.
//
// The counter is the sequence number of /tasks. On mw's server it wraps from 2147483647 to
// -2147483648. Apache ZooKeeper 3.6 and later only ever raises the stored counter (see
// DataTree.createNode), so it stays at 2147483647 and the same name is issued again. An operator must
// move the counter to -2147483648 in the data directory, from where Apache ZooKeeper counts up for
// another 2³² numbers.
package taskcounter

import (
	"errors"
	"fmt"
	"time"
)

const (
	// Wrapped is the first number after the point at which Apache ZooKeeper's counter stops.
	Wrapped = 1 << 31

	// Earliest is the lowest counter that may be moved to [Wrapped]. Task numbers are ordered
	// correctly only while they are fewer than 2³¹ apart, so the jump must be shorter than that.
	Earliest = 1 << 28

	// lastTask is the number from which new tasks are refused. The remaining numbers are for the
	// hooks and steps of accepted tasks and for control requests.
	lastTask = Wrapped - 10_000_000

	// lastControl is the number from which hooks, workflow steps and control requests are refused too.
	lastControl = Wrapped - 1_000_000

	// warnAhead is how long before the projected end a warning begins.
	warnAhead = 180 * 24 * time.Hour
)

// Remedy describes the maintenance step, for errors and warnings.
const Remedy = `stop ZooKeeper and run "mw server wrap-counter" on its data directory`

// ErrExhausted reports that Apache ZooKeeper is about to run out of task numbers.
var ErrExhausted = errors.New("the task counter is near 2147483647, where Apache ZooKeeper would issue the same task ID twice: " + Remedy)

// IsNear reports whether the counter is so close to its end that a cached value is not good enough.
func IsNear(next uint32) bool { return Wrapped-Earliest <= next && next < Wrapped }

// Check returns [ErrExhausted] if Apache ZooKeeper must not issue the given number to a task.
// With mayUseReserve, the task is a control request or follows from an accepted task.
func Check(next uint32, mayUseReserve bool) error {
	if next < lastTask || next >= Wrapped || mayUseReserve && next < lastControl {
		return nil
	}
	return ErrExhausted
}

// Left returns how many tasks Apache ZooKeeper accepts before the maintenance step.
func Left(next uint32) uint32 {
	if Check(next, false) != nil {
		return 0
	}
	return lastTask - next
}

// Warning describes the counter's state if the maintenance step is due, and returns "" otherwise.
// The step is due when half of the numbers are used, or earlier if they last less than 180 days at
// the average rate. The age parameter is the age of /tasks.
func Warning(next uint32, age time.Duration) string {
	if next < Earliest || next >= Wrapped {
		return ""
	}
	if next >= lastTask {
		return fmt.Sprintf("the task counter is at %d, and new tasks are refused, because Apache ZooKeeper cannot count past 2147483647", next)
	}
	left := Left(next)
	if next < Wrapped/2 && age.Hours()*float64(left)/float64(next) > warnAhead.Hours() {
		return ""
	}
	return fmt.Sprintf("the task counter is at %d; after %d more tasks, new tasks are refused, because Apache ZooKeeper cannot count past 2147483647", next, left)
}
