package zkserver

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/session"
)

// A syncBatcher batches the leader confirmations for syncs and linearizable reads. All requests
// that arrive while a confirmation is in flight share the next one.
type syncBatcher struct {
	wake chan struct{} // capacity 1; add sends, run receives

	mu      sync.Mutex // protects waiting, and conn.unconfirmed of all connections
	waiting []*conn    // connections with unconfirmed requests, without duplicates
}

func newSyncBatcher() *syncBatcher { return &syncBatcher{wake: make(chan struct{}, 1)} }

// sync queues a sync or a linearizable read. The request is answered once the leader has confirmed
// it and it is the connection's oldest request. A standalone server needs no confirmation.
func (c *conn) sync(xid int32, o *op, body []byte) error {
	if c.srv.cfg.Ensemble.standalone() && c.srv.replica.keepsSession(c) {
		return c.serve(xid, o, body) // on a standalone server, every acknowledged write is already applied
	}
	r := request{xid: xid, stage: syncing, op: o, body: slices.Clone(body), size: len(body), since: c.srv.clock()}
	if err := c.enqueue(r); err != nil {
		return err
	}
	c.srv.syncs.add(c)
	return nil
}

// keepsSession reports whether c still owns its session and this member has not proposed to expire
// the session. If so, the session cannot expire for a full timeout, counted from the last request
// that was received before the call.
func (r *replica) keepsSession(c *conn) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.owners[c.session] == c && !r.live.Expiring(r.term, c.session)
}

func (s *syncBatcher) add(c *conn) {
	s.mu.Lock()
	if c.unconfirmed++; c.unconfirmed == 1 {
		s.waiting = append(s.waiting, c)
	}
	s.mu.Unlock()
	async.Wake(s.wake)
}

// run confirms batches of syncs with the confirm function, until ctx ends or that function fails.
func (s *syncBatcher) run(ctx context.Context, confirm func(context.Context, []*conn) error) error {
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

// take removes and returns the waiting connections, with the number of unconfirmed requests of
// each.
func (s *syncBatcher) take() (conns []*conn, requests []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	conns, s.waiting = s.waiting, nil
	for _, c := range conns {
		requests = append(requests, c.unconfirmed)
		c.unconfirmed = 0
	}
	return conns, requests
}

// synced marks the given number of the connection's oldest unconfirmed requests as ready to be
// answered, and wakes writeLoop.
func (c *conn) synced(requests int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue.synced(requests)
	c.workReady.Signal()
}

// An unacknowledged heartbeat report is resent with exponential backoff between these bounds.
const (
	minResend = 300 * time.Millisecond
	maxResend = 5 * time.Second
)

// confirm blocks until two conditions hold:
//
//   - Every write that was committed before the call is applied locally.
//   - The leader has acknowledged a heartbeat report that was sent after the call and lists the
//     sessions of conns.
//
// So an answered sync guarantees that its session lives for the full timeout, counted from when the
// sync was sent.
//
// Both conditions must be met in the same term; if the term changes, confirm starts over. If the
// term is the same before and after the ReadIndex, a majority followed that term's leader after the
// call, and all proposals of earlier leaders are applied locally. That leader does not acknowledge
// a report that lists a session whose expiry it has proposed, and later leaders give every session
// its full timeout. The report alone would not suffice, because a deposed leader may still
// acknowledge reports.
func (s *Server) confirm(ctx context.Context, conns []*conn) error {
	for {
		was := s.member.Role()
		var sent []*ensemble.UnloggedMessage
		if !was.Leading {
			sent = s.sendReport(s.heartbeatsOf(conns))
		}
		if err := s.member.ReadIndex(ctx); err != nil {
			return err
		}
		if ok, err := s.awaitReport(ctx, was.Term, conns, sent); ok || err != nil {
			return err
		}
	}
}

// awaitReport waits until the leader of the given term has acknowledged every message of a
// heartbeat report. The sent parameter holds those messages. It resends the report as necessary,
// and returns false if the term ends first.
func (s *Server) awaitReport(ctx context.Context, term uint64, conns []*conn, sent []*ensemble.UnloggedMessage) (bool, error) {
	again, wait := time.NewTimer(minResend), minResend
	defer again.Stop()
	for {
		changed := s.member.RoleChanged()
		switch role := s.member.Role(); {
		case role.Term != term, ackedInLaterTerm(term, sent):
			return false, nil
		case role.Leading:
			s.closeExpiring(term, conns)
			return true, nil
		case sent != nil && allAcked(term, sent):
			return true, nil
		}
		select {
		case <-ctx.Done():
			return false, context.Cause(ctx)
		case <-firstUnacked(sent):
			continue
		case <-changed:
		case <-again.C:
			wait = min(2*wait, maxResend)
			again.Reset(wait)
		}
		sent = s.sendReport(s.heartbeatsOf(conns))
	}
}

// closeExpiring closes the connections whose sessions this leader has proposed to expire. Their
// clients learn the outcome when they reconnect.
func (s *Server) closeExpiring(term uint64, conns []*conn) {
	for _, c := range conns {
		if s.replica.live.Expiring(term, c.session) {
			c.close(errSessionOver)
		}
	}
}

// ackedInLaterTerm reports whether any message of a heartbeat report was acknowledged by the leader
// of a later term than the given one.
func ackedInLaterTerm(term uint64, parts []*ensemble.UnloggedMessage) bool {
	return slices.ContainsFunc(parts, func(part *ensemble.UnloggedMessage) bool { return part.Term() > term })
}

// firstUnacked finds the first unacknowledged message of a heartbeat report, and returns a channel
// that is closed when that message is acknowledged. It returns nil if all messages are
// acknowledged.
func firstUnacked(parts []*ensemble.UnloggedMessage) <-chan struct{} {
	for _, part := range parts {
		if part.Term() == 0 {
			return part.Answered()
		}
	}
	return nil
}

// heartbeatsOf returns the time of last activity for the session of each connection. It omits
// sessions that have ended or moved to another connection. The leader would not acknowledge a
// report that lists such a session, and that would block the other clients' syncs.
func (s *Server) heartbeatsOf(conns []*conn) []session.Heard {
	s.replica.mu.RLock()
	conns = slices.DeleteFunc(slices.Clone(conns), func(c *conn) bool { return s.replica.owners[c.session] != c })
	s.replica.mu.RUnlock()
	now := s.clock()
	list := make([]session.Heard, len(conns))
	for i, c := range conns {
		list[i] = session.Heard{ID: c.session, Age: max(0, now-c.activeAt(now))}
	}
	return list
}
