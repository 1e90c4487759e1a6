package tcp

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// A connLimiter limits the resources that unverified servers can use. It accepts every connection,
// but closes the oldest handshake if too many are in progress. Idle connections therefore cannot
// lock members out. An IP address is "known" once a member has used it, and known addresses have
// separate limits.
type connLimiter struct {
	mu         sync.Mutex   // protects the fields below
	handshakes []*handshake // handshakes in progress, oldest first
	known      []netip.Addr // IP addresses that members have used, most recent last

	// Number of connections from servers that have not joined an ensemble, by IP address.
	joining map[netip.Addr]int
	// Number of those connections that come from unknown addresses.
	joiningUnknown int
}

// A handshake is a connection whose handshake is in progress.
type handshake struct {
	net.Conn
	addr    netip.Addr
	evicted bool // the connection was closed to make room for another handshake
}

const (
	maxHandshakes       = 32 // handshakes from all unknown addresses together
	maxHandshakesByAddr = 16 // handshakes from one address

	// maxJoining limits the connections from servers that have not joined an ensemble. The limit
	// applies to all unknown addresses together, and separately to each known address, because
	// several members may share an address.
	maxJoining       = 64
	maxJoiningByAddr = 16 // joining connections from one unknown address

	maxKnown = 1024
)

var (
	errEvicted     = errors.New("slow handshake closed to make room for other connections")
	errTooManyJoin = errors.New("too many servers without an ensemble are connected")
)

func newConnLimiter() *connLimiter { return &connLimiter{joining: make(map[netip.Addr]int)} }

// begin registers a handshake. If there are too many, it also returns older handshakes for the caller to close.
func (g *connLimiter) begin(c net.Conn) (k *handshake, evicted []*handshake) {
	k = &handshake{Conn: c, addr: hostOf(c.RemoteAddr())}
	g.mu.Lock()
	defer g.mu.Unlock()
	evicted = g.evictLocked(evicted, maxHandshakesByAddr, func(other *handshake) bool { return other.addr == k.addr })
	if !g.knowsLocked(k.addr) {
		evicted = g.evictLocked(evicted, maxHandshakes, func(other *handshake) bool { return !g.knowsLocked(other.addr) })
	}
	g.handshakes = append(g.handshakes, k)
	return k, evicted
}

// evictLocked counts the handshakes for which the kind function returns true. If their number has
// reached the limit, it unregisters the oldest of them and appends it to the evicted slice.
func (g *connLimiter) evictLocked(evicted []*handshake, limit int, kind func(*handshake) bool) []*handshake {
	n, oldest := 0, -1
	for i, k := range g.handshakes {
		if kind(k) {
			if n++; oldest < 0 {
				oldest = i
			}
		}
	}
	if n < limit {
		return evicted
	}
	k := g.handshakes[oldest]
	g.handshakes = slices.Delete(g.handshakes, oldest, oldest+1)
	k.evicted = true
	return append(evicted, k)
}

// end unregisters a handshake and reports whether it was evicted.
func (g *connLimiter) end(k *handshake) (evicted bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.handshakes = slices.DeleteFunc(g.handshakes, func(other *handshake) bool { return other == k })
	return k.evicted
}

// remember marks an IP address as known, which means that a member has used it.
func (g *connLimiter) remember(a net.Addr) {
	addr := hostOf(a)
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := len(g.known); n > 0 && g.known[n-1] == addr {
		return
	}
	g.known = append(slices.DeleteFunc(g.known, func(other netip.Addr) bool { return other == addr }), addr)
	if len(g.known) > maxKnown {
		g.known = slices.Delete(g.known, 0, 1)
	}
}

func (g *connLimiter) knowsLocked(addr netip.Addr) bool { return slices.Contains(g.known, addr) }

// addJoining counts a connection from a server that has not joined an ensemble. It fails if there
// are too many such connections. The caller must call the returned function when the connection
// closes.
func (g *connLimiter) addJoining(a net.Addr) (ended func(), err error) {
	addr := hostOf(a)
	g.mu.Lock()
	defer g.mu.Unlock()
	limit, unknown := maxJoining, 0
	if !g.knowsLocked(addr) {
		limit, unknown = maxJoiningByAddr, 1
	}
	if unknown > 0 && g.joiningUnknown >= maxJoining || g.joining[addr] >= limit {
		return nil, errTooManyJoin
	}
	g.joiningUnknown += unknown
	g.joining[addr]++
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.joiningUnknown -= unknown
		if g.joining[addr]--; g.joining[addr] == 0 {
			delete(g.joining, addr)
		}
	}, nil
}

// hostOf returns a's IP address, or the zero Addr if a is not a TCP address.
func hostOf(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// The refusals type rate-limits the log messages about refused connections. A refused server
// retries every second on each stream, so each reason is logged only once per host and
// refusalLogInterval. The limits maxReasons and maxRefusals keep unknown hosts from flooding the
// log.
type refusals struct {
	mu     sync.Mutex // protects the logged map
	logged map[refused]time.Time
}

const (
	refusalLogInterval = 10 * time.Minute
	maxReasons         = 8   // log messages per host and interval
	maxRefusals        = 256 // log messages per interval, for all hosts together
)

type refused struct{ host, why string }

// shouldLog records a refusal and reports whether to log it.
func (r *refusals) shouldLog(from net.Addr, why error, now time.Time) bool {
	host, _, err := net.SplitHostPort(from.String())
	if err != nil {
		host = from.String()
	}
	key := refused{host, reason(why)}
	r.mu.Lock()
	defer r.mu.Unlock()
	ofHost := 0
	for k, at := range r.logged {
		if now.Sub(at) >= refusalLogInterval {
			delete(r.logged, k)
		} else if k.host == host {
			ofHost++
		}
	}
	if _, ok := r.logged[key]; ok || ofHost >= maxReasons || len(r.logged) >= maxRefusals {
		return false
	}
	if r.logged == nil {
		r.logged = make(map[refused]time.Time)
	}
	r.logged[key] = now
	return true
}

// reason returns an error's text without port numbers, which differ for each connection.
func reason(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op + ": " + op.Err.Error()
	}
	return err.Error()
}
