package ensemble

import (
	"encoding/binary"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// A diskSpace indicates whether the log can grow. The values are part of the wire format.
type diskSpace uint8

const (
	spaceFree     diskSpace = 0
	spaceReserved diskSpace = 1 // the disk is full; only proposals with the Reserved flag may use the log's reserved space
	spaceNone     diskSpace = 2 // the disk is full, and the log's reserved space is used up
)

// ensembleSpace is a member's view of the ensemble's disk space. Nothing can be committed if the
// leader's disk is full, or if no quorum can write. All members then reject commands with
// ErrDiskFull. Members exchange their state in this big-endian frame:
//
//	u8 frameSpace | u64 term | u8 diskSpace    follower to leader: the follower's disk
//	                                           leader to followers: the whole ensemble
//
// The frame is sent when the state changes, and every spaceTicks while the state is not spaceFree.
// The Raft loop owns all fields except shared.
type ensembleSpace struct {
	own    func() diskSpace // returns the state of the local disk; nil means always free
	shared atomic.Uint32    // the diskSpace value of the whole ensemble

	term       uint64              // the term that the fields below refer to
	sharedAt   uint64              // tick of the last frame from the leader
	others     map[int]spaceReport // followers' reports by member number; leader only
	sent       diskSpace
	fullTicks  int // ticks spent as leader with a full disk
	leaderless int // ticks without a leader
}

type spaceReport struct {
	space diskSpace
	at    uint64 // tick of the report
}

const (
	spaceFrame     = 1 + 8 + 1
	spaceTicks     = 10
	spaceReportTTL = 5 * spaceTicks // how long a report stays valid

	// yieldTicks is how long a leader with a full disk waits before it transfers leadership. The
	// wait gives the followers time to report their disk space.
	yieldTicks = 2 * spaceTicks

	// yieldEvery is the interval between the leadership transfer attempts of a leader with a full
	// disk. Proposals are blocked during each attempt.
	yieldEvery = 5 * electionTicks

	// fullLeadsAfter is how long the ensemble must be leaderless before a member with a full disk
	// campaigns.
	fullLeadsAfter = 4 * electionTicks
)

func (s *ensembleSpace) local() diskSpace {
	if s.own == nil {
		return spaceFree
	}
	return s.own()
}

// diskSpace returns the state of the local disk or the disk state of the whole ensemble, whichever
// is worse.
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

// tickSpace updates the disk state and reports it to other members. It is called every tick.
func (l *loop) tickSpace() {
	s := &l.space
	if s.leaderless++; l.leader != 0 {
		s.leaderless = 0
	}
	own := s.local()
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
	case l.clock-s.sharedAt > spaceReportTTL:
		s.shared.Store(uint32(spaceFree))
	}
	if space != s.sent || space != spaceFree && (newTerm || l.clock%spaceTicks == 0) {
		s.sent = space
		l.sendSpace(space)
	}
	l.transferIfDiskFull(own)
}

// majoritySpace returns the disk state of the best quorum that includes this leader. An
// unresponsive member cannot write, so the quorum may have to include members with full disks. The
// result is never worse than the worst state among the active followers. A lack of active followers
// is thus not reported as a full disk; the leader steps down in that case.
func (l *loop) majoritySpace() diskSpace {
	var all []diskSpace
	worst := spaceFree // the worst state among the active members
	l.raft.WithProgress(func(id uint64, kind raft.ProgressType, _ tracker.Progress) {
		if kind != raft.ProgressTypePeer || id == l.peers.self {
			return
		}
		if !l.recentlyActive(id) {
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

// spaceOf returns the disk state of the member with the given Raft ID.
func (l *loop) spaceOf(id uint64) diskSpace {
	number, _ := l.peers.numberOf(id)
	if h, ok := l.space.others[number]; ok && l.clock-h.at <= spaceReportTTL {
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

// receiveSpace handles a frameSpace. It ignores frames from other terms.
func (l *loop) receiveSpace(from int, b []byte) {
	if len(b) != spaceFrame || binary.BigEndian.Uint64(b[1:]) != l.term {
		return
	}
	s, space := &l.space, min(diskSpace(b[9]), spaceNone)
	leader, ok := l.peers.numberOf(l.leader)
	switch {
	case s.term != l.term: // ignore the frame: the sender repeats it, and the next tick updates s.term
	case l.leading:
		if s.others == nil {
			s.others = make(map[int]spaceReport)
		}
		s.others[from] = spaceReport{space, l.clock}
	case ok && leader == from:
		s.sharedAt = l.clock
		s.shared.Store(uint32(space))
	}
}

// transferIfDiskFull transfers leadership to a member with free space if this leader's disk is
// full.
func (l *loop) transferIfDiskFull(own diskSpace) {
	s := &l.space
	if !l.leading || l.onlyVoter || own == spaceFree {
		s.fullTicks = 0
		return
	}
	if s.fullTicks++; s.fullTicks < yieldTicks || (s.fullTicks-yieldTicks)%yieldEvery != 0 || l.leaderTransfer.age > 0 {
		return
	}
	to, ok := l.successor()
	if !ok || l.spaceOf(to) != spaceFree {
		return
	}
	number, _ := l.peers.numberOf(to)
	l.log.Warn().Uint64("term", l.term).Int("member", number).Msg("disk full, transferring leadership")
	l.raft.TransferLeader(to)
}

// mayLead reports whether this member may campaign. It may not while its disk is stalled. It may
// not with a full disk either, unless the ensemble has been leaderless for fullLeadsAfter. A
// leadership transfer to this member bypasses this check.
func (l *loop) mayLead() bool {
	full := l.space.local() != spaceFree && l.space.leaderless < fullLeadsAfter
	return l.stall.ticks < stallTicks && !full
}
