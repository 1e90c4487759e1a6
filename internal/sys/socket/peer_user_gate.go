package socket

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
)

// A Gate makes loopback ports private: it admits this process's account, root and the accounts that its [Sharing] adds.
// It identifies the Unix account at the other end of a connection, and refuses a connection whose account is unknown.
//
// A Gate does not apply to a port on a network address, because a remote peer has no account. A nil Gate admits everyone.
// It is safe for concurrent use.
type Gate struct {
	members       groupMembers
	hasAccessFile bool
	isBlind       atomic.Bool // the lookup has failed its test, so its answers do not count
	log           zerolog.Logger
	reported      sync.Map // the refused accounts that have been logged
}

// Sharing selects the other accounts that a [Gate] admits.
type Sharing struct {
	Everyone bool   // --shared
	Group    string // --shared-group; may be empty

	// HasAccessFile means that credentials protect the queue, and that the ports serve only monitoring. The gate then
	// also admits service accounts, such as that of Prometheus.
	HasAccessFile bool
}

// NewGate returns a gate, which is nil if it would admit everyone. The gate logs the first refusal of each account.
func NewGate(s Sharing, log zerolog.Logger) *Gate {
	if s.Everyone {
		return nil
	}
	return &Gate{members: groupMembers{group: s.Group, log: log}, hasAccessFile: s.HasAccessFile, log: log}
}

// Guards reports whether the gate applies to a port.
func (g *Gate) Guards(port net.Addr) bool { return g != nil && isLoopback(port) }

// Check returns an error that wraps [ErrNoLookup] if the gate guards one of the ports, but could not recognize even its own
// account. The process must then not start. A process with an access file starts, because it works without its gated ports.
func (g *Gate) Check(ports ...net.Addr) error {
	if !slices.ContainsFunc(ports, g.Guards) {
		return nil
	}
	err := checkLookup()
	g.isBlind.Store(err != nil)
	if err == nil || g.hasAccessFile {
		return nil
	}
	return fmt.Errorf("cannot keep other accounts out: %w; use access files, or admit every account with --shared (in Go, Shared)", err)
}

func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// Admits returns the account of a connection to a port that the gate guards, and reports whether it may connect.
func (g *Gate) Admits(conn net.Conn) (uid int, ok bool) {
	return g.admits(conn.LocalAddr(), conn.RemoteAddr())
}

func (g *Gate) admits(local, peer net.Addr) (uid int, ok bool) {
	uid, err := peerUser(local, peer)
	if err != nil || g.isBlind.Load() {
		return unknownPeer, false
	}
	return uid, isOwnOrRoot(uid) || g.hasAccessFile && isService(uid) || g.members.has(uid)
}

// Protect returns a handler that passes on only the requests that the gate admits. It suits a port that also has public paths.
func (g *Gate) Protect(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr); g.Guards(local) {
			peer, _ := netip.ParseAddrPort(r.RemoteAddr) // An invalid address has no account.
			if uid, ok := g.admits(local, net.TCPAddrFromAddrPort(peer)); !ok {
				g.RefuseRequest(w, uid)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// unknownPeer stands for the account of a peer that is not a local process, as behind address translation.
const unknownPeer = -1

// Restrict returns a listener that accepts only the connections that the gate admits, and answers all others with a
// refusal. The address of l may be nil until its first connection.
func (g *Gate) Restrict(l net.Listener) net.Listener {
	if g == nil {
		return l
	}
	if port := l.Addr(); port != nil && !isLoopback(port) {
		return l
	}
	return restricted{l, g}
}

type restricted struct {
	net.Listener
	gate *Gate
}

func (l restricted) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || !isLoopback(l.Addr()) {
			return conn, err
		}
		uid, ok := l.gate.Admits(conn)
		if ok {
			return conn, nil
		}
		go l.gate.refuse(conn, uid) // returns after requestWait
	}
}

// PeerExplanation states why a connection was refused.
const PeerExplanation = "the port belongs to another account, and is not shared with yours"

// ErrPeerRefused is the error of a client that has received a refusal.
var ErrPeerRefused = errors.New(PeerExplanation)

// PeerRemedy is the advice for a refused user.
const PeerRemedy = `ask its owner for a token, for --shared, or to add you to the --shared-group, which is mw for the systemd units; or ` + OwnQueueRemedy

// OwnQueueRemedy is the advice for a user whose default port is taken.
const OwnQueueRemedy = `start your own queue with "mw dev --listen 127.0.0.1:0" and export the MW_SERVERS that it prints`

// ZooKeeperRefusal is the whole reply to a ZooKeeper client that is refused. It is shorter than the length of a
// frame, so a client that does not know it only sees the connection close.
const ZooKeeperRefusal = "403"

const (
	refusalText = PeerExplanation + "; " + PeerRemedy

	// All other clients receive an HTTP response, so that browsers and curl display it.
	httpRefusal = "HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain\r\nConnection: close\r\nMw-Master: true\r\n\r\n" + refusalText + "\n"

	requestWait = 100 * time.Millisecond
)

func (g *Gate) refuse(conn net.Conn, uid int) {
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(requestWait))
	request := make([]byte, 8192)
	n, err := conn.Read(request)
	hasLeft := err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
	if uid != unknownPeer || !hasLeft {
		g.report(uid)
	}
	reply := httpRefusal
	if n > 0 && request[0] == 0 { // A ZooKeeper request starts with a zero byte.
		reply = ZooKeeperRefusal
	}
	_, _ = io.WriteString(conn, reply) // It fits into the empty send buffer, so the write does not block.
}

// RefuseRequest answers an HTTP request of an account that [Gate.Admits] has rejected.
func (g *Gate) RefuseRequest(w http.ResponseWriter, uid int) {
	g.report(uid)
	w.Header().Set("Connection", "close")
	http.Error(w, refusalText, http.StatusForbidden)
}

func (g *Gate) report(uid int) {
	switch _, isReported := g.reported.LoadOrStore(uid, true); {
	case isReported:
	case uid == unknownPeer:
		g.log.Warn().Msg("refused a connection whose account is unknown, as in a sandbox or behind address translation; --shared allows it")
	default:
		g.log.Warn().Str("account", AccountName(uid)).Msg("refused a connection from another account; --shared allows it")
	}
}
