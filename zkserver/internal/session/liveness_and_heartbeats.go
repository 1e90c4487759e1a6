package session

import (
	"encoding/binary"
	"maps"
	"sync"
	"time"
)

// Liveness is one member's record of when clients were last active. On the leader, it tracks the
// deadline of every session in a [Tracker]. On a follower, it holds only the activity that has not
// been reported to the leader yet. It is safe for concurrent use.
type Liveness struct {
	mu sync.Mutex // protects the fields below

	// term is the Raft term in which this member is the leader, or 0 on a follower.
	//
	// Invariant: on the leader, the tracker contains every session of the session [Table], except
	// for sessions whose expiry has been proposed.
	term    uint64
	tracker *Tracker

	// The expiring map records when each session's expiry was proposed in this term. An entry is
	// removed if the client reconnects to its session. After a session has ended, its entry stays
	// for the keepExpiring duration, because a member that has not applied the expiry yet may
	// report the session as active.
	expiring map[ID]time.Time

	// The disconnected map holds the last activity time of sessions whose connection to this member
	// has closed. It is filled only while this member is a follower.
	disconnected map[ID]time.Time

	// The reports field queues the followers' activity reports until [Liveness.Overdue] processes
	// them. reportBytes is their total size.
	reports     []report
	reportBytes int

	// The others field tracks the other members' reports in this term. If an overdue session is
	// waiting for a member, recheckAt is the time of the next check. Otherwise it is zero.
	others    memberWatch
	recheckAt time.Time
}

type report struct {
	term     uint64
	received time.Time
	b        []byte
}

const (
	// maxReports limits the total size of unprocessed reports, in bytes.
	maxReports = 16 << 20

	// keepExpiring is how long an ended session stays in Liveness.expiring. It is longer than the
	// time that a follower's report can be in flight.
	keepExpiring = time.Minute

	// maxAge is the longest time that a session can survive without activity.
	maxAge = time.Hour
)

// NewLiveness returns a Liveness in the follower state.
func NewLiveness() *Liveness {
	return &Liveness{tracker: NewTracker(), expiring: make(map[ID]time.Time), disconnected: make(map[ID]time.Time)}
}

// Lead switches to the leader state for the given term. Every session in t gets its full timeout,
// counted from the given time. Lead does nothing if it was already called for that term.
func (l *Liveness) Lead(term uint64, t *Table, from time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term == term {
		return
	}
	l.term, l.tracker = term, NewTracker()
	l.others = memberWatch{start: from, streams: make(map[int]reportStream)}
	clear(l.expiring)
	clear(l.disconnected)
	for s := range t.All() {
		l.tracker.Add(s.ID, s.Timeout, from)
	}
}

// Follow switches to the follower state and discards the leader's deadlines.
func (l *Liveness) Follow() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != 0 {
		l.term, l.tracker, l.recheckAt = 0, NewTracker(), time.Time{}
		clear(l.expiring)
	}
}

// Term returns the Raft term in which this member is the leader, or 0 on a follower.
func (l *Liveness) Term() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term
}

// Start gives a session its full timeout, counted from the given time. It does nothing on a
// follower.
func (l *Liveness) Start(id ID, timeout time.Duration, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != 0 {
		l.tracker.Add(id, timeout, now)
		delete(l.expiring, id)
	}
}

// Remove stops tracking a session that has ended.
func (l *Liveness) Remove(id ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tracker.Remove(id)
	delete(l.disconnected, id)
}

// Disconnected records that a session's connection to this member has closed. The heard parameter
// is the time of the session's last activity.
func (l *Liveness) Disconnected(id ID, heard time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != 0 {
		l.tracker.Touch(id, heard)
	} else {
		l.disconnected[id] = heard
	}
}

// DisconnectedSince returns the disconnected sessions whose last activity was at or after the
// "since" time, for the next report to the leader. It discards older entries, because the leader
// has already received them.
func (l *Liveness) DisconnectedSince(since, now time.Time) (list []Heard) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, heard := range l.disconnected {
		if age := now.Sub(heard); heard.Before(since) || age > maxAge {
			delete(l.disconnected, id)
		} else {
			list = append(list, Heard{id, max(0, age)})
		}
	}
	return list
}

// Report accepts a follower's activity report, which was encoded by [EncodeReports] for the leader
// of the given term. It returns false if the follower must report again. That happens if too many
// reports are queued, or if the report includes a session whose expiry has already been proposed.
// In the second case, the timeouts of the report's other sessions are refreshed anyway.
func (l *Liveness) Report(term uint64, b []byte, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reportBytes+len(b) > maxReports {
		return false
	}
	l.reports = append(l.reports, report{term, now, b})
	l.reportBytes += len(b)
	ok := true
	if len(l.expiring) > 0 {
		decodeReport(b, func(h Heard) { ok = ok && !l.expiringLocked(term, h.ID) })
	}
	return ok
}

// readReportsLocked applies the queued reports to the tracker.
func (l *Liveness) readReportsLocked() {
	for _, r := range l.reports {
		if r.term == l.term {
			decodeReport(r.b, func(h Heard) { l.tracker.Touch(h.ID, r.received.Add(-h.Age)) })
		}
	}
	l.reports, l.reportBytes = nil, 0
}

// Overdue returns the sessions in t that have been inactive for longer than their timeout. The
// callback lastHeard returns a session's last activity on this member, or false if the session is
// not connected here.
func (l *Liveness) Overdue(now time.Time, t *Table, lastHeard func(ID) (at time.Time, ok bool)) []Session {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.overdueLocked(now, t, lastHeard)
}

// Expire returns the same sessions as [Liveness.Overdue] and marks them as expiring. It also
// returns the term in which to propose their expiry. If a client reconnects before the expiry is
// applied, its session gets a new timeout.
func (l *Liveness) Expire(now time.Time, t *Table, lastHeard func(ID) (at time.Time, ok bool)) (term uint64, sessions []Session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	sessions = l.overdueLocked(now, t, lastHeard)
	for _, s := range sessions {
		l.tracker.Remove(s.ID)
		l.expiring[s.ID] = now
	}
	maps.DeleteFunc(l.expiring, func(id ID, since time.Time) bool {
		_, exists := t.Get(id)
		return !exists && now.Sub(since) > keepExpiring
	})
	return l.term, sessions
}

func (l *Liveness) overdueLocked(now time.Time, t *Table, lastHeard func(ID) (time.Time, bool)) (sessions []Session) {
	l.readReportsLocked()
	l.recheckAt = time.Time{}
	for id := range l.tracker.Expired(now) {
		s, exists := t.Get(id)
		if !exists {
			l.tracker.Remove(id)
			continue
		}
		at, local := lastHeard(id)
		if local && now.Sub(at) < s.Timeout {
			l.tracker.Touch(id, at)
			continue
		}
		if deadline, _ := l.tracker.Deadline(id); !local && l.others.delaysExpiry(deadline, s.Timeout, now) {
			l.recheckAt = now.Add(recheckPeriod)
			continue
		}
		sessions = append(sessions, s)
	}
	return sessions
}

// Expiring reports whether this member proposed the session's expiry as the leader of the given
// term, and the client has not reconnected since then.
func (l *Liveness) Expiring(term uint64, id ID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.expiringLocked(term, id)
}

func (l *Liveness) expiringLocked(term uint64, id ID) bool {
	_, ok := l.expiring[id]
	return ok && l.term == term
}

// Deadline returns the time at which a session becomes overdue, based on the activity reported so
// far.
func (l *Liveness) Deadline(id ID) (time.Time, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tracker.Deadline(id)
}

// Next returns the earliest time at which [Liveness.Overdue] may return a further session.
func (l *Liveness) Next() (time.Time, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next, ok := l.tracker.Next()
	if !l.recheckAt.IsZero() && (!ok || l.recheckAt.Before(next)) {
		return l.recheckAt, true
	}
	return next, ok
}

// CreditStall extends every session by the length of a stall that has just ended, during which this
// member may have been unable to receive heartbeats. The callback is as for [Liveness.Overdue].
func (l *Liveness) CreditStall(stall time.Duration, now time.Time, lastHeard func(ID) (at time.Time, ok bool)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// The tracker learns of activity lazily. Activity that it learned later would get no credit.
	l.readReportsLocked()
	for id := range l.tracker.sessions {
		if at, ok := lastHeard(id); ok {
			l.tracker.Touch(id, at)
		}
	}
	l.tracker.creditStall(stall, now)
}

// A Heard value records a session's last activity. Age is an upper bound on the time since that
// activity.
type Heard struct {
	ID  ID
	Age time.Duration
}

// reportVersion is the first byte of a report. The package doc describes the format.
const reportVersion = 1

// EncodeReports encodes a list of session activity as one or more reports for the leader. The limit
// parameter is the maximum size of a report in bytes. An empty list produces one report.
func EncodeReports(list []Heard, limit int) (reports [][]byte) {
	b := []byte{reportVersion}
	for _, h := range list {
		if len(b)+8+binary.MaxVarintLen64 > limit {
			reports = append(reports, b)
			b = []byte{reportVersion}
		}
		b = binary.BigEndian.AppendUint64(b, uint64(h.ID))
		b = binary.AppendUvarint(b, uint64(h.Age.Milliseconds()))
	}
	return append(reports, b)
}

// decodeReport calls yield for each session in a report, and stops at the first malformed entry. It
// ignores reports with an unknown version.
func decodeReport(b []byte, yield func(Heard)) {
	if len(b) == 0 || b[0] != reportVersion {
		return
	}
	for b = b[1:]; len(b) > 8; {
		id := ID(binary.BigEndian.Uint64(b))
		ms, n := binary.Uvarint(b[8:])
		if n <= 0 || ms > uint64(maxAge.Milliseconds()) {
			return
		}
		yield(Heard{id, time.Duration(ms) * time.Millisecond})
		b = b[8+n:]
	}
}
