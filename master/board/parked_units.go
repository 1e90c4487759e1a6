package board

import (
	"time"

	"github.com/mwqueue/mw/task"
)

// A unit that waits for the blob store is parked: it stays assigned, but occupies nothing on its worker. The
// worker decides that; it is unrelated to the state of a record that the master cannot process.

// unparkDelay bounds the time between the end of a unit's parking and the master's reading of its hand-back.
const unparkDelay = 5 * time.Second

// updateParked applies the parked units of a new registration.
func (w *worker) updateParked() {
	if w.parked != nil {
		w.parked, w.unparkedAt = nil, w.table.clock.now
	}
	if len(w.reg.Parked) > 0 {
		w.parked = make(map[task.ID]bool, len(w.reg.Parked))
	}
	for _, id := range w.reg.Parked {
		w.parked[id] = true
	}
}

func (w *worker) isParked(u Unit) bool { return w.parked != nil && w.parked[task.ID(u.Name())] }

// waitsForStore reports whether the blob store explains the worker's hand-backs. The worker is then not
// paused, because it can run other units.
func (w *worker) waitsForStore() bool {
	wasParking := !w.unparkedAt.IsZero() && w.table.clock.now.Sub(w.unparkedAt) < unparkDelay
	return w.reg.Fault == "" && (w.parked != nil || len(w.reg.Suspended) > 0 || wasParking)
}
