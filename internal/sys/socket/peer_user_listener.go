package socket

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"
)

// This file identifies the Unix account at the other end of a loopback TCP connection, so that a
// port can be private to one account. It works only on Linux.

// RestrictToOwnUser returns a listener that accepts only connections from this process's account and from root. It answers
// all others with a refusal; see [IsPeerRefusal]. The refused function receives the account of each such connection,
// or [UnknownPeer]. It may be called concurrently.
func RestrictToOwnUser(l net.Listener, refused func(uid int)) net.Listener {
	return restricted{l, refused}
}

type restricted struct {
	net.Listener
	refused func(uid int)
}

func (l restricted) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		uid, err := PeerUser(conn)
		if err == nil && (uid == 0 || uid == os.Geteuid()) {
			return conn, nil
		}
		if err != nil {
			uid = UnknownPeer
		}
		go l.refuse(conn, uid) // returns after requestWait
	}
}

// UnknownPeer stands for the account of a peer that is not a local process, as behind address translation.
const UnknownPeer = -1

// PeerExplanation states why a connection was refused.
const PeerExplanation = `the port belongs to a private "mw dev" of another account`

// ErrPeerRefused is the error of a client that has received a refusal.
var ErrPeerRefused = errors.New(PeerExplanation)

// PeerRemedy is the advice for a refused user.
const PeerRemedy = `start your own with "mw dev --listen 127.0.0.1:0" and export the MW_SERVERS that it prints, or ask its owner to add --shared`

// The refusal is an HTTP response, so that browsers and curl display it.
const (
	refusal = "HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain\r\nConnection: close\r\nMw-Master: true\r\n\r\n" +
		PeerExplanation + "; " + PeerRemedy + "\n"

	requestWait = 100 * time.Millisecond
)

func (l restricted) refuse(conn net.Conn, uid int) {
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(requestWait))
	request := make([]byte, 8192)
	n, err := conn.Read(request)
	hasLeft := err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
	if uid != UnknownPeer || !hasLeft {
		l.refused(uid)
	}
	// A ZooKeeper request starts with a zero byte. Its client would read the text as a huge length.
	if n == 0 || request[0] != 0 {
		_, _ = io.WriteString(conn, refusal) // It fits into the empty send buffer, so the write does not block.
	}
}

// IsPeerRefusal reads from a connection on which nothing was sent, and reports whether a restricted listener has
// refused it. It returns the read error if no data has arrived.
func IsPeerRefusal(conn io.Reader) (bool, error) {
	want := refusal[:strings.Index(refusal, PeerExplanation)+len(PeerExplanation)]
	got := make([]byte, len(want))
	if n, err := io.ReadFull(conn, got); n == 0 {
		return false, err
	}
	return string(got) == want, nil
}

// CheckPeer returns an error if this system cannot identify the peer of a connection. [RestrictToOwnUser] would then refuse everyone.
func CheckPeer() error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return err
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		return err
	}
	defer server.Close()
	uid, err := PeerUser(server)
	if err == nil && uid != os.Geteuid() {
		return fmt.Errorf("the kernel attributes this process's own connection to user %d", uid)
	}
	return err
}
