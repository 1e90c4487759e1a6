package tcp

import (
	"errors"
	"fmt"
	"net"
	"testing"
	"time"
)

// fakeConn is a connection stub with a remote address.
type fakeConn struct {
	net.Conn
	addr *net.TCPAddr
}

func (f *fakeConn) RemoteAddr() net.Addr { return f.addr }

func at(host byte) *fakeConn {
	return &fakeConn{addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, host), Port: 1}}
}

func TestOldestHandshakeIsEvicted(t *testing.T) {
	g := newConnLimiter()
	var first *handshake
	for i := range maxHandshakesByAddr {
		if k, _ := g.begin(at(1)); i == 0 {
			first = k
		}
	}
	if first.evicted {
		t.Fatal("a handshake was evicted below the limit")
	}
	last, evicted := g.begin(at(1))
	if !g.end(first) || len(evicted) != 1 || evicted[0] != first {
		t.Error("the oldest handshake from the address was not evicted")
	}
	if g.end(last) {
		t.Error("the newest handshake was evicted")
	}
	for host := range byte(100) { // one handshake per host
		g.begin(at(10 + host))
	}
	if n := len(g.handshakes); n != maxHandshakes {
		t.Errorf("got %d handshakes, want %d", n, maxHandshakes)
	}
}

func TestMembersHaveSeparateLimits(t *testing.T) {
	g := newConnLimiter()
	g.remember(at(1).addr)
	member, _ := g.begin(at(1))
	for host := range byte(200) {
		for range 20 {
			g.begin(at(2 + host))
		}
	}
	if n := len(g.handshakes); n != maxHandshakes+1 {
		t.Errorf("got %d handshakes, want %d plus a member", n, maxHandshakes)
	}
	if g.end(member) {
		t.Error("a member's handshake was evicted")
	}

	var leave []func()
	for host := range byte(200) {
		for range 20 {
			gone, err := g.addJoining(at(2 + host).addr)
			if err == nil {
				leave = append(leave, gone)
			} else if !errors.Is(err, errTooManyJoin) {
				t.Fatal(err)
			}
		}
	}
	if len(leave) != maxJoining {
		t.Errorf("got %d connections from unknown hosts, want %d", len(leave), maxJoining)
	}
	for range maxJoining {
		gone, err := g.addJoining(at(1).addr)
		if err != nil {
			t.Fatal("unknown hosts locked out a server at a member's address")
		}
		leave = append(leave, gone)
	}
	if _, err := g.addJoining(at(1).addr); !errors.Is(err, errTooManyJoin) {
		t.Error("connections from a member's address are unlimited")
	}
	for _, gone := range leave {
		gone()
	}
	if g.joiningUnknown != 0 || len(g.joining) != 0 {
		t.Errorf("%d are left: %v", g.joiningUnknown, g.joining)
	}
}

func TestTheAddressesOfMembersAreBounded(t *testing.T) {
	g := newConnLimiter()
	for i := range 3 * maxKnown {
		g.remember(&net.TCPAddr{IP: net.IPv4(10, 1, byte(i>>8), byte(i))})
		g.remember(at(1).addr)
	}
	if len(g.known) > maxKnown || !g.knowsLocked(hostOf(at(1).addr)) {
		t.Errorf("%d addresses are known", len(g.known))
	}
}

func TestRefusalIsLoggedOncePerInterval(t *testing.T) {
	var r refusals
	now := time.Now()
	one, other := &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 1}, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 2), Port: 1}
	again := &net.TCPAddr{IP: one.IP, Port: 2}
	stranger, unlisted := errors.New("stranger"), errors.New("unlisted")
	for i, tt := range []struct {
		from net.Addr
		why  error
		at   time.Duration
		want bool
	}{
		{one, stranger, 0, true}, {again, stranger, time.Second, false}, {one, unlisted, time.Second, true}, {other, stranger, time.Second, true},
		{again, stranger, refusalLogInterval, true}, {again, stranger, refusalLogInterval + time.Second, false},
	} {
		if got := r.shouldLog(tt.from, tt.why, now.Add(tt.at)); got != tt.want {
			t.Errorf("%d: shouldLog = %t, want %t", i, got, tt.want)
		}
	}
}

// The log must stay small even if unknown hosts are refused for many different reasons, or connect
// from many addresses or ports.
func TestRefusalLogIsBounded(t *testing.T) {
	var r refusals
	now := time.Now()
	lines := func(n int, from func(i int) (net.Addr, error)) (lines int) {
		for i := range n {
			if addr, why := from(i); r.shouldLog(addr, why, now) {
				lines++
			}
		}
		return lines
	}
	one := &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 1}
	if n := lines(1000, func(i int) (net.Addr, error) {
		return one, fmt.Errorf("handshake: %w", &net.OpError{Op: "read", Addr: &net.TCPAddr{Port: i}, Err: errors.New("timeout")})
	}); n != 1 {
		t.Errorf("%d lines for one reason", n)
	}
	if n := lines(1000, func(i int) (net.Addr, error) { return one, fmt.Errorf("member %d", i) }); n != maxReasons-1 {
		t.Errorf("%d lines for one machine", n)
	}
	if n := lines(1000, func(i int) (net.Addr, error) {
		return &net.TCPAddr{IP: net.IPv4(10, 1, byte(i>>8), byte(i))}, errors.New("stranger")
	}); n != maxRefusals-maxReasons {
		t.Errorf("%d lines for many machines", n)
	}
	now = now.Add(refusalLogInterval)
	if n := lines(1, func(int) (net.Addr, error) { return one, errors.New("stranger") }); n != 1 {
		t.Error("no line after a while")
	}
}
