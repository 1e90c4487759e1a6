package zkserver

import "sync/atomic"

// A write is lone if it probably has the server to itself: one client writes again and again, or some take turns, as a
// task's submitter, master and worker do. Its connection's reader then syncs and answers it, and without TLS wakes
// nobody: see [ensemble.Proposal].Lone. A read that comes meanwhile waits for the sync, so reads must be rare.
const (
	loneAfter     = 32 // writes are lone from this lead on
	writesPerRead = 4  // a write adds 1 to the lead, and a read takes so much from it
)

// writeLead weighs the recent writes against the reads, from 0 to twice loneAfter. It is only a hint: requests that
// come at the same moment may be missed.
type writeLead struct{ n atomic.Int32 }

// add changes the lead and returns it. At either end it leaves the memory alone, which all connections share.
func (l *writeLead) add(n int32) int32 {
	was := l.n.Load()
	now := min(max(was+n, 0), 2*loneAfter)
	if now != was {
		l.n.Store(now)
	}
	return now
}

// countWrite reports whether a write is lone. only says that the reader has nothing else to read or to send, and
// that its client has no other request without an answer. Any other write counts like a read.
func (c *conn) countWrite(only bool) (lone bool) {
	if only && c.srv.replica.inline.lone {
		return c.srv.writeLead.add(1) >= loneAfter
	}
	c.srv.writeLead.add(-writesPerRead)
	return false
}

// countReads counts the reads and pings of a burst of requests as one: they would wait for the same sync.
func (c *conn) countReads() {
	if c.burstReads {
		c.burstReads = false
		c.srv.writeLead.add(-writesPerRead)
	}
}
