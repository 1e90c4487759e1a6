package membership

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A plan assigns each server its role in a reconfiguration, based on which servers are up.
type plan struct {
	target  []Server // the future members; a server that is down has an absent Kind
	added   []Server // the target servers that are not in Raft's configuration yet
	kept    []Server // servers that are not target servers, but keep receiving the log as non-voters
	missing bool     // a new server has not sent a hello yet
}

// A view is the leader's view of the other servers.
type view interface {
	applicant(number int) (Applicant, bool) // the join candidate with the given number
	alive(raftID uint64) bool               // the server sent a message within aliveTicks
	caughtUp(raftID uint64) bool            // the server is active and has nearly the whole log
}

// newPlan plans the pending reconfiguration. Normally, an absent server that has started remains
// marked as absent until it has caught up as a learner, so that it does not delay the change. If
// the all parameter is true, such servers become target voters immediately. The caller sets it when
// there is no quorum without them.
func newPlan(m *State, cluster uint64, v view, all bool) plan {
	var p plan
	for _, s := range m.Pending.Target {
		is, wasAbsent := s.Kind.present()
		learner, learns := m.Learner(s.Number)
		if s.RaftID == 0 && (all || !wasAbsent || learns && v.caughtUp(learner.RaftID)) {
			s.Directory, s.RaftID = serverForNumber(m, cluster, s.Number, v)
			if s.Kind = is; s.RaftID == 0 {
				s.Kind, p.missing = is.absent(), p.missing || !wasAbsent
			}
		}
		if s.RaftID != 0 && !hasServer(m.Servers, s.RaftID) {
			p.added = append(p.added, s)
		}
		p.target = append(p.target, s)
	}
	for _, s := range m.Servers {
		at := slices.IndexFunc(p.target, func(is Server) bool { return is.Number == s.Number })
		switch {
		case s.RaftID == 0:
		// A target server has this number, and the transport can reach only one server per number.
		case at >= 0 && p.target[at].RaftID != 0:
		case s.Kind == Learner && at >= 0, s.Kind != Learner && v.alive(s.RaftID):
			p.kept = append(p.kept, s)
		}
	}
	return p
}

// serverForNumber returns the directory ID and Raft ID of the server that should get a member
// number, or zeros if there is none. Among the servers that use the number, the order of preference
// is: a learner, a join candidate with an empty directory, a removed server that is still up, and a
// former member that has asked to join again.
func serverForNumber(m *State, cluster uint64, number int, v view) (directory, raftID uint64) {
	a, applies := v.applicant(number)
	for _, s := range m.Servers {
		if s.Number != number {
			continue
		}
		returns := s.Kind == Removed && v.alive(s.RaftID) && !(applies && a.isNew())
		if s.Kind == Learner || returns {
			return s.Directory, s.RaftID
		}
	}
	if !applies {
		return 0, 0
	}
	return a.Directory, a.raftID(cluster, number)
}

func hasServer(servers []Server, raftID uint64) bool {
	return slices.ContainsFunc(servers, func(s Server) bool { return s.RaftID == raftID })
}

// addLearners returns the step that adds the new servers as learners.
func (p *plan) addLearners(m *State) (Step, *pb.ConfChangeV2) {
	servers := slices.DeleteFunc(slices.Clone(m.Servers), p.displaced)
	cc := &pb.ConfChangeV2{}
	for _, s := range m.Servers {
		if p.displaced(s) {
			cc.Changes = append(cc.Changes, change(pb.ConfChangeRemoveNode, s.RaftID))
		}
	}
	for _, s := range p.added {
		s.Kind = Learner
		servers = append(servers, s)
		cc.Changes = append(cc.Changes, change(pb.ConfChangeAddLearnerNode, s.RaftID))
	}
	sortServers(servers)
	return Step{kind: stepLearners, base: m.Index, servers: servers}, cc
}

// displaced reports whether s is a removed server that must be dropped because a new server has its
// number.
func (p *plan) displaced(s Server) bool {
	return s.Kind == Removed && slices.ContainsFunc(p.added, func(is Server) bool { return is.Number == s.Number })
}

// promote returns the step that makes the target servers the ensemble's members. The ConfChange is
// nil if Raft's configuration does not change.
func (p *plan) promote(m *State) (Step, *pb.ConfChangeV2) {
	return Step{kind: stepPromote, base: m.Index, servers: p.promoted(m)}, p.promotion(m)
}

// promoted returns the servers after the promotion step: the target servers, plus the servers that
// keep receiving the log. A learner that is not among the target servers does not get the Removed
// kind, because it was never a member. It stays a learner if the target lists its number as absent,
// and is dropped otherwise.
func (p *plan) promoted(m *State) []Server {
	servers := slices.Clone(p.target)
	for _, s := range m.Servers {
		if s.RaftID == 0 || hasServer(p.target, s.RaftID) {
			continue
		}
		if s.Kind != Learner {
			s.Kind = Removed
		}
		if s.Kind == Removed || hasServer(p.kept, s.RaftID) {
			servers = append(servers, s)
		}
	}
	sortServers(servers)
	return servers
}

// promotion returns the change to Raft's configuration that the promotion step makes, or nil if
// there is none.
func (p *plan) promotion(m *State) *pb.ConfChangeV2 {
	conf, cc := m.Conf, &pb.ConfChangeV2{}
	for _, s := range p.target {
		switch {
		case s.Kind == Voter && !slices.Contains(conf.GetVoters(), s.RaftID):
			cc.Changes = append(cc.Changes, change(pb.ConfChangeAddNode, s.RaftID))
		case s.Kind == Observer && !slices.Contains(conf.GetLearners(), s.RaftID):
			cc.Changes = append(cc.Changes, change(pb.ConfChangeAddLearnerNode, s.RaftID))
		}
	}
	for _, id := range slices.Concat(conf.GetVoters(), conf.GetLearners()) {
		switch {
		case hasServer(p.target, id):
		case !hasServer(p.kept, id):
			cc.Changes = append(cc.Changes, change(pb.ConfChangeRemoveNode, id))
		case slices.Contains(conf.GetVoters(), id):
			cc.Changes = append(cc.Changes, change(pb.ConfChangeAddLearnerNode, id))
		}
	}
	// Use explicit joint consensus, in which the leader decides when to leave the joint
	// configuration. A leader that is being removed can then step down first: see Planner.stepDown.
	// Joint consensus is unnecessary for a leader-initiated change that affects one server and
	// removes no voter.
	takesVote := func(c *pb.ConfChangeSingle) bool {
		return c.GetType() != pb.ConfChangeAddNode && slices.Contains(conf.GetVoters(), c.GetNodeId())
	}
	if m.Pending.Requested || len(cc.Changes) > 1 || slices.ContainsFunc(cc.Changes, takesVote) {
		cc.Transition = pb.ConfChangeTransition_ConfChangeTransitionJointExplicit.Enum()
	}
	return orNil(cc)
}

// abandonStep returns the step that removes the learners and changes nothing else.
func abandonStep(m *State) (Step, *pb.ConfChangeV2) {
	st, cc := Step{kind: stepAbandon, base: m.Index}, &pb.ConfChangeV2{}
	for _, s := range m.Servers {
		if s.Kind == Learner {
			cc.Changes = append(cc.Changes, change(pb.ConfChangeRemoveNode, s.RaftID))
		} else {
			st.servers = append(st.servers, s)
		}
	}
	return st, orNil(cc)
}

// voters returns the Raft IDs of the future voters. The ID of an absent voter is 0.
func (p *plan) voters() []uint64 {
	var ids []uint64
	for _, s := range p.target {
		if s.Kind == Voter || s.Kind == AbsentVoter {
			ids = append(ids, s.RaftID)
		}
	}
	return ids
}

func change(kind pb.ConfChangeType, raftID uint64) *pb.ConfChangeSingle {
	return &pb.ConfChangeSingle{Type: kind.Enum(), NodeId: &raftID}
}

func orNil(cc *pb.ConfChangeV2) *pb.ConfChangeV2 {
	if len(cc.Changes) == 0 {
		return nil
	}
	return cc
}
