package zkserver

import (
	"context"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// A serviceMode determines which clients this member serves. It depends on whether the member is in
// contact with a leader.
type serviceMode int32

const (
	serveAll serviceMode = iota

	// serveNone means that no clients are served. It applies once the member has had no contact
	// with a leader for noLeaderTimeout or silenceLimit, or its disk has hung for that long. Clients
	// are disconnected so that they can try another member.
	serveNone

	// serveReadOnly replaces serveNone if Config.ReadOnlyMode is set. Only clients that accept
	// stale reads are served.
	serveReadOnly
)

const (
	// noLeaderTimeout is how long clients wait for a new leader before they are disconnected. An
	// election takes a fraction of this time.
	noLeaderTimeout = 3 * time.Second

	// minNoLeaderTimeout is the shortest time that any client waits for a new leader. A client with
	// a short session timeout (less than twice noLeaderTimeout) waits for only half of its session
	// timeout. It then has the other half to find another member.
	minNoLeaderTimeout = time.Second

	// diskHangTimeout is how long a log write may take before the disk is considered hung.
	diskHangTimeout = time.Second

	// reportsPerTimeout is the minimum number of heartbeat reports within a session's timeout.
	reportsPerTimeout = 8

	// maxContactPeriod keeps the age of a healthy member's last contact below minNoLeaderTimeout.
	maxContactPeriod = minNoLeaderTimeout / 2
)

// contactLoop runs until ctx ends. In each period it starts or stops serving clients, depending on
// whether this member is in contact with a leader, and sends the leader a heartbeat report.
func (s *Server) contactLoop(ctx context.Context) error {
	last := time.Now()
	s.leaderContact = last
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		// Wake up together with the server's other periodic loops: see [async.NewAlignedTicker].
		period := s.contactPeriod(last)
		due := last.Add(period).Truncate(period).Sub(last)
		timer.Reset(due - time.Since(last))
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		}
		now := time.Now()
		// If this process was suspended, the missing contact does not mean that the leader is gone.
		// With a SyncLimit that time counts anyway, because the leader counts it.
		if late := now.Sub(last) - due; late > s.cfg.Tick && !s.hasSyncLimit() {
			s.leaderContact = now
		}
		last = now
		s.checkContact(now)
		s.sendHeartbeats()
		async.Wake(s.confirmQuorum)
	}
}

// contactPeriod returns the period of contactLoop. The short period suits the minimum session
// timeout. The long period saves CPU time, and applies while the leader acknowledges the reports
// and no client has a short session. A short session that connects during a long period is reported
// within half of its timeout.
func (s *Server) contactPeriod(now time.Time) time.Duration {
	short := min(s.cfg.Tick/2, maxContactPeriod, max(s.cfg.MinSessionTimeout/reportsPerTimeout, 5*time.Millisecond))
	long := max(short, min(short*reportsPerTimeout/2, maxContactPeriod))
	inContact := s.serves() && s.member.Role().HasLeader && now.Sub(s.leaderContact) < long+short
	if inContact && len(s.replica.ownersUpTo(reportsPerTimeout*long-1)) == 0 {
		return long
	}
	if !inContact && s.hasSyncLimit() {
		return min(short, silentContactPeriod)
	}
	return short
}

// checkContact updates the service mode from the time since the last contact with a leader.
func (s *Server) checkContact(now time.Time) {
	if contact := s.confirmedContact(s.lastContact(now)); contact.After(s.leaderContact) {
		s.leaderContact = contact
	}
	withoutLeader := now.Sub(s.leaderContact)
	limit, tolerant := noLeaderTimeout, s.toleratesSilence()
	if tolerant {
		limit = s.silenceLimit()
	}
	was := serviceMode(s.service.Load())
	switch {
	case was == serveAll && withoutLeader >= limit:
		s.stopService(withoutLeader)
	case was == serveNone && s.cfg.ReadOnlyMode && s.replica.hasSecret():
		s.service.Store(int32(serveReadOnly))
	case was != serveAll && withoutLeader < minNoLeaderTimeout:
		s.resumeService()
	case was == serveAll && withoutLeader >= minNoLeaderTimeout && !tolerant:
		s.closeShortSessions(withoutLeader)
	case was == serveReadOnly:
		s.closeSilentReadOnly(now)
	}
}

// lastContact returns the time of the last contact with the current leader, or the zero time.
func (s *Server) lastContact(now time.Time) time.Time {
	switch role := s.member.Role(); {
	// A hung disk counts as no contact, because this member cannot acknowledge writes.
	case s.member.DiskHangs() >= diskHangTimeout:
	case role.Leading:
		return now
	case role.HasLeader:
		return s.member.Heard()
	}
	return time.Time{}
}

// serves reports whether the server accepts all clients.
func (s *Server) serves() bool {
	return !s.recovering.Load() && serviceMode(s.service.Load()) == serveAll
}

// isReadOnly reports whether only clients that accept stale reads are served.
func (s *Server) isReadOnly() bool { return serviceMode(s.service.Load()) == serveReadOnly }

// reportsReadOnly reports whether monitoring shows this member as read-only. Unlike isReadOnly, it
// is also true for a new member that has never been part of a quorum and so has no state to serve
// yet.
func (s *Server) reportsReadOnly() bool {
	return s.cfg.ReadOnlyMode && serviceMode(s.service.Load()) != serveAll
}

// stopService closes all client connections. A pending request may still take effect, but not after
// its client has reconnected to another member.
func (s *Server) stopService(withoutLeader time.Duration) {
	to := serveNone
	if s.cfg.ReadOnlyMode && s.replica.hasSecret() {
		to = serveReadOnly
	}
	s.service.Store(int32(to)) // set the mode before listing the connections, so that no new connection is missed
	conns := s.replica.connections()
	s.log.Warn().Dur("took", withoutLeader).Int("conns", len(conns)).Bool("readonly", to == serveReadOnly).Dur("hangs", s.member.DiskHangs()).Msg("no contact with a leader or the disk is hung, disconnecting clients")
	for _, c := range conns {
		c.close(errNoLeader)
	}
}

// resumeService accepts all clients again. It disconnects read-only clients, so that they reconnect
// and get a replicated session.
func (s *Server) resumeService() {
	s.service.Store(int32(serveAll))
	s.log.Info().Msg("contact with the leader restored, serving clients")
	for _, c := range s.replica.connections() {
		if c.readOnly.Load() {
			c.close(errLeaderBack)
		}
	}
}

// closeShortSessions closes the connections that have spent half of their session timeout or more
// without a leader. Their clients need the remaining time to find another member.
//
// The leader has committed each connection's handshake, so the time before a connection was opened
// does not count. That matters because the last heartbeat report can be a long period older.
func (s *Server) closeShortSessions(withoutLeader time.Duration) {
	now := s.clock()
	for _, c := range s.replica.ownersUpTo(2 * withoutLeader) {
		if c.established.Load() && now-c.opened >= max(c.timeout/2, minNoLeaderTimeout) {
			c.close(errNoLeader)
		}
	}
}

// ownersUpTo returns the connections whose session timeout does not exceed the given timeout.
func (r *replica) ownersUpTo(timeout time.Duration) (conns []*conn) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for id, c := range r.owners {
		if s, ok := r.sessions.Get(id); ok && s.Timeout <= timeout {
			conns = append(conns, c)
		}
	}
	return conns
}

// closeSilentReadOnly closes read-only connections that have been silent for their session timeout.
// In read-only mode there is no leader to expire their sessions.
func (s *Server) closeSilentReadOnly(now time.Time) {
	for _, c := range s.replica.connections() {
		if c.readOnly.Load() && now.Sub(s.clockAt(c.activeAt(now.Sub(s.start)))) >= c.timeout {
			c.close(errSessionOver)
		}
	}
}
