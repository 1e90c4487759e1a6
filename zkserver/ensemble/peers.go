package ensemble

import (
	"cmp"
	"slices"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// peers maps Raft IDs to member numbers, maintains the transport's address list, and sends messages
// to other members.
type peers struct {
	self       uint64 // this member's Raft ID; 0 until it belongs to an ensemble
	number     int
	configured []Member  // the member list from Config
	transport  Transport // nil for a standalone server

	mu          sync.RWMutex // protects the fields below
	members     []peer
	learned     []peer            // members that have sent Raft messages but are not in the roster yet; at most one per member number
	roster      *membership.State // nil until this member belongs to an ensemble
	unconfirmed []*unconfirmed    // in the order in which they connected
	// The addresses that members connected from, by member number; used if the listed address is a
	// loopback or wildcard address.
	observed  map[int]string
	published []Member // the list last passed to Transport.SetMembers
}

type peer struct {
	raftID uint64
	number int
}

// An unconfirmed peer is a connected server that is not in this member's roster (its applied
// membership state). The peer may be a new server that wants to join, or it may have joined in an
// entry that this member has not applied yet. While the peer stays connected, replies go to its
// advertised address.
type unconfirmed struct {
	Member
	joined uint64 // see Credentials.Joined
}

// maxUnconfirmed limits the connections of unconfirmed peers.
const maxUnconfirmed = 128

// set updates the peers from an applied membership state.
func (p *peers) set(m *membership.State) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.roster = m
	members := p.members[:0:0]
	for _, s := range m.Servers {
		if s.RaftID != 0 {
			members = append(members, peer{s.RaftID, s.Number})
		}
	}
	p.members = members
	p.updateLocked(true)
}

// addUnconfirmed registers an unconfirmed peer until the returned leave function is called. If
// several peers have the same member number, messages go to the peer that connected first. The ok
// result is false if there are too many unconfirmed peers.
func (p *peers) addUnconfirmed(m Member, joined uint64) (leave func(), ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.unconfirmed) >= maxUnconfirmed {
		return nil, false
	}
	g := &unconfirmed{m, joined}
	p.unconfirmed = append(p.unconfirmed, g)
	p.updateLocked(false)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unconfirmed = slices.DeleteFunc(p.unconfirmed, func(other *unconfirmed) bool { return other == g })
		p.updateLocked(false)
	}, true
}

// observeAddress records the address from which a member has connected. The address is used if the
// member's listed address is not reachable from other hosts.
func (p *peers) observeAddress(number int, address string) {
	if membership.OnlyHere(address) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.observed[number] == address || address == "" {
		return
	}
	if p.observed == nil {
		p.observed = make(map[int]string)
	}
	p.observed[number] = address
	p.updateLocked(false)
}

// unconfirmedNumbers returns the member numbers of the unconfirmed peers.
func (p *peers) unconfirmedNumbers() []int {
	p.mu.RLock()
	defer p.mu.RUnlock()
	var numbers []int
	for _, g := range p.unconfirmed {
		numbers = append(numbers, g.Number)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// updateLocked passes the current address list to the transport. For a member, the list has the
// configured address, unless a membership change has replaced it. For an unconfirmed peer, the list
// has the advertised address, unless a member has the same number. If the list is unchanged, it is
// passed only if the always parameter is true.
func (p *peers) updateLocked(always bool) {
	if p.transport == nil {
		return
	}
	list := make(map[int]Member)
	if p.roster == nil || len(p.roster.Servers) == 0 {
		for _, m := range p.configured {
			list[m.Number] = m
		}
	} else {
		for _, s := range p.roster.Servers {
			m := s.Member()
			if i := slices.IndexFunc(p.configured, func(c Member) bool { return c.Number == s.Number }); i >= 0 && !s.Moved {
				m.Address = p.configured[i].Address
			}
			if seen := p.observed[s.Number]; seen != "" && membership.OnlyHere(m.Address) {
				m.Address = seen
			}
			list[s.Number] = m
		}
	}
	reached := make(map[int]bool)
	for _, g := range p.unconfirmed {
		if _, known := list[g.Number]; g.Address == "" || reached[g.Number] || known && !p.newerLocked(g) {
			continue
		}
		reached[g.Number] = true
		list[g.Number] = g.Member
	}
	delete(list, p.number)
	all := make([]Member, 0, len(list))
	for _, m := range list {
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b Member) int { return cmp.Compare(a.Number, b.Number) })
	if always || !slices.Equal(all, p.published) {
		p.published = all
		p.transport.SetMembers(all)
	}
}

// newerLocked reports whether an unconfirmed peer claims to have joined in an entry that this
// member has not applied yet. If so, the peer's advertised address overrides the address in the
// roster.
func (p *peers) newerLocked(g *unconfirmed) bool {
	return g.joined > 0 && (p.roster == nil || g.joined > p.roster.Index)
}

// learn records the Raft ID of a member that is not in the roster yet.
func (p *peers) learn(id uint64, number int) {
	if _, ok := p.numberOf(id); ok {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.IndexFunc(p.learned, func(m peer) bool { return m.number == number }); i >= 0 {
		p.learned[i].raftID = id
		return
	}
	p.learned = append(p.learned, peer{id, number})
}

// numberOf returns the member number for a Raft ID.
func (p *peers) numberOf(id uint64) (int, bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for _, list := range [][]peer{p.members, p.learned} {
		if i := slices.IndexFunc(list, func(m peer) bool { return m.raftID == id }); i >= 0 {
			return list[i].number, true
		}
	}
	return 0, false
}

// send sends a Raft message to its recipient.
func (p *peers) send(m *pb.Message) {
	if to, ok := p.numberOf(m.GetTo()); ok && to != p.number && p.transport != nil {
		p.transport.SendRaft(to, m)
	}
}

func (p *peers) sendFrame(to int, frame []byte) {
	if to != p.number && p.transport != nil {
		p.transport.SendFrame(to, frame)
	}
}

// fromPeer reports whether other members may send messages of type t. The remaining types are local
// to a node, except for snapshots, which use their own stream.
func fromPeer(t pb.MessageType) bool {
	switch t {
	case pb.MsgApp, pb.MsgAppResp, pb.MsgVote, pb.MsgVoteResp, pb.MsgPreVote, pb.MsgPreVoteResp,
		pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgTimeoutNow, pb.MsgTransferLeader,
		pb.MsgReadIndex, pb.MsgReadIndexResp:
		return true
	}
	return false
}

// isEmptyAppResp reports whether m is a MsgAppResp without an index. A follower sends such a
// message only to make the leader of an earlier term step down. If the recipient has been elected
// again by the time the message arrives, Raft would conclude that the follower's log is empty, and
// wait for a snapshot that may not exist. A real response always has an index, because every log
// starts after membership.BootstrapIndex.
func isEmptyAppResp(m *pb.Message, term uint64) bool {
	return m.GetType() == pb.MsgAppResp && m.GetIndex() == 0 && !m.GetReject() && m.GetTerm() <= term
}
