package membership

import "encoding/binary"

// Append encodes the state for a snapshot's metadata, which stores Conf and Written separately.
// Integers are big-endian:
//
//	u64 Index | servers | u8 0
//	u64 Index | servers | u8 1 | u64 Pending.ID | u8 Requested | u8 state | Target
func (m *State) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, m.Index)
	b = appendServers(b, m.Servers)
	if m.Pending == nil {
		return append(b, 0)
	}
	b = binary.BigEndian.AppendUint64(append(b, 1), m.Pending.ID)
	b = append(b, bit(m.Pending.Requested), byte(m.Pending.state))
	return appendServers(b, m.Pending.Target)
}

// CutState decodes the output of State.Append, and also returns the remaining bytes.
func CutState(b []byte) (m *State, rest []byte, ok bool) {
	if len(b) < 8 {
		return nil, nil, false
	}
	m = &State{Index: binary.BigEndian.Uint64(b)}
	if m.Servers, b, ok = cutServers(b[8:]); !ok || len(b) < 1 {
		return nil, nil, false
	}
	if b[0] == 0 {
		return m, b[1:], true
	}
	if len(b) < 1+8+2 || b[0] != 1 || reconfigState(b[10]) > abandoned {
		return nil, nil, false
	}
	m.Pending = &Reconfig{ID: binary.BigEndian.Uint64(b[1:]), Requested: b[9] != 0, state: reconfigState(b[10])}
	m.Pending.Target, b, ok = cutServers(b[11:])
	return m, b, ok
}

// maxServers is the maximum length of a server list. Each member number may appear twice: for a
// server and for its replacement.
const maxServers = 2 * (MaxNumber + 1)

// appendServers encodes a server list for snapshots, entries and frames. The encoding is a uvarint
// count, followed by this record for each server:
//
//	uvarint Number | u64 Directory | u64 RaftID | u8 Kind | u8 Moved
//	uvarint length | Address | uvarint length | Spec
func appendServers(b []byte, servers []Server) []byte {
	b = binary.AppendUvarint(b, uint64(len(servers)))
	for _, s := range servers {
		b = binary.AppendUvarint(b, uint64(s.Number))
		b = binary.BigEndian.AppendUint64(b, s.Directory)
		b = binary.BigEndian.AppendUint64(b, s.RaftID)
		b = append(b, byte(s.Kind), bit(s.Moved))
		for _, text := range []string{s.Address, s.Spec} {
			b = binary.AppendUvarint(b, uint64(len(text)))
			b = append(b, text...)
		}
	}
	return b
}

func cutServers(b []byte) (servers []Server, rest []byte, ok bool) {
	n, b, ok := cutNumber(b, maxServers)
	if !ok {
		return nil, nil, false
	}
	for range n {
		number, after, ok := cutNumber(b, MaxNumber)
		if !ok || len(after) < 18 || Kind(after[16]) > lastKind {
			return nil, nil, false
		}
		s := Server{
			Number: number, Directory: binary.BigEndian.Uint64(after), RaftID: binary.BigEndian.Uint64(after[8:]),
			Kind: Kind(after[16]), Moved: after[17] != 0,
		}
		b = after[18:]
		for _, text := range []*string{&s.Address, &s.Spec} {
			if *text, b, ok = cutText(b); !ok {
				return nil, nil, false
			}
		}
		servers = append(servers, s)
	}
	return servers, b, true
}

func cutText(b []byte) (text string, rest []byte, ok bool) {
	n, b, ok := cutNumber(b, len(b))
	if !ok || n > len(b) {
		return "", nil, false
	}
	return string(b[:n]), b[n:], true
}

// cutNumber reads a uvarint from the front of b. It fails if the value exceeds limit.
func cutNumber(b []byte, limit int) (n int, rest []byte, ok bool) {
	v, size := binary.Uvarint(b)
	if size <= 0 || v > uint64(limit) {
		return 0, nil, false
	}
	return int(v), b[size:], true
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}
