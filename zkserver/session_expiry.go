package zkserver

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/internal/beat"
	"github.com/mwqueue/mw/zkserver/command"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/session"
)

const (
	// expiryPeriod is how often the expiry loop looks at least, and so how well
	// it notices that it was late.
	expiryPeriod = 500 * time.Millisecond

	// confirmTime is how long the other members may take to confirm that this
	// one leads before the loop looks again. If they take longer than promptTime,
	// their reports may be delayed as well: then they must confirm a second time,
	// a period later.
	confirmTime = time.Second
	promptTime  = 20 * time.Millisecond
)

// expireLoop closes the sessions of silent clients while this member leads, until
// ctx ends.
//
//	new term  -> every session gets its full timeout, and a grace period in which
//	             the other members report whom they hear
//	was late? -> the clients may have been unheard because this process was stopped:
//	             every session gets its full timeout again
//	overdue   -> have a majority confirm that this member leads; propose to expire
//	             the session, which has an effect only in this term and if the client
//	             has not come back
//
// A leader that has lost the majority gets no confirmation, so it expires no session
// whose reports cannot reach it.
func (s *Server) expireLoop(ctx context.Context) error {
	last := time.Now()
	s.lead(last)
	pause := beat.Until(expiryPeriod)
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		}
		now := time.Now()
		late := now.Sub(last) - max(pause, expiryPeriod)
		last = now
		if s.lead(now) {
			if late > s.cfg.Tick {
				s.log.Warn().Dur("took", late).Msg("expiry was late, every session gets its whole timeout again")
				s.replica.live.RegrantAll(now)
			}
			if err := s.expireOverdue(ctx, now); err != nil {
				return err
			}
		}
		pause = s.untilExpiry(time.Now())
		timer.Reset(pause)
	}
}

// untilExpiry is how long the expiry loop may sleep.
func (s *Server) untilExpiry(now time.Time) time.Duration {
	pause := beat.Until(expiryPeriod)
	if due, ok := s.replica.live.Next(); ok {
		return min(max(due.Sub(now), time.Millisecond), pause)
	}
	return pause
}

// lead reports whether this member leads, as far as it knows, and tracks the
// sessions.
func (s *Server) lead(now time.Time) bool {
	role := s.member.Role()
	if !role.Leading {
		s.replica.live.Follow()
		return false
	}
	grace := s.cfg.Tick
	if s.cfg.Ensemble.alone() {
		grace = 0
	}
	return s.replica.lead(role.Term, now.Add(grace))
}

// lead begins a term as leader once its first entry is applied. Then the table has
// every session that the previous leader knew.
func (r *replica) lead(term uint64, from time.Time) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.term != term {
		return false
	}
	r.live.Lead(term, r.sessions, from)
	return true
}

// expireOverdue proposes to expire the sessions that no member has heard from.
func (s *Server) expireOverdue(ctx context.Context, now time.Time) error {
	r := s.replica
	r.mu.RLock()
	overdue := r.live.Overdue(now, r.sessions, s.ownerHeard)
	r.mu.RUnlock()
	if len(overdue) == 0 {
		s.confirmed = false
		return nil
	}
	if ok, err := s.confirmLead(ctx); !ok {
		return err // if it is nil, try again in the next period
	}
	// Under the lock: a client that comes back afterwards starts its session anew.
	r.mu.RLock()
	term, expired := r.live.Expire(now, r.sessions, s.ownerHeard)
	r.mu.RUnlock()
	for _, one := range expired {
		if err := s.expire(ctx, term, one); err != nil {
			return err
		}
	}
	return nil
}

// ownerHeard is when the connection that owns a session here was last heard from.
// replica.mu is locked.
func (s *Server) ownerHeard(id session.ID) (at time.Time, ok bool) {
	c := s.replica.owners[id]
	if c == nil {
		return time.Time{}, false
	}
	return s.clockAt(c.lastHeard(s.clock())), true
}

// confirmLead has a majority confirm that this member leads. It returns true if they
// did so promptly enough for their reports to be relied on.
func (s *Server) confirmLead(ctx context.Context) (bool, error) {
	begin := time.Now()
	limit, cancel := context.WithTimeout(ctx, confirmTime)
	defer cancel()
	err := s.member.ReadIndex(limit)
	if errors.Is(err, ensemble.ErrStopped) {
		return false, err
	}
	slow := err != nil || time.Since(begin) > promptTime
	confirmed := !slow || s.confirmed && err == nil
	s.confirmed = slow && err == nil && !confirmed
	return confirmed, nil
}

// expire proposes to expire a session. If the disk has no room for that, the session
// gets its full timeout again.
func (s *Server) expire(ctx context.Context, term uint64, one session.Session) error {
	cmd := command.Command{Kind: command.ExpireSession, Session: one.ID, Attach: one.Attach, Term: term}
	err := s.writes.Enqueue(ctx, ensemble.Proposal{Data: cmd.Append(nil), Reserved: true})
	if errors.Is(err, ensemble.ErrDiskFull) {
		s.replica.live.Start(one.ID, one.Timeout, time.Now())
		return nil
	}
	return err
}

// onExpired is called for each session that this member has expired.
func (s *Server) onExpired(id session.ID) {
	s.stats.SessionsExpired.Add(1)
	s.expiries.Info().Str("session", hexID(id)).Msg("session expired")
}
