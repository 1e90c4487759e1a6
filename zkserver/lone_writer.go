package zkserver

import "sync/atomic"

// loneAfter is how many writes in a row make a client the only one: see [ensemble.Proposal].Lone. A request of another
// client may then wait for a sync, and ends that after one more write. So at most two of so many syncs delay others.
const loneAfter = 256

// A streak counts the writes that one client has made in a row, each after the answer to the last, with no other
// request in between. It is only a hint: requests that come at the same moment may be missed.
type streak struct {
	conn   atomic.Uint32
	writes atomic.Int32
}

// add counts a write, and reports whether the streak is long enough.
func (s *streak) add(conn uint32) (lone bool) {
	if s.conn.Load() != conn {
		s.conn.Store(conn)
		s.writes.Store(0)
	}
	return s.writes.Load() >= loneAfter || s.writes.Add(1) >= loneAfter
}

// countWrite reports whether the client is a lone writer. only says that it has no other request without an answer.
// Connections in memory have no network poller to be woken by.
func (c *conn) countWrite(only bool) (lone bool) {
	if only && c.socket != nil && c.srv.replica.inline.lone {
		return c.srv.streak.add(c.number)
	}
	c.endStreak()
	return false
}

// endStreak counts any other request. A server that has no lone writers leaves the shared counter alone.
func (c *conn) endStreak() {
	if c.srv.replica.inline.lone && c.srv.streak.writes.Load() != 0 {
		c.srv.streak.writes.Store(0)
	}
}
