package zktest

import (
	"context"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// An Ensemble is a replicated group of servers in the test process. Each member is a [Server] that
// can be stopped and restarted. Its methods must be called from the test's goroutine.
type Ensemble struct {
	t       testing.TB
	servers []*Server
}

// NewEnsemble starts an ensemble of n servers and stops it when the test ends. The options are the
// same as for [NewServer], and apply to each server. NewEnsemble does not wait for a leader to be
// elected. Use [Ensemble.Leader] for that, or just connect a client.
func NewEnsemble(t testing.TB, n int, options ...func(*zkserver.Config)) *Ensemble {
	t.Helper()
	e := &Ensemble{t: t}
	var members []zkserver.Member
	for i := range n {
		s := newServer(t, options)
		if d, ok := s.cfg.FS.(*waltest.Disk); ok && i > 0 && d == e.servers[0].cfg.FS {
			t.Fatal("zktest: start ensemble: the servers share one disk; the option must create a new disk on each call")
		}
		s.openPeers(i + 1)
		members = append(members, zkserver.Member{Number: i + 1, Address: s.peers.Addr().String()})
		e.servers = append(e.servers, s)
	}
	for i, s := range e.servers {
		s.cfg.Ensemble.Number, s.cfg.Ensemble.Members, s.cfg.Ensemble.Dial = i+1, members, e.dialPeer
		s.start()
		t.Cleanup(s.Stop)
	}
	return e
}

// openPeers opens the listener for connections from other members.
func (s *Server) openPeers(number int) {
	s.t.Helper()
	if s.Listener() != nil {
		l := NewListener()
		l.addr = &net.TCPAddr{IP: net.IPv4(192, 0, 2, byte(number)), Port: 2888}
		s.peers = l
		return
	}
	p, err := openPort()
	if err != nil {
		s.t.Fatalf("zktest: start ensemble: %v", err)
	}
	s.t.Cleanup(p.release)
	s.peers = p
}

// dialPeer connects one member to another. After a reconfig, the target may not be one of e's
// servers.
func (e *Ensemble) dialPeer(ctx context.Context, to zkserver.Member) (net.Conn, error) {
	if _, bubble := e.servers[0].peers.(*Listener); bubble {
		for _, s := range e.servers {
			if l := s.peers.(*Listener); l.addr.String() == to.Address {
				return l.Dial(ctx, "tcp", to.Address)
			}
		}
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", to.Address)
}

// Servers returns the servers in order of their member numbers, which start at 1.
func (e *Ensemble) Servers() []*Server { return e.servers }

// Addrs returns the servers' client addresses as "host:port".
func (e *Ensemble) Addrs() []string {
	var addrs []string
	for _, s := range e.servers {
		addrs = append(addrs, s.Addr())
	}
	return addrs
}

// Addr returns the connection string: the addresses, separated by commas.
func (e *Ensemble) Addr() string { return strings.Join(e.Addrs(), ",") }

// leaderTimeout limits the wait for a leader. An election takes at most a second unless the machine
// is very busy.
const leaderTimeout = time.Minute

// Leader waits until all running servers are serving under one leader, and returns that leader. It
// fails the test after a minute.
func (e *Ensemble) Leader() *Server {
	e.t.Helper()
	for end := time.Now().Add(leaderTimeout); ; <-time.After(5 * time.Millisecond) {
		if s := e.leader(); s != nil {
			return s
		}
		if time.Now().After(end) {
			e.t.Fatalf("zktest: no leader within %v: %s", leaderTimeout, e.modes())
		}
	}
}

// leader returns the leader if all running servers are serving and exactly one leads. Otherwise it
// returns nil.
func (e *Ensemble) leader() (leader *Server) {
	for _, s := range e.servers {
		if s.run == nil {
			continue
		}
		switch r := s.run.server.Report(0); {
		case !r.Serving:
			return nil
		case r.Mode == "leader" && leader != nil:
			return nil // a deposed leader has not stepped down yet
		case r.Mode == "leader":
			leader = s
		}
	}
	return leader
}

func (e *Ensemble) modes() string {
	var modes []string
	for i, s := range e.servers {
		mode := "stopped"
		if s.run != nil {
			r := s.run.server.Report(0)
			mode = fmt.Sprintf("%s (serving: %t)", r.Mode, r.Serving)
		}
		modes = append(modes, fmt.Sprintf("member %d is %s", i+1, mode))
	}
	return strings.Join(modes, ", ")
}
