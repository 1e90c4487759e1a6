package socket

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// This file parses Linux's /proc/net/tcp and /proc/net/tcp6, on every system so that tests can run anywhere.
// See Documentation/networking/proc_net_tcp.rst in the kernel's source.

var errTCPTable = errors.New("the kernel's table of sockets has an unknown format")

// A tcpRow describes a socket that a process holds.
type tcpRow struct {
	local, remote netip.AddrPort
	isListener    bool
	uid           int
}

// parseTCPTable returns the sockets that a process holds. It omits the rows without an inode, which stand for closed
// sockets, TIME_WAIT and connections that have not been accepted, because the kernel may report root as their owner.
func parseTCPTable(table string) (rows []tcpRow, err error) {
	const local, remote, state, owner, inode, listening = 1, 2, 3, 7, 9, "0A"
	_, table, _ = strings.Cut(table, "\n") // The first line holds the headings.
	for line := range strings.Lines(table) {
		f := strings.Fields(line)
		if len(f) <= inode {
			return nil, errTCPTable
		}
		number, inodeErr := strconv.ParseUint(f[inode], 10, 64)
		uid, uidErr := strconv.ParseUint(f[owner], 10, 32)
		row := tcpRow{parseTCPEnd(f[local]), parseTCPEnd(f[remote]), f[state] == listening, int(uid)}
		if inodeErr != nil || uidErr != nil || !row.local.IsValid() || !row.remote.IsValid() {
			return nil, errTCPTable
		}
		if number != 0 {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// parseTCPEnd parses a text such as "0100007F:0885". The address consists of 32-bit words in the host's byte order.
// The result is invalid if the text is.
func parseTCPEnd(text string) netip.AddrPort {
	words, portText, _ := strings.Cut(text, ":")
	ip, ipErr := hex.DecodeString(words)
	port, portErr := strconv.ParseUint(portText, 16, 16)
	if ipErr != nil || portErr != nil || len(ip) != 4 && len(ip) != 16 {
		return netip.AddrPort{}
	}
	for i := 0; i < len(ip); i += 4 {
		binary.NativeEndian.PutUint32(ip[i:], binary.BigEndian.Uint32(ip[i:]))
	}
	addr, _ := netip.AddrFromSlice(ip) // The length is valid.
	return netip.AddrPortFrom(addr.Unmap(), uint16(port))
}

// connectionOwner returns the owner of the socket that is bound to source and connected to destination.
func connectionOwner(rows []tcpRow, source, destination netip.AddrPort) (uid int, err error) {
	source, destination = unmapped(source), unmapped(destination)
	return soleOwner(rows, func(r tcpRow) bool { return !r.isListener && r.local == source && r.remote == destination })
}

// listenerOwner returns the owner of the socket that receives the connections to an address.
func listenerOwner(rows []tcpRow, addr netip.AddrPort) (uid int, err error) {
	ip := addr.Addr().Unmap()
	preferred := []netip.Addr{ip, netip.IPv6Unspecified()} // in the kernel's order
	if ip.Is4() {
		preferred = []netip.Addr{ip, netip.IPv4Unspecified(), netip.IPv6Unspecified()}
	}
	for _, bound := range preferred {
		matches := func(r tcpRow) bool { return r.isListener && r.local == netip.AddrPortFrom(bound, addr.Port()) }
		if slices.ContainsFunc(rows, matches) {
			return soleOwner(rows, matches)
		}
	}
	return 0, errNoPeer
}

// soleOwner returns the owner of the matching rows. It fails if there are none, or if they have different owners.
func soleOwner(rows []tcpRow, matches func(tcpRow) bool) (uid int, err error) {
	i := slices.IndexFunc(rows, matches)
	if i < 0 || slices.ContainsFunc(rows, func(r tcpRow) bool { return matches(r) && r.uid != rows[i].uid }) {
		return 0, errNoPeer
	}
	return rows[i].uid, nil
}
