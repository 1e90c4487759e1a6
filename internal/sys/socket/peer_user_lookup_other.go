//go:build !linux

package socket

import (
	"errors"
	"net"
)

// PeerUser returns an error, because only Linux reports the account of a TCP connection.
func PeerUser(net.Conn) (uid int, err error) {
	return 0, errors.New("only Linux reports the account of a TCP connection")
}
