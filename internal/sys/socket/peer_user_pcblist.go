package socket

import (
	"encoding/binary"
	"errors"
	"net/netip"
)

// This file parses the sysctl net.inet.tcp.pcblist_n of macOS, on every system so that tests can run anywhere.
//
// The list is a sequence of records, which are padded to 8 bytes and start with their length and their kind. The first
// and the last record are a struct xinpgen, which has no kind. Each socket has a struct xinpcb_n, then a struct xsocket_n,
// and then further records. See get_pcblist_n in xnu's bsd/netinet/in_pcblist.c. Both structs are packed to 4 bytes.
const (
	pcbFrameSize = 24 // struct xinpgen

	// These constants describe struct xinpcb_n in bsd/netinet/in_pcb.h.
	pcbKind                      = 0x10
	pcbForeignPort, pcbLocalPort = 16, 18
	pcbVersions, pcbIPv4         = 44, 0x1
	pcbForeignAddr, pcbLocalAddr = 48, 64
	pcbMinSize                   = 80

	// These constants describe struct xsocket_n in bsd/sys/socketvar.h.
	sockKind              = 0x01
	sockHandle            = 8
	sockProtocol, sockTCP = 36, 6
	sockUID               = 64
	sockMinSize           = 68
)

var errPCBList = errors.New("the kernel's list of sockets has an unknown format")

// ownerInPCBList returns the owner of the socket that is bound to source and connected to destination.
func ownerInPCBList(list []byte, source, destination netip.AddrPort) (uid int, err error) {
	host := binary.LittleEndian
	if len(list) < pcbFrameSize || host.Uint32(list) != pcbFrameSize {
		return 0, errPCBList
	}
	source, destination = unmapped(source), unmapped(destination)
	var isFound, followsMatch bool
	for rest := list[pcbFrameSize:]; len(rest) > pcbFrameSize; {
		size, kind := int(host.Uint32(rest)), host.Uint32(rest[4:])
		padded := (size + 7) &^ 7
		if size < 8 || padded > len(rest) || kind == pcbKind && size < pcbMinSize || kind == sockKind && size < sockMinSize {
			return 0, errPCBList
		}
		// A flow of the user-space network stack has no handle, and its owner is always zero.
		if followsMatch && kind == sockKind && host.Uint64(rest[sockHandle:]) != 0 && host.Uint32(rest[sockProtocol:]) == sockTCP {
			owner := int(host.Uint32(rest[sockUID:]))
			if isFound && owner != uid {
				return 0, errNoPeer
			}
			uid, isFound = owner, true
		}
		followsMatch = kind == pcbKind && pcbEnd(rest, pcbLocalAddr, pcbLocalPort) == source && pcbEnd(rest, pcbForeignAddr, pcbForeignPort) == destination
		rest = rest[padded:]
	}
	if !isFound {
		return 0, errNoPeer
	}
	return uid, nil
}

// pcbEnd returns one end of a connection, given the offsets of its address and its port.
func pcbEnd(pcb []byte, addrAt, portAt int) netip.AddrPort {
	addr := netip.AddrFrom16([16]byte(pcb[addrAt:]))
	if pcb[pcbVersions]&pcbIPv4 != 0 {
		addr = netip.AddrFrom4([4]byte(pcb[addrAt+12:]))
	}
	return netip.AddrPortFrom(addr.Unmap(), binary.BigEndian.Uint16(pcb[portAt:]))
}

func unmapped(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }
