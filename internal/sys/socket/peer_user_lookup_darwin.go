package socket

import (
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"
)

// socketUser returns the owner of the socket that is bound to source and connected to destination.
func socketUser(source, destination *net.TCPAddr) (uid int, err error) {
	var list []byte
	for range 10 { // The list can outgrow the buffer after the kernel has reported its size.
		if list, err = unix.SysctlRaw("net.inet.tcp.pcblist_n"); !errors.Is(err, unix.ENOMEM) {
			break
		}
	}
	if err != nil {
		return 0, fmt.Errorf("list the TCP sockets: %w", err)
	}
	return ownerInPCBList(list, source.AddrPort(), destination.AddrPort())
}

// listenerUser finds nothing. On macOS, a connection has its listener's owner even before it is accepted.
func listenerUser(net.Addr) (uid int, err error) { return 0, errNoPeer }
