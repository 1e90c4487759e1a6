package zkserver

import (
	"context"
	"time"
)

// With [Ensemble].SyncLimit, clients do not notice a silence between members that is shorter than
// that limit. Two rules make this safe:
//
//   - A member serves clients for at most silenceLimit after its last contact with a leader that a
//     quorum has confirmed.
//   - The leader expires no session that a silent member may still be serving: see
//     [session.Liveness.WaitForMembers].
//
// Elections do not depend on the limit. A refused connection can shorten a member's own service, but
// never the leader's wait, because a firewall or a proxy may refuse connections for a running member.

const (
	// contactSlack is added to the configured limit. The last contact can be maxContactPeriod older
	// than the silence, and the next contact may need a new connection and an election.
	contactSlack = 2 * time.Second

	// maxSyncLimit caps the configured limit, so that it cannot overflow.
	maxSyncLimit = 24 * time.Hour

	// silentContactPeriod is the longest period of contactLoop during a silence.
	silentContactPeriod = 100 * time.Millisecond

	// maxPingDelay is how long the oldest pending request may block pings.
	maxPingDelay = 250 * time.Millisecond
)

// hasSyncLimit reports whether this server is a member with a configured SyncLimit.
func (s *Server) hasSyncLimit() bool {
	return s.cfg.Ensemble.SyncLimit > 0 && !s.cfg.Ensemble.standalone()
}

// silenceLimit returns how long a member with a SyncLimit serves clients after its last contact.
func (s *Server) silenceLimit() time.Duration {
	ticks := min(time.Duration(s.cfg.Ensemble.SyncLimit), maxSyncLimit/s.cfg.Tick)
	return ticks*s.cfg.Tick + contactSlack
}

// toleratesSilence reports whether silenceLimit applies instead of noLeaderTimeout. It does not
// apply before the member has first served clients, or if the voters that refuse connections leave no quorum.
func (s *Server) toleratesSilence() bool {
	if !s.hasSyncLimit() || s.recovering.Load() {
		return false
	}
	voters, refusing := 0, 0
	for _, m := range s.members() {
		if m.Observer {
			continue
		}
		voters++
		if s.transport.Refuses(m.Number) {
			refusing++
		}
	}
	return voters-refusing > voters/2
}

// quorumLoop confirms the leader with a quorum whenever contactLoop wakes it, until ctx ends. A
// leader's own role and its acknowledgments prove no contact: it may have been frozen and replaced.
func (s *Server) quorumLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.confirmQuorum:
		}
		begin := s.clock()
		if err := s.member.ReadIndex(ctx); err != nil {
			return nil // the node has stopped, and runNode returns the cause
		}
		s.quorumContact.Store(int64(begin))
	}
}

// confirmedContact limits the time of a contact with the leader to the last confirmation by a
// quorum, if this member has a SyncLimit.
func (s *Server) confirmedContact(contact time.Time) time.Time {
	if confirmed := s.clockAt(time.Duration(s.quorumContact.Load())); s.hasSyncLimit() && confirmed.Before(contact) {
		return confirmed
	}
	return contact
}

// waitForSilentMembers makes this leader's expiries wait for the other members.
func (s *Server) waitForSilentMembers() {
	if !s.hasSyncLimit() {
		return
	}
	var others []int
	for _, m := range s.node.Status().Members { // includes removed members that still serve clients
		if m.Number != s.cfg.Ensemble.Number {
			others = append(others, m.Number)
		}
	}
	s.replica.live.WaitForMembers(others, s.silenceLimit())
}

// overtakes reports whether a request is answered ahead of the pending requests. A ping is, if they
// are stuck, because a client disconnects after two thirds of its session timeout without a reply.
// Clients recognize the reply by its xid. c.mu must be held.
func (c *conn) overtakes(o *op) bool {
	return o == pingOp && c.srv.hasSyncLimit() && c.srv.clock()-c.queue.oldest().since >= maxPingDelay
}
