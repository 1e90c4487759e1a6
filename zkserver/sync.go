package zkserver

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/session"
)

// syncs has the leader confirm sync requests and, with [Config].LinearizableReads,
// reads. All that arrive while one confirmation is under way share the next one.
type syncs struct {
	wake chan struct{} // has room for one; sent to by add, received by run

	mu      sync.Mutex // protects waiting, and conn.unconfirmed of all connections
	waiting []*conn    // each once
}

func newSyncs() *syncs { return &syncs{wake: make(chan struct{}, 1)} }

// sync queues a sync, or a linearizable read. It is answered when it is the oldest
// request of its connection and confirm has returned for it. A server alone needs no confirmation.
func (c *conn) sync(xid int32, o *op, body []byte) error {
	if c.srv.cfg.Ensemble.alone() && c.srv.replica.keepsSession(c) {
		return c.serve(xid, o, body) // what is acknowledged is applied, and no other member can know more
	}
	r := request{xid: xid, stage: syncing, op: o, body: slices.Clone(body), size: len(body), since: c.srv.clock()}
	if err := c.enqueue(r); err != nil {
		return err
	}
	c.srv.syncs.add(c)
	return nil
}

// keepsSession reports whether the connection has its session, and this member has not proposed to expire that. If
// so, it will not for a timeout after the last request that was heard before the call.
func (r *replica) keepsSession(c *conn) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.owners[c.session] == c && !r.live.Expiring(r.term, c.session)
}

func (s *syncs) add(c *conn) {
	s.mu.Lock()
	if c.unconfirmed++; c.unconfirmed == 1 {
		s.waiting = append(s.waiting, c)
	}
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// run confirms syncs until ctx ends or confirm fails.
func (s *syncs) run(ctx context.Context, confirm func(context.Context, []*conn) error) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.wake:
		}
		conns, requests := s.take()
		if err := confirm(ctx, conns); err != nil {
			return fmt.Errorf("sync: %w", err)
		}
		for i, c := range conns {
			c.synced(requests[i])
		}
	}
}

// take returns the connections that wait, and how many requests of each do.
func (s *syncs) take() (conns []*conn, requests []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	conns, s.waiting = s.waiting, nil
	for _, c := range conns {
		requests = append(requests, c.unconfirmed)
		c.unconfirmed = 0
	}
	return conns, requests
}

// synced lets the oldest requests that wait for a confirmation be answered.
func (c *conn) synced(requests int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue.synced(requests)
	c.work.Signal()
}

// A report that is not confirmed was lost, or the link is slow. It is sent again
// after minResend, and then after twice as long each time.
const (
	minResend = 300 * time.Millisecond
	maxResend = 5 * time.Second
)

// confirm returns when everything that was committed anywhere before the call is
// applied here, and the leader has heard, after the call, of the sessions of these
// connections. So a client whose sync is answered in time can rely on its session
// for the full timeout from the sending of the sync. Reads and pings promise no such
// thing, because a follower answers them by itself.
//
// Both must happen in one term. This member is in it before the ReadIndex and after
// it, so a majority followed its leader after the call, and everything that earlier
// leaders had proposed is applied here. That leader confirms no report of a session
// whose expiry it has proposed, and later leaders give every session its full timeout.
// The report alone is not enough: a deposed leader that does not know it yet receives
// reports, too. When the term changes, confirm starts again.
func (s *Server) confirm(ctx context.Context, conns []*conn) error {
	for {
		was := s.member.Role()
		var sent []*ensemble.UnloggedMessage
		if !was.Leading {
			sent = s.sendReport(s.heardFrom(conns))
		}
		if err := s.member.ReadIndex(ctx); err != nil {
			return err
		}
		if ok, err := s.awaitReport(ctx, was.Term, conns, sent); ok || err != nil {
			return err
		}
	}
}

// awaitReport returns true when the leader of the term has confirmed the report whose
// parts are sent, and sends it again until then. It returns false when the term is
// over.
func (s *Server) awaitReport(ctx context.Context, term uint64, conns []*conn, sent []*ensemble.UnloggedMessage) (bool, error) {
	again, wait := time.NewTimer(minResend), minResend
	defer again.Stop()
	for {
		changed := s.member.RoleChanged()
		switch role := s.member.Role(); {
		case role.Term != term, confirmedAfter(term, sent):
			return false, nil
		case role.Leading:
			s.closeExpiring(term, conns)
			return true, nil
		case sent != nil && allHeard(term, sent):
			return true, nil
		}
		select {
		case <-ctx.Done():
			return false, context.Cause(ctx)
		case <-firstUnanswered(sent):
			continue
		case <-changed:
		case <-again.C:
			wait = min(2*wait, maxResend)
			again.Reset(wait)
		}
		sent = s.sendReport(s.heardFrom(conns))
	}
}

// closeExpiring closes the connections of sessions that this member, as the leader,
// has proposed to expire. Their clients learn the outcome when they connect again.
func (s *Server) closeExpiring(term uint64, conns []*conn) {
	for _, c := range conns {
		if s.replica.live.Expiring(term, c.session) {
			c.close(errSessionOver)
		}
	}
}

// confirmedAfter reports whether the leader of a later term has confirmed a part.
func confirmedAfter(term uint64, parts []*ensemble.UnloggedMessage) bool {
	return slices.ContainsFunc(parts, func(one *ensemble.UnloggedMessage) bool { return one.Term() > term })
}

// firstUnanswered is closed when the first part without an answer gets one. It is
// nil if every part has been answered.
func firstUnanswered(parts []*ensemble.UnloggedMessage) <-chan struct{} {
	for _, one := range parts {
		if one.Term() == 0 {
			return one.Answered()
		}
	}
	return nil
}

// heardFrom lists when the sessions of connections were heard from. It leaves out
// those that have ended or moved: the leader confirms no report that has them, and
// the syncs of other clients must not wait for that.
func (s *Server) heardFrom(conns []*conn) []session.Heard {
	s.replica.mu.RLock()
	conns = slices.DeleteFunc(slices.Clone(conns), func(c *conn) bool { return s.replica.owners[c.session] != c })
	s.replica.mu.RUnlock()
	now := s.clock()
	list := make([]session.Heard, len(conns))
	for i, c := range conns {
		list[i] = session.Heard{ID: c.session, Age: max(0, now-c.lastHeard(now))}
	}
	return list
}
