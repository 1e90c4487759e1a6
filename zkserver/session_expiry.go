package zkserver

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/session"
)

const (
	// expiryPeriod is the longest sleep of expireLoop. It determines how precisely the loop detects
	// that the process was suspended.
	expiryPeriod = 500 * time.Millisecond

	// confirmTimeout is how long expireLoop waits for a majority to confirm this member's
	// leadership. If the confirmation takes longer than fastConfirm, the followers' heartbeat
	// reports may be delayed too. The loop then requires a second confirmation before it expires a
	// session.
	confirmTimeout = time.Second
	fastConfirm    = 20 * time.Millisecond
)

// expireLoop expires the sessions of silent clients while this member is the leader, until ctx
// ends.
//
//	new term        -> give every session its full timeout, plus a grace period for the
//	                   followers' heartbeat reports
//	loop woke late  -> the process was suspended and may have missed heartbeats, so extend
//	                   every session by the time since the previous iteration
//	session overdue -> confirm leadership with a majority, then propose the expiry; it
//	                   takes effect only in this term, and only if the client has not
//	                   reconnected
//
// A leader that has lost its majority gets no confirmation. So it never expires sessions whose
// heartbeat reports cannot reach it.
func (s *Server) expireLoop(ctx context.Context) error {
	last := time.Now()
	s.lead(last)
	pause := async.UntilAligned(expiryPeriod)
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		}
		now := time.Now()
		gap := now.Sub(last) // a stall may have begun right after the previous iteration
		late := gap - max(pause, expiryPeriod)
		last = now
		if s.lead(now) {
			if late > s.cfg.Tick {
				s.log.Warn().Dur("took", late).Msg("expiry check ran late, extending all sessions by the delay")
				s.creditStall(gap, now)
			}
			if err := s.expireOverdue(ctx, now); err != nil {
				return err
			}
		}
		pause = s.untilExpiry(time.Now())
		timer.Reset(pause)
	}
}

// creditStall extends every session by the length of a stall that has just ended.
func (s *Server) creditStall(stall time.Duration, now time.Time) {
	s.replica.mu.RLock()
	defer s.replica.mu.RUnlock()
	s.replica.live.CreditStall(stall, now, s.ownerActiveAt)
}

// untilExpiry is how long the expiry loop may sleep.
func (s *Server) untilExpiry(now time.Time) time.Duration {
	pause := async.UntilAligned(expiryPeriod)
	if due, ok := s.replica.live.Next(); ok {
		return min(max(due.Sub(now), time.Millisecond), pause)
	}
	return pause
}

// lead reports whether this member believes that it is the leader. It switches session tracking to
// the leader or follower role accordingly.
func (s *Server) lead(now time.Time) bool {
	role := s.member.Role()
	if !role.Leading {
		s.replica.live.Follow()
		return false
	}
	grace := s.cfg.Tick
	if s.cfg.Ensemble.standalone() {
		grace = 0
	}
	return s.replica.lead(role.Term, now.Add(grace))
}

// lead starts tracking session timeouts for a term, counted from the given time. It returns false
// until the term's first entry is applied, because before that the session table may lack some of
// the previous leader's sessions.
func (r *replica) lead(term uint64, from time.Time) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.term != term {
		return false
	}
	r.live.Lead(term, r.sessions, from)
	return true
}

// expireOverdue proposes to expire the sessions that have timed out on all members.
func (s *Server) expireOverdue(ctx context.Context, now time.Time) error {
	s.waitForSilentMembers()
	r := s.replica
	r.mu.RLock()
	overdue := r.live.Overdue(now, r.sessions, s.ownerActiveAt)
	r.mu.RUnlock()
	if len(overdue) == 0 {
		s.slowConfirmed = false
		return nil
	}
	if ok, err := s.confirmLead(ctx); !ok {
		return err // if err is nil, expireLoop tries again in its next iteration
	}
	// Hold the lock so that no concurrent reconnect is missed. A reconnect is either visible here,
	// or it restarts the session's timeout afterwards.
	r.mu.RLock()
	term, expired := r.live.Expire(now, r.sessions, s.ownerActiveAt)
	r.mu.RUnlock()
	for _, sess := range expired {
		if err := s.expire(ctx, term, sess); err != nil {
			return err
		}
	}
	return nil
}

// ownerActiveAt returns the time of the last activity on the local connection that owns a session.
// ok is false if there is no such connection. replica.mu must be held.
func (s *Server) ownerActiveAt(id session.ID) (at time.Time, ok bool) {
	c := s.replica.owners[id]
	if c == nil {
		return time.Time{}, false
	}
	return s.clockAt(c.activeAt(s.clock())), true
}

// confirmLead asks a majority to confirm this member's leadership. It returns true after one fast
// confirmation or two consecutive slow confirmations. By then, the followers' heartbeat reports can
// be assumed to have arrived.
func (s *Server) confirmLead(ctx context.Context) (bool, error) {
	begin := time.Now()
	limit, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	err := s.member.ReadIndex(limit)
	if errors.Is(err, ensemble.ErrStopped) {
		return false, err
	}
	slow := err != nil || time.Since(begin) > fastConfirm
	confirmed := !slow || s.slowConfirmed && err == nil
	s.slowConfirmed = slow && err == nil && !confirmed
	return confirmed, nil
}

// expire proposes to expire a session. If the disk is full, the session gets its full timeout
// again.
func (s *Server) expire(ctx context.Context, term uint64, sess session.Session) error {
	cmd := command.Command{Kind: command.ExpireSession, Session: sess.ID, Attach: sess.Attach, Term: term}
	err := s.writes.Enqueue(ctx, ensemble.Proposal{Data: cmd.Append(nil), Reserved: true})
	if errors.Is(err, ensemble.ErrDiskFull) {
		s.replica.live.Start(sess.ID, sess.Timeout, time.Now())
		return nil
	}
	return err
}

// onExpired is called for each session that this member has expired.
func (s *Server) onExpired(id session.ID) {
	s.stats.SessionsExpired.Add(1)
	s.expiryLog.Info().Str("session", hexID(id)).Msg("session expired")
}

// Followers send the leader heartbeat reports that list their active sessions, so that the leader
// does not expire them. [session.Liveness] holds the state on both sides.

// A heartbeatReporter tracks which of a follower's heartbeat reports the leader has acknowledged.
// It is owned by contactLoop.
type heartbeatReporter struct {
	term uint64 // the current leader's term

	// The leader has acknowledged all session activity up to this time on the server clock.
	since time.Duration

	sent []sentReport // unacknowledged reports, oldest first
}

// A sentReport is a heartbeat report that was sent to the leader. It lists every session that was
// active between heartbeatReporter.since and the report's start field. A report may be split into
// several messages (parts), and is acknowledged once all of them are.
type sentReport struct {
	parts []*ensemble.UnloggedMessage
	start time.Duration
}

// maxSentReports limits the unacknowledged reports that are tracked. Dropping the oldest loses
// nothing, because later reports repeat its content.
const maxSentReports = 64

// advance moves p.since forward to the time of the newest acknowledged report. It discards older
// reports, because the acknowledged report includes their content.
func (p *heartbeatReporter) advance() {
	for i := len(p.sent) - 1; i >= 0; i-- {
		if allAcked(p.term, p.sent[i].parts) {
			p.since = p.sent[i].start
			p.sent = p.sent[i+1:]
			return
		}
	}
}

// add records a report that was sent.
func (p *heartbeatReporter) add(parts []*ensemble.UnloggedMessage, start time.Duration) {
	if len(p.sent) == maxSentReports {
		p.sent = p.sent[1:]
	}
	p.sent = append(p.sent, sentReport{parts, start})
}

// allAcked reports whether every message of a heartbeat report was acknowledged by the leader of
// the given term or of a later term.
func allAcked(term uint64, parts []*ensemble.UnloggedMessage) bool {
	for _, part := range parts {
		if heard := part.Term(); heard == 0 || heard < term {
			return false
		}
	}
	return true
}

// sendHeartbeats sends the leader the sessions that were active since the last acknowledged report.
// An empty report is sent too, because its acknowledgment proves contact with the leader.
func (s *Server) sendHeartbeats() {
	role, p := s.member.Role(), &s.reporter
	if role.Leading || !role.HasLeader {
		*p = heartbeatReporter{}
		return
	}
	if p.term != role.Term {
		*p = heartbeatReporter{term: role.Term} // a new leader needs a full report
	}
	p.advance()
	start := s.clock()
	p.add(s.sendReport(s.activeSince(p.since, start)), start)
}

// sendReport sends a heartbeat report to the leader, split into as many messages as necessary.
func (s *Server) sendReport(list []session.Heard) (parts []*ensemble.UnloggedMessage) {
	for _, b := range session.EncodeReports(list, ensemble.MaxUnlogged) {
		parts = append(parts, s.member.Tell(b))
	}
	return parts
}

// receiveReport processes a follower's heartbeat report. It returns false if the follower must send
// the report again. It runs on the Raft loop.
func (s *Server) receiveReport(from int, term uint64, b []byte) bool {
	now := time.Now()
	if !s.replica.live.Report(term, b, now) {
		return false
	}
	s.replica.live.Reported(from, term, now)
	return true
}

// activeSince returns the sessions that were active on this member at or after the given time,
// including sessions whose connection has closed.
func (s *Server) activeSince(since, now time.Duration) []session.Heard {
	r := s.replica
	r.mu.RLock()
	owners := maps.Clone(r.owners)
	list := r.live.DisconnectedSince(s.clockAt(since), s.clockAt(now))
	r.mu.RUnlock()
	for id, c := range owners {
		if heard := c.activeAt(now); heard >= since {
			list = append(list, session.Heard{ID: id, Age: max(0, now-heard)})
		}
	}
	return list
}

// activeAt returns the server clock time of the connection's last activity. A connection that is
// waiting for the server counts as active now, because its client may be unable to send pings.
func (c *conn) activeAt(now time.Duration) time.Duration {
	if c.waiting.Load() > 0 {
		return now
	}
	return time.Duration(c.lastActive.Load())
}
