package socket

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"testing"
)

// These types repeat the fields of xnu's structs in order, so that the parser's offsets are checked independently.
type (
	xinpgen struct {
		Len, Count uint32
		Gen, SoGen uint64
	}
	xinpcb struct {
		Len, Kind                uint32
		Inpp                     uint64
		ForeignPort, LocalPort   [2]byte
		Ppcb, GenCount           uint64
		Flags, Flow              uint32
		Versions, TTL, Proto, _  uint8
		ForeignAddr, LocalAddr   [16]byte
		TOS, HopLimit, Checksum  uint32
		Interface, Hops          uint16
		FlowHash, SecondaryFlags uint32
	}
	xsocket struct {
		Len, Kind                                uint32
		Handle                                   uint64
		Type, _                                  uint16
		Options                                  uint32
		Linger, State                            uint16
		PCB                                      uint64
		Protocol, Family                         uint32
		QLen, IncQLen, QLimit, Timeout, Error, _ uint16
		PGID, OOBMark, UID, LastPID, EPID        uint32
		GenCount                                 uint64
		Flags, Flags1, Uses, Retains, Filters    uint32
	}
	xsockbuf struct {
		Len, Kind uint32
		_         [5]uint32
	}
)

func records(values ...any) (list []byte) {
	for _, v := range values {
		list, _ = binary.Append(list, binary.LittleEndian, v)
		list = append(list, make([]byte, -len(list)&7)...)
	}
	return list
}

func pcbEntry(local, foreign string, handle uint64, uid uint32) []byte {
	l, f := netip.MustParseAddrPort(local), netip.MustParseAddrPort(foreign)
	pcb := xinpcb{Len: 104, Kind: 0x10, Versions: 2, LocalAddr: l.Addr().As16(), ForeignAddr: f.Addr().As16()}
	if l.Addr().Is4() {
		pcb.Versions = 1
		clear(pcb.LocalAddr[:12])
		clear(pcb.ForeignAddr[:12])
	}
	binary.BigEndian.PutUint16(pcb.LocalPort[:], l.Port())
	binary.BigEndian.PutUint16(pcb.ForeignPort[:], f.Port())
	return records(pcb, xsocket{Len: 104, Kind: 1, Handle: handle, Protocol: 6, UID: uid, LastPID: 77}, xsockbuf{Len: 28, Kind: 2})
}

func pcbList(entries ...[]byte) []byte {
	frame := records(xinpgen{Len: 24, Count: 0x10}) // The count is where other records have their kind.
	return slices.Concat(frame, slices.Concat(entries...), frame)
}

func TestOwnerInPCBList(t *testing.T) {
	const client, server = "127.0.0.1:50000", "127.0.0.1:2181"
	both := pcbList(pcbEntry(server, "0.0.0.0:0", 1, 501), pcbEntry(server, client, 2, 501), pcbEntry(client, server, 3, 502))
	for _, tt := range []struct {
		name                string
		list                []byte
		source, destination string
		uid                 int
		err                 error
	}{
		{"client", both, client, server, 502, nil},
		{"server", both, server, client, 501, nil},
		{"mapped address", both, "[::ffff:127.0.0.1]:50000", server, 502, nil},
		{"IPv6", pcbList(pcbEntry("[::1]:50000", "[::1]:2181", 1, 503)), "[::1]:50000", "[::1]:2181", 503, nil},
		{"other family", both, "[::1]:50000", "[::1]:2181", 0, errNoPeer},
		{"only a listener", both, server, "127.0.0.1:50001", 0, errNoPeer},
		{"other address", both, "127.0.0.2:50000", server, 0, errNoPeer},
		{"user-space flow", pcbList(pcbEntry(client, server, 0, 0)), client, server, 0, errNoPeer},
		{"two owners", pcbList(pcbEntry(client, server, 1, 0), pcbEntry(client, server, 2, 502)), client, server, 0, errNoPeer},
		{"no sockets", pcbList()[:24], client, server, 0, errNoPeer},
		{"empty", nil, client, server, 0, errPCBList},
		{"truncated", both[:200], client, server, 0, errPCBList},
		{"short record", pcbList(records(xsockbuf{Len: 28, Kind: 0x10})), client, server, 0, errPCBList},
		{"zero length", pcbList(make([]byte, 8)), client, server, 0, errPCBList},
	} {
		uid, err := ownerInPCBList(tt.list, netip.MustParseAddrPort(tt.source), netip.MustParseAddrPort(tt.destination))
		if uid != tt.uid || !errors.Is(err, tt.err) {
			t.Errorf("%s: got %d, %v; want %d, %v", tt.name, uid, err, tt.uid, tt.err)
		}
	}
}

func FuzzOwnerInPCBList(f *testing.F) {
	const client, server = "127.0.0.1:50000", "127.0.0.1:2181"
	f.Add(pcbList(pcbEntry(server, client, 1, 501), pcbEntry(client, server, 2, 502)))
	f.Fuzz(func(t *testing.T, list []byte) {
		uid, err := ownerInPCBList(list, netip.MustParseAddrPort(client), netip.MustParseAddrPort(server))
		if uid < 0 || err != nil && uid != 0 {
			t.Errorf("got %d, %v", uid, err)
		}
	})
}
