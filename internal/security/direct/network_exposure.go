package direct

import (
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
)

// A process that reaches its server over loopback accepts other machines exactly while that server does. A session
// outlasts a restart of the server, and the record cannot change. The listener therefore keeps its socket, and opens
// the same port on further addresses. Other machines never draw conclusions about a death from those; see [IsHere].

// A Session is a connection to ZooKeeper.
type Session interface {
	ServerAddr() net.Addr
	Reconnected() <-chan struct{}
}

// FollowServer makes l reachable from other machines while the session's server is, until ctx is done. It returns
// immediately unless the record has a loopback address. Calls must not overlap.
func (l *Listener) FollowServer(ctx context.Context, s Session) {
	if host, _, _ := net.SplitHostPort(l.record.Addr); !net.ParseIP(host).IsLoopback() {
		return
	}
	for {
		reconnected := s.Reconnected()
		if server := s.ServerAddr(); server != nil { // Otherwise another reconnect is in progress.
			l.expose(externalIPs(server))
		}
		select {
		case <-reconnected:
		case <-ctx.Done():
			return
		}
	}
}

// expose makes l accept connections on loopback and on the given addresses. If there is any, a socket that is
// bound to all interfaces accepts every connection.
func (l *Listener) expose(ips []string) {
	l.isConfined.Store(len(ips) == 0)
	own := l.ln.Addr().(*net.TCPAddr)
	l.mu.Lock()
	defer l.mu.Unlock()
	if own.IP.IsUnspecified() || l.ctx.Err() != nil {
		ips = nil
	}
	for ip, closePort := range l.extra {
		if !slices.Contains(ips, ip) {
			closePort()
			delete(l.extra, ip)
		}
	}
	for _, ip := range ips {
		if l.extra[ip] != nil {
			continue
		}
		ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(ip), Port: own.Port})
		if err != nil { // Another program has the port on that address. Clients report the unreachable address.
			continue
		}
		l.extra[ip] = func() { _ = ln.Close() }
		l.wg.Go(func() { l.accept(ln) })
	}
}

// admits reports whether a connection has arrived on an address that is in use.
func (l *Listener) admits(nc net.Conn) bool {
	at, ok := nc.LocalAddr().(*net.TCPAddr)
	return !l.isConfined.Load() || ok && at.IP.IsLoopback()
}

// maxInterfaceAddrs limits how many local addresses externalIPs checks.
const maxInterfaceAddrs = 16

// externalIPs returns the addresses under which other machines reach a service that this process reaches over
// loopback. Those are the machine's other addresses on which the service's port is in use.
func externalIPs(service net.Addr) (ips []string) {
	at, ok := service.(*net.TCPAddr)
	if !ok {
		return nil
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	for _, addr := range own[:min(len(own), maxInterfaceAddrs)] {
		ip, _, err := net.ParseCIDR(addr.String())
		if err != nil || !ip.IsGlobalUnicast() {
			continue
		}
		ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: ip, Port: at.Port})
		if errors.Is(err, syscall.EADDRINUSE) {
			ips = append(ips, ip.String())
		}
		if err == nil {
			_ = ln.Close()
		}
	}
	return ips
}
