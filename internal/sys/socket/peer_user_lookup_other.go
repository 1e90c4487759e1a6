//go:build !linux

package socket

import (
	"errors"
	"net"
)

var errNotLinux = errors.New("only Linux reports the account of a TCP connection")

// PeerUser returns an error, because only Linux reports the account of a TCP connection.
func PeerUser(net.Conn) (uid int, err error) { return 0, errNotLinux }

func listenerUser(net.Addr) (uid int, err error) { return 0, errNotLinux }
