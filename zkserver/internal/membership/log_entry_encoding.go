package membership

import (
	"encoding/binary"
	"errors"
)

// An Entry is the data of a membership log entry that does not change Raft's configuration.
// Integers are big-endian:
//
//	u8 EntryFormat | u8 kind | u64 term of the leader that proposed it | body
//
//	EntryClaim    u64 Directory | uvarint Number
//	EntryAdopt    Servers
//	EntryBegin    u64 Base | Servers
//	EntryStep     a Step
//	EntryVersion  u64 Base | u8 Version
type Entry struct {
	Kind EntryKind
	Term uint64 // the entry is ignored if it is committed in another term

	// Each kind of entry uses only the fields that appear in its encoding above.
	Number    int
	Directory uint64
	Base      uint64 // the State.Index that the entry is based on
	Version   uint8
	Servers   []Server
	Step      Step
}

// An EntryKind is the type of an Entry.
type EntryKind uint8

const (
	EntryClaim   EntryKind = 0 // see State.Claim
	EntryAdopt   EntryKind = 1 // see State.Adopt
	EntryBegin   EntryKind = 2 // starts a leader-initiated reconfiguration: see State.Begin
	EntryStep    EntryKind = 3 // see State.Take
	EntryVersion EntryKind = 4 // see State.RaiseVersion
)

const (
	// EntryFormat is the first byte of an Entry, which distinguishes it from a batch of commands.
	EntryFormat = 2

	entryHeader = 1 + 1 + 8
)

var errEntry = errors.New("membership entry is malformed or was written by a later version")

// Encode encodes e as the data of a log entry.
func (e Entry) Encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{EntryFormat, byte(e.Kind)}, e.Term)
	switch e.Kind {
	case EntryClaim:
		b = binary.BigEndian.AppendUint64(b, e.Directory)
		return binary.AppendUvarint(b, uint64(e.Number))
	case EntryAdopt:
		return appendServers(b, e.Servers)
	case EntryBegin:
		return appendServers(binary.BigEndian.AppendUint64(b, e.Base), e.Servers)
	case EntryVersion:
		return append(binary.BigEndian.AppendUint64(b, e.Base), e.Version)
	default:
		return e.Step.append(b)
	}
}

// DecodeEntry reads the data of a log entry that begins with EntryFormat.
func DecodeEntry(b []byte) (e Entry, err error) {
	if len(b) < entryHeader || b[0] != EntryFormat {
		return Entry{}, errEntry
	}
	e.Kind, e.Term = EntryKind(b[1]), binary.BigEndian.Uint64(b[2:])
	b = b[entryHeader:]
	if e.Kind == EntryStep {
		e.Step, err = decodeStep(b)
		return e, err
	}
	if e.Kind != EntryAdopt {
		if len(b) < 8 {
			return Entry{}, errEntry
		}
		first := binary.BigEndian.Uint64(b)
		if b = b[8:]; e.Kind == EntryClaim {
			e.Directory = first
		} else {
			e.Base = first
		}
	}
	ok := true
	switch e.Kind {
	case EntryClaim:
		e.Number, b, ok = cutNumber(b, MaxNumber)
	case EntryAdopt, EntryBegin:
		e.Servers, b, ok = cutServers(b)
	case EntryVersion:
		if ok = len(b) == 1; ok {
			e.Version, b = b[0], nil
		}
	default:
		return Entry{}, errEntry
	}
	if !ok || len(b) > 0 {
		return Entry{}, errEntry
	}
	return e, nil
}

// A Step advances a reconfiguration. A step that changes Raft's configuration is stored in the
// Context field of the Raft ConfChange. Any other step is stored in an Entry. The encoding is:
//
//	u8 format = 1 | u8 kind | u64 base | servers
type Step struct {
	kind    stepKind
	base    uint64   // the State.Index that the step is based on
	servers []Server // the servers after the step
}

type stepKind uint8

const (
	stepLearners stepKind = 0
	stepPromote  stepKind = 1
	stepAbandon  stepKind = 2

	stepFormat = 1
)

func (s Step) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, stepFormat, byte(s.kind)), s.base)
	return appendServers(b, s.servers)
}

func decodeStep(b []byte) (Step, error) {
	if len(b) < 10 || b[0] != stepFormat || stepKind(b[1]) > stepAbandon {
		return Step{}, errEntry
	}
	s := Step{kind: stepKind(b[1]), base: binary.BigEndian.Uint64(b[2:])}
	servers, rest, ok := cutServers(b[10:])
	if !ok || len(rest) > 0 {
		return Step{}, errEntry
	}
	s.servers = servers
	return s, nil
}

// During a rolling upgrade, two releases run in one ensemble, and no member may write a log entry
// or snapshot that another member cannot read. The format version is therefore replicated. It
// starts at FirstVersion, and the leader raises it once every server that receives the log supports
// a later version.

// FirstVersion is the format version of a new ensemble.
const FirstVersion = 1

// Version returns the ensemble's format version.
func (m *State) Version() uint8 { return max(m.Written, FirstVersion) }

// RaiseVersion raises the format version as of the entry at index. base is the State.Index that the
// proposal is based on. ok is false if the state has changed since then, or if version is not
// higher.
func (m *State) RaiseVersion(index, base uint64, version uint8) (next *State, ok bool) {
	if base != m.Index || version <= m.Version() {
		return m, false
	}
	raised := *m
	raised.Index, raised.Written = index, version
	return &raised, true
}

// SpokenByAll returns the latest format version that all servers support. The own parameter is the
// leader's version, and the spoken callback returns another server's version. Removed servers and
// absent servers are ignored. An absent server checks the ensemble's version when it joins.
func (m *State) SpokenByAll(leader uint64, own uint8, spoken func(number int) uint8) uint8 {
	for _, s := range m.Servers {
		if s.RaftID != 0 && s.RaftID != leader && s.Kind != Removed {
			own = min(own, spoken(s.Number))
		}
	}
	return own
}
