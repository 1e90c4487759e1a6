package socket

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
)

// ErrForeignServer means that a client does not trust the account that listens on a loopback port, or that this
// system cannot identify the account.
var ErrForeignServer = errors.New("untrusted server")

// IsRefusal reports whether one end of a connection has refused the other end's account. A retry does not help.
func IsRefusal(err error) bool {
	return errors.Is(err, ErrPeerRefused) || errors.Is(err, ErrForeignServer)
}

// DialTrusted connects to a loopback port, and verifies that it belongs to this process's account, to root or to one of
// the trusted accounts. Any account can listen on a free port, so a client must check before it sends or accepts a task.
//
// The function trusted may be nil. It runs after the connection is open, because a server's account can start with the server.
func DialTrusted(ctx context.Context, network, addr string, trusted func() []int) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	if err := checkServer(conn, trusted); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func checkServer(conn net.Conn, trusted func() []int) error {
	uid, err := PeerUser(conn)
	if err != nil { // The server may not have accepted the connection yet.
		uid, err = listenerUser(conn.RemoteAddr())
	}
	if err != nil || runtime.GOOS != "linux" { // Only Linux promises a stable interface.
		if err := checkLookup(); err != nil {
			return fmt.Errorf("%w: %w", ErrForeignServer, err)
		}
	}
	if err != nil { // The server has just exited, or is behind address translation.
		return fmt.Errorf("cannot identify the server's account: %w", err)
	}
	if !isOwnOrRoot(uid) && (trusted == nil || !slices.Contains(trusted(), uid)) {
		return fmt.Errorf("%w: the port belongs to another account, %s", ErrForeignServer, AccountName(uid))
	}
	return nil
}
