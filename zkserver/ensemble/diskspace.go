package ensemble

import (
	"encoding/binary"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// A diskSpace says whether the log can grow. The numbers are in frames.
type diskSpace uint8

const (
	spaceFree     diskSpace = 0
	spaceReserved diskSpace = 1 // the disk is full: only Reserved commands may still use the log's reserve
	spaceNone     diskSpace = 2 // the reserve is used up as well
)

// ensembleSpace is what a member knows of the disks of the ensemble. If the leader's disk is
// full, or so many others are that no majority can write, nothing can be committed: then all
// members refuse commands with ErrDiskFull. For that they send each other, big-endian:
//
//	u8 frameSpace | u64 term | u8 diskSpace    a follower to the leader: of its own disk
//	                                           the leader to all: of the ensemble
//
// The frame is sent when the space changes, and every spaceTicks while it is not free. The
// raft loop owns all fields but shared.
type ensembleSpace struct {
	own    func() diskSpace // of this member's disk; nil means that it is always free
	shared atomic.Uint32    // of the ensemble, a diskSpace

	term       uint64             // of the fields below
	sharedAt   uint64             // clock when the leader last sent it
	others     map[int]otherSpace // by number, on the leader
	sent       diskSpace
	fullTicks  int // for which this member has led with a full disk
	leaderless int // ticks without a leader
}

type otherSpace struct {
	space diskSpace
	at    uint64 // clock
}

const (
	spaceFrame  = 1 + 8 + 1
	spaceTicks  = 10
	spaceCounts = 5 * spaceTicks // for how long a frame counts

	// yieldTicks is how long a leader with a full disk waits before it hands over the lead. By
	// then it knows whose disk is full.
	yieldTicks = 2 * spaceTicks

	// yieldEvery is the time between two tries. Nothing is proposed while one is under way.
	yieldEvery = 5 * electionTicks

	// fullLeadsAfter is how long the ensemble must be without a leader before a member with a
	// full disk stands for election.
	fullLeadsAfter = 4 * electionTicks
)

func (s *ensembleSpace) mine() diskSpace {
	if s.own == nil {
		return spaceFree
	}
	return s.own()
}

// diskSpace gives the space for commands: the least of this member's and the ensemble's.
func (n *Node) diskSpace() diskSpace {
	own := n.ownSpace()
	if n.hasRaft() {
		own = max(own, diskSpace(n.loop.space.shared.Load()))
	}
	return own
}

func (n *Node) ownSpace() diskSpace {
	switch {
	case !n.wal.Full():
		return spaceFree
	case n.wal.Reserve() >= n.wal.SegmentBytes()/4:
		return spaceReserved
	}
	return spaceNone
}

// tickSpace is called every tick.
func (l *loop) tickSpace() {
	s := &l.space
	if s.leaderless++; l.leader != 0 {
		s.leaderless = 0
	}
	own := s.mine()
	newTerm := s.term != l.term
	if newTerm {
		s.term, s.others, s.fullTicks = l.term, nil, 0
		s.shared.Store(uint32(spaceFree))
	}
	space := own
	switch {
	case l.leading:
		space = max(own, l.majoritySpace())
		s.shared.Store(uint32(space))
	case l.clock-s.sharedAt > spaceCounts:
		s.shared.Store(uint32(spaceFree))
	}
	if space != s.sent || space != spaceFree && (newTerm || l.clock%spaceTicks == 0) {
		s.sent = space
		l.sendSpace(space)
	}
	l.yieldLead(own)
}

// majoritySpace gives the space that a majority has, this leader included. A silent member
// cannot write, so the majority may need members whose disks are full. But the result is
// never worse than what an active member has: a leader that hears from nobody has another
// problem than full disks, and steps down.
func (l *loop) majoritySpace() diskSpace {
	var all []diskSpace
	worst := spaceFree // of the active members
	l.raft.WithProgress(func(id uint64, kind raft.ProgressType, _ tracker.Progress) {
		if kind != raft.ProgressTypePeer || id == l.peers.self {
			return
		}
		if !l.heardLately(id) {
			all = append(all, spaceNone)
			return
		}
		all = append(all, l.spaceOf(id))
		worst = max(worst, all[len(all)-1])
	})
	slices.Sort(all)
	if n := (len(all) + 1) / 2; n > 0 {
		return min(all[n-1], worst)
	}
	return spaceFree
}

// spaceOf gives the space of another member, by raft ID.
func (l *loop) spaceOf(id uint64) diskSpace {
	number, _ := l.peers.numberOf(id)
	if h, ok := l.space.others[number]; ok && l.clock-h.at <= spaceCounts {
		return h.space
	}
	return spaceFree
}

func (l *loop) sendSpace(space diskSpace) {
	b := binary.BigEndian.AppendUint64([]byte{frameSpace}, l.term)
	b = append(b, byte(space))
	if to, ok := l.peers.numberOf(l.leader); ok && !l.leading {
		l.peers.sendFrame(to, b)
	}
	if !l.leading {
		return
	}
	for _, s := range l.roster.get().Servers {
		if s.RaftID != 0 {
			l.peers.sendFrame(s.Number, b)
		}
	}
}

// receiveSpace takes a frame of this term.
func (l *loop) receiveSpace(from int, b []byte) {
	if len(b) != spaceFrame || binary.BigEndian.Uint64(b[1:]) != l.term {
		return
	}
	s, space := &l.space, min(diskSpace(b[9]), spaceNone)
	leader, ok := l.peers.numberOf(l.leader)
	switch {
	case s.term != l.term: // the next tick begins the term, and the frame is sent again
	case l.leading:
		if s.others == nil {
			s.others = make(map[int]otherSpace)
		}
		s.others[from] = otherSpace{space, l.clock}
	case ok && leader == from:
		s.sharedAt = l.clock
		s.shared.Store(uint32(space))
	}
}

// yieldLead hands the lead to a member with a free disk while this leader's is full.
func (l *loop) yieldLead(own diskSpace) {
	s := &l.space
	if !l.leading || l.single || own == spaceFree {
		s.fullTicks = 0
		return
	}
	if s.fullTicks++; s.fullTicks < yieldTicks || (s.fullTicks-yieldTicks)%yieldEvery != 0 || l.handOver.age > 0 {
		return
	}
	to, ok := l.successor()
	if !ok || l.spaceOf(to) != spaceFree {
		return
	}
	number, _ := l.peers.numberOf(to)
	l.log.Warn().Uint64("term", l.term).Int("member", number).Msg("disk full, handing over the lead")
	l.raft.TransferLeader(to)
}

// mayLead reports whether this member may stand for election. It may not while its disk
// hangs, nor while it is full, unless the ensemble has had no leader for a while. It may
// always lead if the leader hands over to it.
func (l *loop) mayLead() bool {
	full := l.space.mine() != spaceFree && l.space.leaderless < fullLeadsAfter
	return l.stall.ticks < stallTicks && !full
}
