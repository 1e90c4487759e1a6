package membership

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A Member is a server of the ensemble, as operators and clients see it.
type Member struct {
	Number  int    // from 0 to MaxNumber, as in "server.N" and "myid"
	Address string // host:port, for the transport

	// Observer is true for a member that receives the log but does not vote.
	Observer bool

	// Spec is data that the caller stores with the member. Only [Member.WithElectionPort] interprets it.
	Spec string
}

// MaxNumber is the highest member number.
const MaxNumber = 255

// A State is the replicated membership of an ensemble. Only log entries change it, and each change
// creates a new State. A published State is immutable.
//
// Two servers may have the same member number for a while. That happens when a member loses its
// directory and rejoins under a new identity.
type State struct {
	Index   uint64        // index of the last entry that changed the state
	Servers []Server      // sorted by number
	Conf    *pb.ConfState // Raft's configuration: voters and learners by Raft ID
	Pending *Reconfig     // nil if no reconfiguration is in progress
	Written uint8         // the format version, or 0 for FirstVersion: see State.Version

	// ListVersion is the version that the state machine has assigned to the member list, or ""
	// until the machine has received the current list. The machine stores this version in its own
	// state, so it is not part of a snapshot's metadata.
	ListVersion string
}

// A Server is a member, a future member, or a removed member that still receives the log.
type Server struct {
	Number    int
	Directory uint64 // ID of its data directory; 0 until a directory has claimed the number
	RaftID    uint64 // 0 until the server is added to Raft
	Kind      Kind
	Moved     bool // a reconfiguration has set the Address field, which overrides the address in the configuration file
	Address   string
	Spec      string
}

// A Kind is a server's role in the ensemble. The values are part of the stored format.
type Kind uint8

const (
	Voter          Kind = 0
	Observer       Kind = 1 // receives the log and never votes
	Learner        Kind = 2 // receives the log, to be promoted when it has caught up
	AbsentVoter    Kind = 3 // listed as a voter, but has not joined yet
	Removed        Kind = 4 // a former member that receives the log until it stops responding
	AbsentObserver Kind = 5 // listed as an observer, but has not joined yet

	lastKind = AbsentObserver
)

// absent returns the kind for a server that is listed as k but has not joined yet.
func (k Kind) absent() Kind {
	if k == Observer {
		return AbsentObserver
	}
	return AbsentVoter
}

// present returns the kind that an absent server gets when it joins, and true. If k is not an
// absent kind, it returns k and false.
func (k Kind) present() (is Kind, wasAbsent bool) {
	switch k {
	case AbsentVoter:
		return Voter, true
	case AbsentObserver:
		return Observer, true
	}
	return k, false
}

// Member returns the server as operators and clients see it.
func (s Server) Member() Member {
	is, _ := s.Kind.present()
	return Member{Number: s.Number, Address: s.Address, Observer: is == Observer, Spec: s.Spec}
}

// Present reports whether the server is a voter or an observer that has joined the ensemble.
func (s Server) Present() bool { return s.Kind == Voter || s.Kind == Observer }

// Listed reports whether the server is in the member list, whether or not it has joined yet.
func (s Server) Listed() bool {
	_, absent := s.Kind.present()
	return absent || s.Present()
}

// Members returns the member list, including members that have not joined yet.
func (m *State) Members() []Member {
	var list []Member
	for _, s := range m.Servers {
		if s.Listed() {
			list = append(list, s.Member())
		}
	}
	return list
}

// Member returns the member with the given number, if it has joined the ensemble.
func (m *State) Member(number int) (Server, bool) {
	return m.server(func(s Server) bool { return s.Number == number && s.Present() })
}

// Absent returns the member with the given number, if it is listed but has not joined yet.
func (m *State) Absent(number int) (Server, bool) {
	return m.server(func(s Server) bool { return s.Number == number && s.Listed() && !s.Present() })
}

// listed returns the member with the given number, whether or not it has joined yet.
func (m *State) listed(number int) (Server, bool) {
	return m.server(func(s Server) bool { return s.Number == number && s.Listed() })
}

// Learner returns the learner with the given number.
func (m *State) Learner(number int) (Server, bool) {
	return m.server(func(s Server) bool { return s.Number == number && s.Kind == Learner })
}

// Find returns the server with the given number and data directory.
func (m *State) Find(number int, directory uint64) (Server, bool) {
	return m.server(func(s Server) bool { return s.Number == number && s.Directory == directory && directory != 0 })
}

func (m *State) server(is func(Server) bool) (Server, bool) {
	i := slices.IndexFunc(m.Servers, is)
	if i < 0 {
		return Server{}, false
	}
	return m.Servers[i], true
}

// Knows reports whether the server with the given number and data directory receives the log.
func (m *State) Knows(number int, directory uint64) bool {
	s, ok := m.Find(number, directory)
	return ok && s.RaftID != 0
}

// Accepts reports whether the given member number is bound to the given data directory, or is still
// free for that directory to claim.
func (m *State) Accepts(number int, directory uint64) bool {
	if _, ok := m.Find(number, directory); ok {
		return true
	}
	s, ok := m.Member(number)
	return ok && s.Directory == 0
}

// HasBeenMember reports whether a server is a member that has joined, or a removed member. A
// learner that was never promoted does not count.
func (m *State) HasBeenMember(raftID uint64) bool {
	return slices.Contains(m.Conf.GetVoters(), raftID) || slices.Contains(m.Conf.GetVotersOutgoing(), raftID) ||
		slices.ContainsFunc(m.Servers, func(s Server) bool { return s.RaftID == raftID && (s.Present() || s.Kind == Removed) })
}

// HasRemoved reports whether a server was removed and still receives the log.
func (m *State) HasRemoved(raftID uint64) bool {
	return !m.Joint() && slices.ContainsFunc(m.Servers, func(s Server) bool { return s.RaftID == raftID && s.Kind == Removed })
}

// Joint reports whether Raft is in joint consensus, where decisions need a quorum of both the old
// and the new voters.
func (m *State) Joint() bool { return len(m.Conf.GetVotersOutgoing()) > 0 }

// Voters returns the number of voters, of which a majority must be up. During a membership change,
// the number may differ from the member list. In joint consensus, it is the number of old voters.
func (m *State) Voters() int {
	if m.Joint() {
		return len(m.Conf.GetVotersOutgoing())
	}
	return len(m.Conf.GetVoters())
}

// OnlyVoter reports whether a server is the ensemble's only voter.
func (m *State) OnlyVoter(raftID uint64) bool {
	return slices.Equal(m.Conf.GetVoters(), []uint64{raftID}) && !m.Joint()
}

// sortServers sorts servers by number. If two servers have the same number, a present member comes
// first.
func sortServers(servers []Server) {
	slices.SortFunc(servers, func(a, b Server) int {
		if a.Number != b.Number {
			return a.Number - b.Number
		}
		return int(a.Kind) - int(b.Kind)
	})
}
