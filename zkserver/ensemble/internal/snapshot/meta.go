package snapshot

import (
	"encoding/binary"
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// Meta is the metadata of a snapshot file. Integers are big-endian:
//
//	u8 1 | i64 Time | raftpb.ConfState
//	u8 3 | u8 flags | i64 Time | [u8 version] | membership.State | raftpb.ConfState
//
// A standalone server at format version 1 writes the first form. In the second form, flag 1 is
// Received. Flag 2 means that the version byte is present; otherwise the version is 1.
type Meta struct {
	Time     int64 // time of the last batch, in Unix milliseconds
	Members  *membership.State
	Received bool // the snapshot came from another member and may be ahead of the log
}

const (
	formatStandalone = 1
	formatMember     = 3

	flagReceived = 1
	flagVersion  = 2
)

// Encode encodes the metadata for a snapshot file.
func (m Meta) Encode() ([]byte, error) {
	var b []byte
	version := m.Members.Version()
	if !m.Received && len(m.Members.Servers) == 0 && version == membership.FirstVersion {
		b = binary.BigEndian.AppendUint64([]byte{formatStandalone}, uint64(m.Time))
	} else {
		b = []byte{formatMember, 0}
		if m.Received {
			b[1] |= flagReceived
		}
		b = binary.BigEndian.AppendUint64(b, uint64(m.Time))
		if version > membership.FirstVersion {
			b[1] |= flagVersion
			b = append(b, version)
		}
		b = m.Members.Append(b)
	}
	return proto.MarshalOptions{}.MarshalAppend(b, m.Members.Conf)
}

var errMeta = errors.New("snapshot of an unknown format, written by a later version")

// DecodeMeta decodes the output of Meta.Encode.
func DecodeMeta(b []byte) (Meta, error) {
	m := Meta{Members: &membership.State{}}
	var ok bool
	switch {
	case len(b) >= 9 && b[0] == formatStandalone:
		m.Time, b = int64(binary.BigEndian.Uint64(b[1:])), b[9:]
	case len(b) > 10 && b[0] == formatMember && b[1]&^(flagReceived|flagVersion) == 0:
		flags, version := b[1], uint8(0)
		m.Received = flags&flagReceived != 0
		m.Time, b = int64(binary.BigEndian.Uint64(b[2:])), b[10:]
		if flags&flagVersion != 0 {
			version, b = b[0], b[1:]
		}
		if m.Members, b, ok = membership.CutState(b); !ok {
			return Meta{}, errMeta
		}
		m.Members.Written = version
	default:
		return Meta{}, errMeta
	}
	m.Members.Conf = &pb.ConfState{}
	return m, proto.Unmarshal(b, m.Members.Conf)
}
