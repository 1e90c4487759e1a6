package membership

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A FileList is the member list from a server's configuration file. It tracks whether the list has
// been edited.
type FileList struct {
	Members []Member

	// AgreedVersion is the State.ListVersion at which the file's list last matched the ensemble's
	// membership. It is stored in the data directory.
	AgreedVersion string

	New  bool   // the file matched the current membership earlier, and has been edited since
	seen string // State.ListVersion at the last Compare

	seenMembers []Member // State.Members at the last Compare
}

// Compare compares the file's list with the ensemble's membership, and updates the New and
// AgreedVersion fields. A match updates AgreedVersion in only two cases: at start-up, when the file
// has just been read, and when the ensemble has adopted the edited list. Any other match may be a
// coincidence, because the file on disk may have changed since it was read.
//
// For a standalone server that becomes a member, start-up lasts until the server has adopted its
// list. Before that, its list version may be from the ensemble that its data came from.
func (l *FileList) Compare(m *State) {
	if len(m.Servers) == 0 || m.ListVersion == "" || m.ListVersion == l.seen {
		return
	}
	members := m.Members()
	if l.AgreedVersion == l.seen && onlyGainedElectionPorts(l.seenMembers, members) {
		l.AgreedVersion = m.ListVersion
	}
	l.seenMembers = members
	same := m.describe(l.Members) == m.describe(members)
	if same && (l.seen == "" || l.New) {
		l.AgreedVersion = m.ListVersion
	}
	l.seen, l.New = m.ListVersion, !same && l.AgreedVersion == m.ListVersion
}

// An EditedList is a member's report to the leader that it was started with an edited list.
type EditedList struct {
	Replaces string // the State.ListVersion that the edit is based on
	Members  []Member
	At       uint64 // tick at which the leader received the report
}

// editedTicks is how long the leader treats a received EditedList as valid, in ticks of 10 ms.
const editedTicks = 150

// Append encodes the list as the body of a frame: servers | Replaces.
func (l EditedList) Append(b []byte) []byte {
	var servers []Server
	for _, m := range l.Members {
		s := Server{Number: m.Number, Address: m.Address, Spec: m.Spec}
		if m.Observer {
			s.Kind = Observer
		}
		servers = append(servers, s)
	}
	return append(appendServers(b, servers), l.Replaces...)
}

// DecodeEditedList decodes the output of EditedList.Append.
func DecodeEditedList(b []byte) (l EditedList, ok bool) {
	servers, version, ok := cutServers(b)
	for _, s := range servers {
		l.Members = append(l.Members, s.Member())
	}
	l.Replaces = string(version)
	return l, ok && l.Replaces != "" && checkMembers(l.Members) == nil
}

// describe returns a canonical form of a list, such as "1, 2, 3 observer, 4 zk4:2888". Lists that
// lead to the same membership have the same form. Addresses are included only for new servers,
// because each file may use a different address for its own server.
func (m *State) describe(list []Member) string {
	var lines []string
	for _, l := range slices.SortedFunc(slices.Values(list), func(a, b Member) int { return a.Number - b.Number }) {
		line := fmt.Sprint(l.Number)
		if l.Observer {
			line += " observer"
		}
		if _, ok := m.listed(l.Number); !ok {
			line += " " + l.Address
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, ", ")
}

// edited returns the target servers for an edited member list, if a majority of the voters were
// started with that list. Otherwise it returns nil.
func (p *Planner) edited(m *State, f Facts) []Server {
	voters, supporters := 0, make(map[string]int)
	for _, s := range m.Servers {
		if s.Kind == Voter {
			voters++
		}
	}
	for _, s := range m.Servers {
		l, ok := f.Lists[s.Number]
		if !ok || s.Kind != Voter || l.Replaces != m.ListVersion || f.Now-l.At > editedTicks {
			continue
		}
		list := m.describe(l.Members)
		if supporters[list]++; supporters[list] > voters/2 {
			p.Log.Warn().Uint64("term", p.term).Str("list", list).Msg("a majority of the members were started with the same edited list: adopting it")
			return m.editedTarget(l.Members)
		}
	}
	if len(supporters) > 1 && p.conflictLogged != m.ListVersion {
		p.conflictLogged = m.ListVersion
		p.Log.Warn().Uint64("term", p.term).Strs("lists", slices.Sorted(maps.Keys(supporters))).Msg("members were started with different edited lists: no change until a majority has the same list")
	}
	return nil
}

// editedTarget converts an edited list to the target servers of a reconfiguration. A server that is
// new or is becoming a voter is marked as absent at first. Planner.automaticChange adds it later.
func (m *State) editedTarget(list []Member) []Server {
	list = slices.Clone(list)
	for i := range list {
		l := &list[i]
		if s, ok := m.listed(l.Number); ok {
			l.Address = s.Address
			if s.Member().Observer == l.Observer {
				l.Spec = s.Spec // Spec includes the role, so keep it only if the role is unchanged
			}
		}
	}
	target := m.target(list)
	for i := range target {
		s := &target[i]
		if _, ok := m.listed(s.Number); !ok {
			s.Moved = false // the address comes from the configuration files, where operators may edit it again
		}
		if s.Present() && (s.RaftID == 0 || s.Kind == Voter && !slices.Contains(m.Conf.GetVoters(), s.RaftID)) {
			s.Kind, s.Directory, s.RaftID = s.Kind.absent(), 0, 0
		}
	}
	return target
}

// adoptsEditedList reports whether the pending change adopts an edited list, which means that the
// leader initiated the change and that it alters the member list. Other leader-initiated changes
// only affect the listed servers' roles in Raft.
func (m *State) adoptsEditedList() bool {
	var target []Member
	for _, s := range m.Pending.Target {
		target = append(target, s.Member())
	}
	return !m.Pending.Requested && !slices.Equal(target, m.Members())
}

// editedListStep returns the step that makes the pending target the member list, without changing
// Raft's configuration. The leader updates Raft's configuration afterwards, in a separate change.
// The list thus changes in a kind of entry that every mw release passes to the state machine.
func editedListStep(m *State) (Step, *pb.ConfChangeV2) {
	servers := slices.Clone(m.Pending.Target)
	for _, s := range m.Servers {
		if s.RaftID == 0 || hasServer(servers, s.RaftID) {
			continue
		}
		awaited := slices.ContainsFunc(m.Pending.Target, func(t Server) bool { return t.Number == s.Number })
		switch {
		case s.Kind == Observer && awaited: // the observer is becoming a voter
			s.Kind = Learner
		case s.Kind != Learner:
			s.Kind = Removed
		}
		servers = append(servers, s)
	}
	sortServers(servers)
	return Step{kind: stepPromote, base: m.Index, servers: servers}, nil
}

// confLagsList reports whether Raft's configuration is out of date with respect to the member list.
// That is the case if the configuration has a voter that is not listed as a voter, or a learner
// that will not be promoted.
func (m *State) confLagsList() bool {
	return slices.ContainsFunc(m.Servers, func(s Server) bool {
		_, awaited := m.Absent(s.Number)
		return s.Kind != Voter && slices.Contains(m.Conf.GetVoters(), s.RaftID) || s.Kind == Learner && !awaited
	})
}
