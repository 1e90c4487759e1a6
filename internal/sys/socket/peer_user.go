package socket

import (
	"errors"
	"fmt"
	"net"
	"os"
)

var errNoPeer = errors.New("no local process holds the other end of the connection")

// PeerUser returns the account that owns the other end of a TCP connection within this machine.
func PeerUser(conn net.Conn) (uid int, err error) {
	return peerUser(conn.LocalAddr(), conn.RemoteAddr())
}

func peerUser(localAddr, peerAddr net.Addr) (uid int, err error) {
	local, isTCP := localAddr.(*net.TCPAddr)
	peer, hasPeer := peerAddr.(*net.TCPAddr)
	if !isTCP || !hasPeer {
		return 0, errNoPeer
	}
	return socketUser(peer, local)
}

// checkLookup returns an error unless this system attributes a test connection to this process's account. It returns
// nil if it cannot open the connection, because a shortage of ports proves nothing.
func checkLookup() error {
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
	uid, err := peerUser(client.RemoteAddr(), client.LocalAddr()) // An accepted connection could be another account's.
	if err == nil && uid != os.Geteuid() {
		err = fmt.Errorf("the kernel attributes this process's own connection to user %d", uid)
	}
	if err != nil {
		return fmt.Errorf("%w: %v", ErrNoLookup, err) // The system's error must not select an exit code or a hint.
	}
	return nil
}

// ErrNoLookup means that this system cannot identify the account of a connection, as in a sandbox without
// sock_diag(7) and /proc.
var ErrNoLookup = errors.New("this system cannot identify the account of a connection")
