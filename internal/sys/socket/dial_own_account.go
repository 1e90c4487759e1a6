package socket

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
)

// ErrForeignServer means that the process on a loopback port does not belong to this account or to root.
var ErrForeignServer = errors.New("the server belongs to another account")

// DialOwnAccount connects to a loopback port of this process's account or of root. Like a [Gate], it accepts every port
// on a system that cannot identify a peer.
func DialOwnAccount(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	uid, err := PeerUser(conn)
	if err != nil { // The server may not have accepted the connection yet.
		uid, err = listenerUser(conn.RemoteAddr())
	}
	switch {
	case err == nil && (uid == 0 || uid == os.Geteuid()), err != nil && CheckPeer() != nil:
		return conn, nil
	case err == nil:
		err = fmt.Errorf("%w, %s; if you trust it, pass --servers %s", ErrForeignServer, AccountName(uid), addr)
	default:
		err = fmt.Errorf("cannot identify the server's account: %w; if you trust it, pass --servers %s", err, addr)
	}
	conn.Close()
	return nil, err
}
