package zkserver

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/mwqueue/mw/zkserver/operators"
)

// Resource limits. Every buffer, queue and wait in the server is bounded either here or in
// [Config].
const (
	// handshakeTimeout is how long a client may take to send its first frame, and to receive the
	// response.
	handshakeTimeout = 5 * time.Second

	// maxHandshake is the size limit of the first frame, in bytes. The longest valid handshake has
	// 45 bytes.
	maxHandshake = 1 << 10

	// maxPending and maxPendingBytes limit the pending requests of one connection. At the limit the
	// server stops reading from the connection. One request is always accepted.
	maxPending      = 1000
	maxPendingBytes = 4 << 20

	// maxTotalPendingBytes limits the pending requests across all connections. Above it, each
	// connection may have only one pending request.
	maxTotalPendingBytes = 256 << 20

	// These are the defaults of the fields of [Config] with the same names, unless its MemoryLimit is small.
	defaultMaxOutput      = 256 << 20
	defaultMaxInput       = 128 << 20
	defaultMaxWatchMemory = 2 << 30

	// outputLimit is the number of buffered output bytes at which the server stops serving a
	// connection's reads. reducedOutputLimit applies instead while the total output exceeds
	// Config.MaxOutput.
	outputLimit        = 256 << 10
	reducedOutputLimit = 16 << 10

	// maxEventBytes limits the buffered watch events of one connection. Backpressure cannot delay
	// events, so a client that exceeds the limit is disconnected. A connection with many watches has
	// a higher limit: see conn.eventLimit.
	maxEventBytes = 4 << 20

	// reducedEventBytes replaces maxEventBytes while the total output exceeds Config.MaxOutput. In
	// that state, a client that accepts no output for stallTimeout is disconnected. Above twice
	// Config.MaxOutput, the event limit drops to reducedOutputLimit and the timeout to a quarter of
	// stallTimeout.
	reducedEventBytes = 256 << 10
	stallTimeout      = time.Second

	// maxReply limits the reply to a multiRead, the only request whose reply can be many times
	// larger than any znode. A larger Config.MaxFrame overrides it.
	maxReply = 16 << 20

	// maxIdentities, maxIdentityBytes and maxIdentitiesBytes limit a connection's identities: their
	// number, the length of each, and their total encoded size. Every command of the connection
	// carries the encoded identities.
	maxIdentities      = 64
	maxIdentityBytes   = 256
	maxIdentitiesBytes = 4 << 10

	// filesReserved is the number of file descriptors set aside for the log and snapshots.
	filesReserved = 100

	// maxMaxFrame is the upper limit of Config.MaxFrame. A request is written, replicated and
	// applied in one piece, and all other writes wait for it.
	maxMaxFrame = 64 << 20

	// commandOverhead is an upper bound on the bytes that a command adds to its request.
	commandOverhead = maxIdentitiesBytes + 4<<10

	// drainTimeout is how long a server keeps answering pending requests during shutdown.
	drainTimeout = time.Second

	// lastRequestGrace is how long an idle connection waits during shutdown for a request that may
	// be in transit.
	lastRequestGrace = 20 * time.Millisecond

	// lingerTimeout is how long a connection stays half open after the server has closed it, so
	// that a TCP reset does not destroy the last reply.
	lingerTimeout = time.Second
)

// limitConnsToFiles lowers MaxConns so that a flood of connections cannot take the file descriptors
// that the log needs. The limit parameter is the process's file descriptor limit.
func (c Config) limitConnsToFiles(limit int) Config {
	if most := max(1, limit-filesReserved-c.adminFiles()); c.MaxConns > most {
		c.Log.Warn().Int("limit", limit).Int("conns", most).Msg("connection limit lowered because too few open files are allowed")
		c.MaxConns = most
		c.MaxConnsPerAddr = min(c.MaxConnsPerAddr, most)
	}
	return c
}

// adminFiles returns how many file descriptors the monitoring endpoints and the control socket may
// use.
func (c *Config) adminFiles() int {
	n := c.Operators.MaxFiles()
	if c.Control {
		n += operators.MaxControlConns
	}
	return n
}

// A connLimit limits the open connections, in total and per IP address.
type connLimit struct {
	total, perAddr int // the limits: in total, and per IP address

	mu     sync.Mutex // protects the fields below
	open   int
	byAddr map[netip.Addr]int
}

func newConnLimit(total, perAddr int) *connLimit {
	return &connLimit{total: total, perAddr: perAddr, byAddr: make(map[netip.Addr]int)}
}

// acquire counts a new connection. It returns false, and counts nothing, if a limit is reached.
func (l *connLimit) acquire(addr netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open >= l.total || l.byAddr[addr] >= l.perAddr {
		return false
	}
	l.open++
	l.byAddr[addr]++
	return true
}

func (l *connLimit) release(addr netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open--
	if l.byAddr[addr]--; l.byAddr[addr] == 0 {
		delete(l.byAddr, addr)
	}
}

// addrOf returns the peer's IP address, or the zero Addr if it has none, as with a pipe.
func addrOf(nc net.Conn) netip.Addr {
	if tcp, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
