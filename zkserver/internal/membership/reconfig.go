package membership

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A Reconfig is a membership change in progress: see the package doc. It is part of the replicated
// State, so a new leader continues it.
type Reconfig struct {
	ID        uint64   // index of the entry that started the change
	Requested bool     // true if the state machine requested the change and awaits its Outcome; false if the leader initiated it
	Target    []Server // the future members; an element whose Directory is 0 matches any server with its number
	state     reconfigState
}

// A reconfigState is the phase of a Reconfig. The values are part of the stored format.
type reconfigState uint8

const (
	inProgress reconfigState = 0
	promoted   reconfigState = 1 // the change completes when Raft leaves joint consensus
	abandoned  reconfigState = 2
)

// These errors are results of a reconfiguration request.
var (
	// ErrReconfiguring means that another membership change is in progress.
	ErrReconfiguring = errors.New("ensemble: another membership change is in progress")

	// ErrNoQuorum means that too few of the new voters are up, or that a new server did not catch
	// up in time. The membership is unchanged.
	ErrNoQuorum = errors.New("ensemble: the new members have no quorum")

	// ErrMembers means that a member list is invalid.
	ErrMembers = errors.New("ensemble: invalid member list")

	// ErrAlone means that the server is standalone and cannot be reconfigured.
	ErrAlone = errors.New("ensemble: this server is standalone")
)

// An Outcome is the result of a completed reconfiguration.
type Outcome struct {
	Reconfig *Reconfig
	Err      error // nil, or ErrNoQuorum
}

// Reconfigure starts a change to the given members. Servers that remain members keep their data
// directories.
func (m *State) Reconfigure(index uint64, members []Member, requested bool) (*State, error) {
	if len(m.Servers) == 0 {
		return nil, ErrAlone
	}
	if err := checkMembers(members); err != nil {
		return nil, err
	}
	return m.Begin(index, m.target(members), requested)
}

// target converts a member list to the target servers of a reconfiguration.
func (m *State) target(members []Member) []Server {
	var target []Server
	for _, want := range members {
		s := Server{Number: want.Number, Address: want.Address, Spec: want.Spec, Moved: true}
		if is, ok := m.Member(want.Number); ok {
			s.Directory, s.RaftID = is.Directory, is.RaftID
			s.Moved = is.Moved || is.Address != want.Address
		}
		if want.Observer {
			s.Kind = Observer
		}
		// A server that is already absent stays absent, so that it does not delay the change.
		if is, ok := m.Absent(want.Number); ok {
			s.Moved, s.Kind = is.Moved || is.Address != want.Address, s.Kind.absent()
		}
		target = append(target, s)
	}
	sortServers(target)
	return target
}

// Begin starts a change to the given target servers.
func (m *State) Begin(index uint64, target []Server, requested bool) (*State, error) {
	if m.Busy(requested) {
		return nil, ErrReconfiguring
	}
	next := *m
	next.Index, next.Pending = index, &Reconfig{ID: index, Requested: requested, Target: target}
	return &next, nil
}

// Busy reports whether another change must finish before a new change can start. The requested
// parameter is true if the state machine requests the new change. Such a change preempts a
// leader-initiated change, which may wait a long time for a learner. The leader restarts the
// preempted change afterwards.
func (m *State) Busy(requested bool) bool {
	replaceable := m.Pending != nil && !m.Pending.Requested && m.Pending.state == inProgress
	return m.Joint() || m.Pending != nil && !(requested && replaceable)
}

func checkMembers(members []Member) error {
	seen, voters := make(map[int]bool), 0
	for _, m := range members {
		switch {
		case m.Number < 0 || m.Number > MaxNumber:
			return fmt.Errorf("%w: member %d: the number must be between 0 and %d", ErrMembers, m.Number, MaxNumber)
		case seen[m.Number]:
			return fmt.Errorf("%w: member %d is listed twice", ErrMembers, m.Number)
		case !m.Observer:
			voters++
		}
		seen[m.Number] = true
	}
	if voters == 0 {
		return fmt.Errorf("%w: there is no voter", ErrMembers)
	}
	return nil
}

// Take applies a step of the pending reconfiguration, along with its change to Raft's
// configuration, if any. If the step is based on a different state, ok is false and nothing
// changes. The Outcome is nil until the last step.
func (m *State) Take(index uint64, st Step, cc *pb.ConfChangeV2) (next *State, out *Outcome, ok bool) {
	if m.Pending == nil || m.Pending.state != inProgress || st.base != m.Index || m.Joint() {
		return m, nil, false
	}
	conf := m.Conf
	if cc != nil {
		var err error
		if conf, err = applyConfChange(conf, index, cc); err != nil {
			return m, nil, false
		}
	}
	pending := *m.Pending
	switch st.kind {
	case stepPromote:
		pending.state = promoted
	case stepAbandon:
		pending.state = abandoned
	}
	taken := *m
	taken.Index, taken.Servers, taken.Conf, taken.Pending = index, st.servers, conf, &pending
	if !slices.Equal(taken.Members(), m.Members()) {
		taken.ListVersion = ""
	}
	return &taken, taken.finish(), true
}

// LeaveJoint applies the entry that leaves joint consensus. ok is false if Raft is not in joint
// consensus.
func (m *State) LeaveJoint(index uint64, cc *pb.ConfChangeV2) (next *State, out *Outcome, ok bool) {
	if !m.Joint() {
		return m, nil, false
	}
	conf, err := applyConfChange(m.Conf, index, cc)
	if err != nil {
		return m, nil, false
	}
	left := *m
	left.Index, left.Conf = index, conf
	return &left, left.finish(), true
}

// finish completes the reconfiguration after its last step, and drops removed servers that have
// left Raft's configuration. It modifies m in place, so m must not be visible to other goroutines
// yet.
func (m *State) finish() *Outcome {
	if m.Pending == nil || m.Pending.state == inProgress || m.Joint() {
		return nil
	}
	m.Servers = slices.DeleteFunc(slices.Clone(m.Servers), func(s Server) bool { return s.Kind == Removed && !InConf(m.Conf, s.RaftID) })
	out := &Outcome{Reconfig: m.Pending}
	if m.Pending.state == abandoned {
		out.Err = ErrNoQuorum
	}
	m.Pending = nil
	return out
}

// Claim binds a member number to a data directory, unless another directory has claimed it.
func (m *State) Claim(index uint64, number int, directory uint64) *State {
	next := *m
	claim := func(servers []Server) []Server {
		servers = slices.Clone(servers)
		for i := range servers {
			if s := &servers[i]; s.Number == number && s.Directory == 0 && s.RaftID != 0 && s.Present() {
				s.Directory = directory
				next.Index = index
			}
		}
		return servers
	}
	next.Servers = claim(m.Servers)
	if m.Pending != nil {
		pending := *m.Pending
		pending.Target = claim(pending.Target)
		next.Pending = &pending
	}
	return &next
}

// Adopt turns a standalone server into an ensemble of the given servers. ok is false if the state
// already has servers.
func (m *State) Adopt(index uint64, servers []Server) (next *State, ok bool) {
	if len(m.Servers) > 0 {
		return m, false
	}
	adopted := *m
	adopted.Index, adopted.Servers = index, servers
	adopted.ListVersion = "" // the machine has not assigned a version to this list yet
	return &adopted, true
}
