package session

import "time"

const (
	// maxReportGap is the longest pause between the reports of a member that is in contact.
	maxReportGap = time.Second

	// recheckPeriod is how often the leader checks a session whose expiry waits for a member.
	recheckPeriod = 100 * time.Millisecond
)

// A memberWatch tracks the other members' reports during a leader's term. A member without contact
// keeps answering its clients for a limited time. The leader has no record of which member serves a
// session, so an overdue session waits for every member that may have unreported activity.
type memberWatch struct {
	members []int         // the members that may serve clients
	limit   time.Duration // how long a member serves clients after its last contact
	start   time.Time     // the start of the term, which counts as the last contact of all members
	streams map[int]reportStream
}

// A reportStream holds the arrival times of one member's reports.
type reportStream struct {
	last    time.Time // the latest report
	resumed time.Time // the first report after the latest gap

	// complete is the time up to which the member has reported all activity. The first reports after
	// a gap do not advance it, because the network may have delayed them.
	complete time.Time
}

// record notes that a member's report has arrived.
func (w *memberWatch) record(member int, now time.Time) {
	s := w.streams[member]
	if now.Sub(s.last) > maxReportGap {
		s.resumed = now
	}
	if s.last = now; now.Sub(s.resumed) >= maxReportGap {
		s.complete = now
	}
	w.streams[member] = s
}

// delaysExpiry reports whether a member may still be serving an overdue session, or has disconnected
// its client less than a third of the session timeout ago. A ZooKeeper client has the same margin
// when its own server is silent.
func (w *memberWatch) delaysExpiry(deadline time.Time, timeout time.Duration, now time.Time) bool {
	if now.Sub(deadline) >= w.limit {
		return false // a member whose reports keep stalling must not delay the expiry forever
	}
	for _, member := range w.members {
		s := w.streams[member]
		silence := min(now.Sub(s.last), now.Sub(w.start))
		if s.complete.Before(deadline) && silence < w.limit+timeout/3 {
			return true
		}
	}
	return false
}

// WaitForMembers makes overdue sessions wait until each of the given members has either reported
// past their deadline or stopped serving. The limit parameter is how long a member serves clients
// after its last contact with a leader. The call takes effect until the next call or the next term.
func (l *Liveness) WaitForMembers(members []int, limit time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.others.members, l.others.limit = members, limit
}

// Reported records that the leader of the given term has accepted a member's report. Call it after
// [Liveness.Report].
func (l *Liveness) Reported(member int, term uint64, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != 0 && l.term == term {
		l.others.record(member, now)
	}
}
