package membership

import (
	"slices"

	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Facts is the leader's current view of the ensemble, which is the Planner's input.
type Facts struct {
	Now  uint64 // in ticks of 10 ms
	Busy bool   // the leader cannot propose anything at the moment

	Applicants *Applicants
	Heard      map[uint64]uint64 // tick of each server's last message, by Raft ID
	Recent     uint64            // a server counts as active for this many ticks after its last message

	Lists map[int]EditedList // edited lists that members have reported, by member number

	Commit   uint64              // commit index
	Progress map[uint64]Progress // replication progress, by Raft ID
}

// Progress is a server's replication progress.
type Progress struct {
	Match       uint64 // highest index known to be durable on the server
	Replicating bool   // the server is receiving entries, not a snapshot
}

// An Action is the leader's next step. The zero Action means to wait.
type Action struct {
	Leader     uint64           // transfer leadership to this Raft ID
	ConfChange *pb.ConfChangeV2 // propose this change to Raft's configuration
	Entry      *Entry           // propose this entry
}

// A Planner decides what the leader proposes next to reach the requested membership. It also
// initiates changes: see automaticChange. Its counters are reset in each term, and their zero
// values are valid.
type Planner struct {
	ID         Identity
	Configured []Member // this server's configured member list
	Log        zerolog.Logger

	counters
}

// The planner polls the membership every pollTicks, and after every change. Most timeouts are
// counted in polls.
const (
	pollTicks    = 10
	proposePolls = 10 // polls before the leader repeats a proposal that has not changed the state

	// These timeouts limit a reconfiguration's three waits: for hellos from new servers, for a
	// quorum of the new voters, and for learners that make no progress.
	helloPolls  = 10
	quorumPolls = 50
	lagPolls    = 300

	// replacePolls is the number of consecutive polls for which a member must be unresponsive
	// before it is replaced by a new server that uses the same member number.
	replacePolls = 10

	// aliveTicks is how long a removed server stays in Raft's configuration after it stops
	// responding. After this time, its clients have moved to another server.
	aliveTicks = 300

	// CaughtUp is the maximum lag, in entries, at which a server can be promoted or receive
	// leadership.
	CaughtUp = 64
)

// counters is the planner's state for one term.
type counters struct {
	term  uint64
	since uint64 // tick of the term's first poll

	seen     uint64 // State.Index at the last poll
	proposed uint64 // State.Index at the last proposal
	pause    int    // polls until the last proposal is repeated

	reconfig uint64 // ID of the reconfiguration that the counters below refer to
	noHello  int    // polls spent waiting for a new server's hello
	noQuorum int    // consecutive polls without a quorum of the new voters
	match    uint64 // sum of the learners' Match indexes
	lagging  int    // polls since the match field last grew

	tried int // member number of the server that the last leader-initiated change tried to add
	// By member number: polls for which the member was unresponsive while a new server sent hellos
	// with that number.
	silent         map[int]int
	conflictLogged string // the State.ListVersion for which conflicting lists were last logged
}

// Due reports whether it is time to call [Planner.Next]. The leader calls Due every tick.
func (p *Planner) Due(m *State, term, now uint64) bool {
	if p.term != term {
		p.counters = counters{term: term, since: now}
	}
	return now%pollTicks == 0 || p.seen != m.Index
}

// Next returns the leader's next action. ok is false if there is nothing to do.
func (p *Planner) Next(m *State, f Facts) (next Action, ok bool) {
	if f.Now%pollTicks == 0 {
		p.countSilent(m, f)
	}
	p.seen = m.Index
	if p.proposed == m.Index && p.pause > 0 {
		p.pause--
		return Action{}, false
	}
	if f.Busy {
		return Action{}, false
	}
	if next, ok = p.decide(m, f); ok {
		p.proposed, p.pause = m.Index, proposePolls
	}
	return next, ok
}

// Refused records that Raft rejected the last proposal. [Planner.Next] returns that proposal again
// at the next poll.
func (p *Planner) Refused() { p.pause = 0 }

func (p *Planner) decide(m *State, f Facts) (Action, bool) {
	switch {
	case m.Joint() && !slices.Contains(m.Conf.GetVoters(), p.ID.RaftID):
		return p.stepDown(m, f)
	case m.Joint() && m.Conf.GetAutoLeave() && p.proposed != m.Index:
		return Action{}, true // Raft leaves joint consensus on its own, except during a leadership transfer
	case m.Joint():
		return Action{ConfChange: &pb.ConfChangeV2{}}, true // leave joint consensus
	case len(m.Servers) == 0:
		return Action{Entry: &Entry{Kind: EntryAdopt, Servers: p.adopted()}}, true
	case m.Pending != nil:
		return p.nextStep(m, f)
	}
	if target := p.automaticChange(m, f); target != nil {
		return Action{Entry: &Entry{Kind: EntryBegin, Base: m.Index, Servers: target}}, true
	}
	return Action{}, false
}

// stepDown transfers leadership from a leader that is being removed to a remaining voter, before
// the ensemble leaves joint consensus. Operators may stop the old voters right afterwards, so a
// remaining voter must commit the entry that leaves joint consensus.
func (p *Planner) stepDown(m *State, f Facts) (Action, bool) {
	to, best := uint64(0), uint64(0)
	for _, id := range m.Conf.GetVoters() {
		if match := f.Progress[id].Match; match > best && f.active(id) {
			to, best = id, match
		}
	}
	return Action{Leader: to}, to != 0
}

// nextStep returns the next step of the pending reconfiguration, if that step is ready.
func (p *Planner) nextStep(m *State, f Facts) (Action, bool) {
	if m.adoptsEditedList() {
		return propose(editedListStep(m)), true
	}
	v := leaderView{f, p}
	todo := newPlan(m, p.ID.Cluster, v, false)
	if m.Pending.Requested && !v.hasQuorum(todo, true) {
		todo = newPlan(m, p.ID.Cluster, v, true)
	}
	if id := m.Pending.ID; p.reconfig != id {
		p.reconfig, p.noHello, p.noQuorum, p.match, p.lagging = id, 0, 0, 0, 0
	}
	if todo.missing && p.noHello < helloPolls {
		p.noHello++
		return Action{}, false
	}
	ready, silent, match := v.learners(m, todo)
	if silent || !v.hasQuorum(todo, m.Pending.Requested) {
		p.noQuorum++
		return p.abandonIf(p.noQuorum > quorumPolls, m)
	}
	p.noQuorum = 0
	switch {
	case len(todo.added) > 0:
		return propose(todo.addLearners(m)), true
	case ready:
		return propose(todo.promote(m)), true
	case match > p.match:
		p.match, p.lagging = match, 0
	}
	p.lagging++
	return p.abandonIf(p.lagging > lagPolls, m)
}

func (p *Planner) abandonIf(tooLong bool, m *State) (Action, bool) {
	if !tooLong {
		return Action{}, false
	}
	p.Log.Warn().Uint64("term", p.term).Msg("membership change abandoned: a new member did not catch up, or too few of the new voters are up")
	return propose(abandonStep(m)), true
}

// propose returns the action that proposes a step.
func propose(st Step, cc *pb.ConfChangeV2) Action {
	if cc == nil {
		return Action{Entry: &Entry{Kind: EntryStep, Step: st}}
	}
	cc.Context = st.append(nil)
	return Action{ConfChange: cc}
}

// countSilent counts the polls for which a member is unresponsive while a new server sends hellos
// with that member's number.
func (p *Planner) countSilent(m *State, f Facts) {
	for number := range p.silent {
		if _, ok := f.Applicants.Get(number, f.Now); !ok {
			delete(p.silent, number)
		}
	}
	for number := range f.Applicants.byNumber {
		s, member := m.Member(number)
		active := member && s.RaftID != 0 && (s.RaftID == p.ID.RaftID || f.active(s.RaftID))
		if a, ok := f.Applicants.Get(number, f.Now); !ok || !a.isNew() || active {
			delete(p.silent, number)
			continue
		}
		if p.silent == nil {
			p.silent = make(map[int]int)
		}
		p.silent[number]++
	}
}

// automaticChange returns the target of a change that the leader initiates, or nil. The cases are:
//
//   - A majority of the voters were started with the same edited list: see edited.
//   - An edited list was adopted, and Raft's configuration must follow it.
//   - A removed server is unresponsive and can be dropped.
//   - An absent server has started and can become a member.
//   - A member has lost its directory and rejoins as a new server.
//   - A member's line lacks an election port: see addElectionPorts.
func (p *Planner) automaticChange(m *State, f Facts) []Server {
	if target := p.edited(m, f); target != nil {
		return target
	}
	v := leaderView{f, p}
	if m.confLagsList() && v.hasQuorum(plan{target: listed(m.Servers)}, false) {
		return listed(m.Servers)
	}
	if slices.ContainsFunc(m.Servers, func(s Server) bool { return s.Kind == Removed && !v.alive(s.RaftID) }) {
		return listed(m.Servers)
	}
	for _, s := range rotateAfter(p.tried, m.Servers) {
		a, applies := v.applicant(s.Number)
		is, wasAbsent := s.Kind.present()
		_, learns := m.Learner(s.Number)
		switch {
		// Retry: a requested change interrupted an earlier attempt to add this server.
		case wasAbsent && (learns || v.canRejoin(m, s.Number)):
			s.Kind, p.tried = is, s.Number
			return replace(m.Servers, s)
		case !applies || m.Knows(s.Number, a.Directory):
			continue
		case wasAbsent:
			s.Kind = is
		case s.Present() && a.isNew() && s.RaftID != p.ID.RaftID && p.silent[s.Number] >= replacePolls:
			p.Log.Warn().Int("member", s.Number).Msg("member has lost its data directory: adding it again as a new server")
		default:
			continue
		}
		s.Directory, s.RaftID = a.Directory, a.raftID(p.ID.Cluster, s.Number)
		p.tried = s.Number
		return replace(m.Servers, s)
	}
	return p.addElectionPorts(m, f)
}

// rotateAfter returns the servers in round-robin order, starting after the given member number.
// This keeps a stuck server from starving the other servers.
func rotateAfter(number int, servers []Server) []Server {
	i, _ := slices.BinarySearchFunc(servers, number+1, func(s Server, number int) int { return s.Number - number })
	return slices.Concat(servers[i:], servers[:i])
}

func listed(servers []Server) []Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return !s.Listed() })
}

// replace returns the servers that are members, with s in place of the server that has the same
// member number.
func replace(servers []Server, s Server) []Server {
	servers = slices.DeleteFunc(listed(servers), func(is Server) bool { return is.Number == s.Number })
	servers = append(servers, s)
	sortServers(servers)
	return servers
}

// adopted returns the initial membership of a standalone server that was started with a member
// list. This server is a voter, and the other servers are marked as absent until they start.
func (p *Planner) adopted() []Server {
	var servers []Server
	for _, c := range p.Configured {
		s := Server{Number: c.Number, Address: c.Address, Spec: c.Spec, Kind: AbsentVoter}
		if c.Observer {
			s.Kind = AbsentObserver
		}
		if c.Number == p.ID.Number {
			s.Kind, s.RaftID, s.Directory = Voter, p.ID.RaftID, p.ID.Directory
		}
		servers = append(servers, s)
	}
	sortServers(servers)
	return servers
}
