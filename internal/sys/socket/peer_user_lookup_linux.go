package socket

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// These types are the messages of sock_diag(7). Ports and addresses are in network byte order.
type (
	socketID struct {
		SourcePort, DestinationPort [2]byte
		Source, Destination         [16]byte
		Interface                   uint32
		Cookie                      [2]uint32
	}
	request struct {
		Header                          unix.NlMsghdr
		Family, Protocol, Extensions, _ uint8
		States                          uint32
		ID                              socketID
	}
	response struct {
		Family, State, Timer, Retransmits          uint8
		ID                                         socketID
		Expires, ReadQueue, WriteQueue, UID, Inode uint32
	}
)

// hasSockDiag is set after the first successful query. Until then, a failed query is repeated in /proc, because a kernel
// without INET_DIAG reports the same error as for a missing socket.
var hasSockDiag atomic.Bool

// socketUser returns the owner of the socket that is bound to source and connected to destination.
func socketUser(source, destination *net.TCPAddr) (uid int, err error) {
	r, err := query(requestFor(source, destination))
	if err != nil && !hasSockDiag.Load() {
		return searchTCPTables(func(rows []tcpRow) (int, error) {
			return connectionOwner(rows, source.AddrPort(), destination.AddrPort())
		})
	}
	if err != nil {
		return 0, fmt.Errorf("look up the owner of a socket: %w", err)
	}
	// NB: A socket that its process has closed has no inode, and the kernel may report root as its owner.
	// If the connection is gone, the kernel falls back to a listener on the same port.
	if r.Inode == 0 || r.State == unix.BPF_TCP_LISTEN {
		return 0, errNoPeer
	}
	return int(r.UID), nil
}

// listenerUser returns the account that listens on a TCP address of this machine.
func listenerUser(addr net.Addr) (uid int, err error) {
	port, isTCP := addr.(*net.TCPAddr)
	if !isTCP {
		return 0, errNoPeer
	}
	r, err := query(requestFor(port, &net.TCPAddr{IP: port.IP})) // No connection has port 0, so the kernel finds the listener.
	if err != nil && !hasSockDiag.Load() {
		return searchTCPTables(func(rows []tcpRow) (int, error) { return listenerOwner(rows, port.AddrPort()) })
	}
	if err != nil || r.Inode == 0 {
		return 0, errNoPeer
	}
	return int(r.UID), nil
}

// requestFor returns the request for the socket that is bound to source and connected to destination.
func requestFor(source, destination *net.TCPAddr) request {
	const anyState, noCookie = ^uint32(0), ^uint32(0)
	q := request{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: anyState}
	q.Header = unix.NlMsghdr{Len: uint32(binary.Size(q)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	from, to := source.IP.To16(), destination.IP.To16()
	if source.IP.To4() != nil {
		q.Family, from, to = unix.AF_INET, source.IP.To4(), destination.IP.To4()
	}
	copy(q.ID.Source[:], from)
	copy(q.ID.Destination[:], to)
	binary.BigEndian.PutUint16(q.ID.SourcePort[:], uint16(source.Port))
	binary.BigEndian.PutUint16(q.ID.DestinationPort[:], uint16(destination.Port))
	q.ID.Cookie = [2]uint32{noCookie, noCookie}
	return q
}

// query sends a request to the kernel, which has queued its response by the time that the send returns.
func query(q request) (r response, err error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return r, err
	}
	defer unix.Close(fd)
	message, err := binary.Append(nil, binary.NativeEndian, q)
	if err != nil {
		return r, err
	}
	if err := unix.Sendto(fd, message, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return r, err
	}
	buffer := make([]byte, 1024)
	n, _, err := unix.Recvfrom(fd, buffer, unix.MSG_DONTWAIT)
	if err != nil {
		return r, err
	}
	messages, err := syscall.ParseNetlinkMessage(buffer[:n])
	if err != nil {
		return r, err
	}
	if len(messages) == 0 || messages[0].Header.Type != unix.SOCK_DIAG_BY_FAMILY {
		return r, errors.New("the kernel did not describe the socket")
	}
	if _, err = binary.Decode(messages[0].Data, binary.NativeEndian, &r); err == nil {
		hasSockDiag.Store(true)
	}
	return r, err
}
