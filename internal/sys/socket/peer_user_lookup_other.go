//go:build !linux && !darwin

package socket

import (
	"errors"
	"net"
)

var errNoInterface = errors.New("only Linux and macOS report the owner of a socket")

func socketUser(_, _ *net.TCPAddr) (uid int, err error) { return 0, errNoInterface }

func listenerUser(net.Addr) (uid int, err error) { return 0, errNoInterface }
