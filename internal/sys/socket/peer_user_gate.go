package socket

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/user"
	"strconv"
	"sync"
	"time"

	"github.com/rs/zerolog"
)

// A Gate makes loopback ports private: it admits this process's account, root and the members of one group. It
// identifies the Unix account at the other end of a connection, which works only on Linux.
//
// A Gate does not apply to a port on a network address, because a remote peer has no account. A nil Gate admits everyone.
// It is safe for concurrent use.
type Gate struct {
	members  groupMembers
	log      zerolog.Logger
	reported sync.Map // the refused accounts that have been logged
}

// NewGate returns the gate for the settings of --shared and --shared-group, which is nil if isShared is true. The
// group may be empty. The gate logs the first refusal of each account.
func NewGate(isShared bool, group string, log zerolog.Logger) *Gate {
	if isShared {
		return nil
	}
	return &Gate{members: groupMembers{group: group, log: log}, log: log}
}

// Guards reports whether the gate applies to a port.
func (g *Gate) Guards(port net.Addr) bool { return g != nil && isLoopback(port) && CheckPeer() == nil }

func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// Admits returns the account of a connection to a port that the gate guards, and reports whether it may connect.
func (g *Gate) Admits(conn net.Conn) (uid int, ok bool) {
	uid, err := PeerUser(conn)
	if err != nil {
		return unknownPeer, false
	}
	return uid, uid == 0 || uid == os.Geteuid() || g.members.has(uid)
}

// unknownPeer stands for the account of a peer that is not a local process, as behind address translation.
const unknownPeer = -1

// Restrict returns a listener that accepts only the connections that the gate admits, and answers all others with a
// refusal. The address of l may be nil until its first connection.
func (g *Gate) Restrict(l net.Listener) net.Listener {
	if g == nil {
		return l
	}
	if port := l.Addr(); port != nil && !isLoopback(port) || CheckPeer() != nil {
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
const PeerRemedy = `ask its owner for a token, for --shared, or to add you to the --shared-group, which is mw for the systemd units; ` +
	`or start your own queue with "mw dev --listen 127.0.0.1:0" and export the MW_SERVERS that it prints`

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
		g.log.Warn().Msg("refused a connection whose account is unknown, as behind address translation; --shared allows it")
	default:
		g.log.Warn().Str("account", AccountName(uid)).Msg("refused a connection from another account; --shared allows it")
	}
}

// AccountName returns the name of an account for a message.
func AccountName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return "user " + strconv.Itoa(uid)
}

// CheckPeer returns an error if this system cannot identify the peer of a connection. A [Gate] then admits everyone.
// It returns nil if it cannot open its test connection, so that a shortage of ports does not disable a gate.
func CheckPeer() error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return nil
	}
	defer client.Close()
	uid, err := PeerUser(reversed{client}) // An accepted connection could be another account's, and fail the check.
	if err == nil && uid != os.Geteuid() {
		return fmt.Errorf("the kernel attributes this process's own connection to user %d", uid)
	}
	return err
}

// A reversed connection is a connection as its peer sees it.
type reversed struct{ net.Conn }

func (c reversed) LocalAddr() net.Addr  { return c.Conn.RemoteAddr() }
func (c reversed) RemoteAddr() net.Addr { return c.Conn.LocalAddr() }
