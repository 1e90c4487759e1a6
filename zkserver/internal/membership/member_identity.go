package membership

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"
)

// BootstrapIndex is the index just before the first entry of every log. It is nonzero so that Raft
// sends a server with an empty log a snapshot, which includes the membership: see Bootstrap in the
// Raft library.
const BootstrapIndex = 1

// An Identity identifies a server and its ensemble. It is created with the data directory and
// stored there. A server that loses its directory gets a new identity, because it may have lost
// votes and entries that it acknowledged.
//
// A standalone server has no Directory or Number until it is started as a member. A new member has
// both, but has no Cluster until it joins an ensemble.
type Identity struct {
	RaftID  uint64
	Cluster uint64 // random ID of the ensemble

	// BaseZxid is the zxid of the import or restore that the ensemble's data started from. It is 0 if the ensemble
	// started empty, or before release 1.7.0.
	BaseZxid int64

	// These fields describe the founding members. Later membership changes are recorded in the log.
	Voters    []uint64 // Raft IDs
	Observers []uint64
	Servers   []Server

	Directory uint64 // random ID of the data directory
	Number    int
	Joined    uint64 // index of the entry that made the server a member
	Stale     string // the reason why the directory is unusable, or ""
}

// NewStandalone returns a new identity for a standalone server.
func NewStandalone() Identity {
	id := NewID()>>1 | 1 // avoids the IDs that Raft reserves: see the RaftID function
	return Identity{RaftID: id, Cluster: NewID(), Voters: []uint64{id}}
}

// NewMember returns a new identity for a member that has not joined an ensemble yet.
func NewMember(number int) Identity {
	return Identity{Directory: NewID() | 1, Number: number}
}

// NewID returns a random ID.
func NewID() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

// RaftID derives a member's Raft ID. The directory parameter is 0 for founding members, so that
// they can compute each other's IDs.
func RaftID(cluster uint64, number int, directory uint64) uint64 {
	b := binary.BigEndian.AppendUint64([]byte("mw member"), cluster)
	b = binary.BigEndian.AppendUint64(b, uint64(number))
	b = binary.BigEndian.AppendUint64(b, directory)
	sum := sha256.Sum256(b)
	// Raft reserves 0, and uses the highest IDs for its local threads.
	return binary.BigEndian.Uint64(sum[:])>>1 | 1
}

// Found returns the server's identity as a member of a new ensemble with the given servers.
func (id Identity) Found(cluster uint64, servers []Server) Identity {
	id.Cluster, id.RaftID, id.Joined = cluster, RaftID(cluster, id.Number, 0), BootstrapIndex
	id.Servers, id.Voters, id.Observers = servers, nil, nil
	for i := range servers {
		s := &servers[i]
		if s.RaftID = RaftID(cluster, s.Number, 0); s.Kind == Observer {
			id.Observers = append(id.Observers, s.RaftID)
		} else {
			id.Voters = append(id.Voters, s.RaftID)
		}
	}
	slices.Sort(id.Voters)
	slices.Sort(id.Observers)
	return id
}

// Enlist assigns a member number to a standalone server. The server remains the only voter of its
// ensemble.
func (id Identity) Enlist(number int) Identity {
	id.Directory, id.Number, id.Joined = NewID()|1, number, BootstrapIndex
	return id
}

// InEnsemble reports whether the server belongs to an ensemble, which may be a single-voter
// ensemble.
func (id Identity) InEnsemble() bool { return len(id.Voters) > 0 }

// FoundingState returns the ensemble's initial membership state.
func (id Identity) FoundingState() *State {
	return &State{
		Index: BootstrapIndex, Servers: id.Servers,
		Conf: &pb.ConfState{Voters: id.Voters, Learners: id.Observers},
	}
}

// Encode returns the identity in the line-based format of the data directory.
func (id Identity) Encode() []byte {
	b := fmt.Appendf(nil, "member %016x\ncluster %016x\n", id.RaftID, id.Cluster)
	for _, v := range id.Voters {
		b = fmt.Appendf(b, "voter %016x\n", v)
	}
	for _, o := range id.Observers {
		b = fmt.Appendf(b, "observer %016x\n", o)
	}
	if id.Directory != 0 {
		b = fmt.Appendf(b, "directory %016x of %d\n", id.Directory, id.Number)
	}
	switch {
	case id.BaseZxid != 0: // Releases before 1.7.0 reject an unknown line, but ignore the rest of a known line.
		b = fmt.Appendf(b, "joined %d base %x\n", id.Joined, id.BaseZxid)
	case id.Joined != 0:
		b = fmt.Appendf(b, "joined %d\n", id.Joined)
	}
	if id.Stale != "" {
		b = fmt.Appendf(b, "void %q\n", id.Stale)
	}
	for _, s := range id.Servers {
		b = fmt.Appendf(b, "founder %d directory %016x member %016x standing %d at %q spec %q\n", s.Number, s.Directory, s.RaftID, s.Kind, s.Address, s.Spec)
	}
	return b
}

// DecodeIdentity decodes the output of Identity.Encode.
func DecodeIdentity(b []byte) (Identity, error) {
	var id Identity
	text := string(b)
	if _, err := fmt.Sscanf(text, "member %x\ncluster %x\n", &id.RaftID, &id.Cluster); err != nil {
		return Identity{}, fmt.Errorf("read identity: %w", err)
	}
	for _, line := range strings.Split(strings.TrimSuffix(text, "\n"), "\n")[2:] {
		if err := id.decodeLine(line); err != nil {
			return Identity{}, fmt.Errorf("read identity: line %q: %w", line, err)
		}
	}
	if newMember := id.Directory != 0 && id.Cluster == 0 && len(id.Voters) == 0; newMember {
		return id, nil
	}
	if id.RaftID == 0 || len(id.Voters) == 0 {
		return Identity{}, errors.New("read identity: no member or no voter")
	}
	return id, nil
}

func (id *Identity) decodeLine(line string) error {
	word, _, _ := strings.Cut(line, " ")
	var err error
	var v uint64
	switch word {
	case "directory":
		_, err = fmt.Sscanf(line, "directory %x of %d", &id.Directory, &id.Number)
	case "joined":
		_, err = fmt.Sscanf(line, "joined %d", &id.Joined)
		if _, base, ok := strings.Cut(line, " base "); ok && err == nil {
			id.BaseZxid, err = strconv.ParseInt(base, 16, 64)
		}
	case "void":
		_, err = fmt.Sscanf(line, "void %q", &id.Stale)
	case "founder":
		var s Server
		_, err = fmt.Sscanf(line, "founder %d directory %x member %x standing %d at %q spec %q", &s.Number, &s.Directory, &s.RaftID, &s.Kind, &s.Address, &s.Spec)
		id.Servers = append(id.Servers, s)
	case "observer":
		_, err = fmt.Sscanf(line, "observer %x", &v)
		id.Observers = append(id.Observers, v)
	default:
		_, err = fmt.Sscanf(line, "voter %x", &v)
		id.Voters = append(id.Voters, v)
	}
	return err
}
