package guard

import "time"

// A watchdog detects an unresponsive guard. The guard acknowledges each lease extension and
// enforces the last deadline that it acknowledged. After that deadline, a healthy guard kills the
// commands and reports the kill. A guard that stays silent is stopped or stuck, and must be killed
// so that its commands die.
//
// A watchdog reads no clock and is not safe for concurrent use. It is owned by a [link].
type watchdog struct {
	lease       uint64        // the newest lease
	due         int64         // the guard's deadline on the boot-time clock; 0 if it has none
	slack       time.Duration // how long after the deadline the guard may take to report
	late        bool          // the deadline has passed, and the slack period is running
	sent, acked uint64        // extensions sent and acknowledged
}

// extended records that an extension was sent.
func (w *watchdog) extended(lease uint64, deadline int64, slack time.Duration) {
	w.lease, w.slack = lease, slack
	w.sent++
	if w.due == 0 {
		w.due = deadline
	}
}

// answered records the guard's acknowledgment of an extension.
func (w *watchdog) answered(lease uint64, deadline int64) {
	w.acked++
	if lease == w.lease && w.due != 0 {
		w.due, w.late = deadline, false
	}
}

// revoked records that the commands of all leases numbered upTo or lower are dead.
func (w *watchdog) revoked(upTo uint64) {
	if upTo >= w.lease {
		w.due, w.late = 0, false
	}
}

// check returns the delay until the next check, and whether the guard must be killed. The slack
// period starts at the first check after the deadline, not at the deadline itself. The guard
// therefore gets the full period even if the machine was suspended across the deadline.
func (w *watchdog) check(now int64) (again time.Duration, kill bool) {
	switch {
	case w.due == 0:
		return 0, false // idle until the next extension
	case now < w.due:
		return time.Duration(w.due - now), false
	case w.late:
		return 0, true
	}
	w.late = true
	return max(w.slack, 1), false
}
