package operators

import "time"

// A Tally holds the reply statistics of one connection. The caller must synchronize access. Times
// are readings of the server's clock.
type Tally struct {
	Opened   time.Duration
	BytesOut int64

	lastOp                 string // operation name, as printed by the "cons" command
	xid                    int32
	zxid                   int64
	lastLatency            time.Duration // latency of the last request
	minLatency, maxLatency time.Duration
	sum                    time.Duration
	count                  int64

	replySizes
}

// replySizes tracks the last, smallest and largest reply size. The sizes are 0 before the first
// reply.
type replySizes struct {
	replied                    time.Duration // time of the last reply
	lastSize, minSize, maxSize int
}

// The "cons" command prints these names as the last operation of a connection that has no recorded
// request.
const (
	OpSession = "SESS" // the session was just created or resumed
	OpNone    = "NA"   // the statistics were reset
)

// NewTally returns the Tally of a connection that was opened at the given time.
func NewTally(opened time.Duration) Tally { return Tally{Opened: opened, lastOp: OpSession} }

// Add records one reply, with its size in bytes and the time at which it was sent. The took
// parameter is the request's latency.
func (t *Tally) Add(op string, xid int32, zxid int64, size int, now, took time.Duration) {
	if t.count == 0 || took < t.minLatency {
		t.minLatency = took
	}
	if t.minSize == 0 || size < t.minSize {
		t.minSize = size
	}
	t.maxLatency, t.maxSize = max(t.maxLatency, took), max(t.maxSize, size)
	t.lastOp, t.replied, t.lastLatency, t.lastSize = op, now, took, size
	t.sum += took
	t.count++
	t.BytesOut += int64(size)
	if xid > 0 {
		t.xid = xid
	}
	if zxid > 0 {
		t.zxid = zxid
	}
}

// Reset clears everything except the Opened field.
func (t *Tally) Reset() { *t = Tally{Opened: t.Opened, lastOp: OpNone} }

// ResetSizes clears the reply sizes.
func (t *Tally) ResetSizes() { t.replySizes = replySizes{replied: t.replied} }

// Describe fills c with the statistics that the "cons" command prints.
func (t *Tally) Describe(c *Conn) {
	c.LastOp, c.LastXid, c.LastZxid, c.LastReply = t.lastOp, t.xid, t.zxid, t.replied
	c.Last, c.Min, c.Max = t.lastLatency, t.minLatency, t.maxLatency
	if t.count > 0 {
		c.Avg = t.sum / time.Duration(t.count)
	}
}

// Totals holds the frame and byte counts of one or more connections.
type Totals struct{ Received, Sent, BytesIn, BytesOut int64 }

func (t *Totals) add(u Totals) {
	t.Received += u.Received
	t.Sent += u.Sent
	t.BytesIn += u.BytesIn
	t.BytesOut += u.BytesOut
}

func (t *Totals) sub(u Totals) { t.add(Totals{-u.Received, -u.Sent, -u.BytesIn, -u.BytesOut}) }

// Sums aggregates the totals and reply sizes of several connections. The zero value is empty.
type Sums struct {
	Totals
	replySizes
}

// Add adds one connection's statistics to s.
func (s *Sums) Add(totals Totals, t *Tally) {
	s.Totals.add(totals)
	s.addSizes(t.replySizes)
}

func (s *replySizes) addSizes(more replySizes) {
	if more.lastSize == 0 {
		return
	}
	if s.lastSize == 0 || more.replied > s.replied {
		s.replied, s.lastSize = more.replied, more.lastSize
	}
	if s.minSize == 0 || more.minSize < s.minSize {
		s.minSize = more.minSize
	}
	s.maxSize = max(s.maxSize, more.maxSize)
}

// sizes returns the last, smallest and largest reply size, or -1 for each before the first reply.
func (s *Sums) sizes() (latest, least, most int64) {
	if s.lastSize == 0 {
		return -1, -1, -1
	}
	return int64(s.lastSize), int64(s.minSize), int64(s.maxSize)
}
