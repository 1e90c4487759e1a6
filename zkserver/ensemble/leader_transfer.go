package ensemble

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// ErrNoSuccessor means that no other member can become the leader.
var ErrNoSuccessor = errors.New("ensemble: no other member can lead")

// A leaderTransfer tracks a leadership transfer on behalf of all waiting HandOver callers.
type leaderTransfer struct {
	wake chan struct{} // signaled when a caller arrives

	mu      sync.Mutex // protects the arrived field
	arrived []chan error

	// The Raft loop owns the fields below.
	waiting []chan error // each channel has capacity 1
	age     int          // ticks since the transfer started; 0 if no transfer is in progress
	tried   []uint64     // Raft IDs of the successors tried so far, ending with the current successor
}

const (
	transferTimeoutTicks = electionTicks // Raft aborts a transfer after this time
	// If the chosen successor is unresponsive for longer than this, the leader picks another.
	unresponsiveTicks = 3*heartbeatTicks + 1
)

func newLeaderTransfer() *leaderTransfer { return &leaderTransfer{wake: make(chan struct{}, 1)} }

// HandOver transfers leadership to another member and returns when that member is the leader.
// Calling it before a planned stop spares clients an election. It does nothing if this member is
// not the leader or is the only voter. ErrNoSuccessor means that the ensemble will be unavailable
// without this member.
func (n *Node) HandOver(ctx context.Context) error {
	if !n.hasRaft() {
		return nil
	}
	done := make(chan error, 1)
	h := n.leaderTransfer
	h.mu.Lock()
	h.arrived = append(h.arrived, done)
	h.mu.Unlock()
	signal(h.wake)
	select {
	case err := <-done:
		return err
	case <-n.stopped:
		return ErrStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// advanceTransfer starts a leadership transfer for waiting HandOver callers, and releases them once
// another member is the leader.
func (l *loop) advanceTransfer() {
	h := l.leaderTransfer
	h.mu.Lock()
	h.waiting = append(h.waiting, h.arrived...)
	h.arrived = nil
	h.mu.Unlock()
	if len(h.waiting) == 0 {
		return
	}
	switch {
	case l.onlyVoter || l.removed || l.leader != 0 && !l.leading || !l.leading && h.age == 0:
		h.finish(nil)
	case !l.leading && h.age > transferTimeoutTicks:
		h.finish(ErrNoSuccessor)
	case !l.leading:
	case h.age == 0, h.age > transferTimeoutTicks, h.age > unresponsiveTicks && l.unresponsive(h.tried[len(h.tried)-1]):
		l.tryNextSuccessor()
	}
}

// tryNextSuccessor transfers leadership to a member that has not been tried yet.
func (l *loop) tryNextSuccessor() {
	h := l.leaderTransfer
	to, ok := l.successor(h.tried...)
	if !ok {
		h.finish(ErrNoSuccessor)
		return
	}
	h.age, h.tried = 1, append(h.tried, to)
	number, _ := l.peers.numberOf(to)
	l.log.Info().Uint64("term", l.term).Int("member", number).Msg("transferring leadership")
	l.raft.TransferLeader(to)
}

// unresponsive reports whether the member with the given Raft ID has sent nothing for
// unresponsiveTicks.
func (l *loop) unresponsive(id uint64) bool { return l.clock-l.lastContact[id] > unresponsiveTicks }

func (h *leaderTransfer) tick() {
	if h.age > 0 {
		h.age++
	}
}

func (h *leaderTransfer) finish(err error) {
	for _, done := range h.waiting {
		done <- err
	}
	h.waiting, h.age, h.tried = nil, 0, nil
}

// successor returns the Raft ID of the best next leader: the voter with the best disk state, with
// ties broken by the longest log. The voter must be active and nearly caught up, because proposals
// are blocked until it has every entry.
func (l *loop) successor(except ...uint64) (id uint64, ok bool) {
	best, most := uint64(0), spaceNone
	commit := l.raft.BasicStatus().HardState.GetCommit()
	l.raft.WithProgress(func(other uint64, kind raft.ProgressType, p tracker.Progress) {
		if other == l.peers.self || kind != raft.ProgressTypePeer || slices.Contains(except, other) || !l.recentlyActive(other) {
			return
		}
		if p.State != tracker.StateReplicate || p.Match+membership.CaughtUp < commit {
			return
		}
		if space := l.spaceOf(other); space < most || space == most && p.Match > best {
			id, best, most = other, p.Match, space
		}
	})
	return id, best > 0
}

// A diskStall measures how long the append thread has made no progress. A leader with a hung disk
// cannot apply entries but still sends heartbeats, so no follower campaigns. The leader must
// transfer leadership itself. The Raft loop owns all fields except done.
type diskStall struct {
	submitted uint64        // messages passed to the append thread
	done      atomic.Uint64 // messages that the append thread has completed
	seen      uint64        // the value of the done field at the last tick
	ticks     int           // ticks without progress while work was pending
}

const (
	stallTicks  = electionTicks     // length of a disk stall after which the leader transfers leadership
	silentTicks = 2 * electionTicks // length of a disk stall after which the leader stops sending, which forces an election
)

// tick updates the stall duration. It is called every 10 ms.
func (s *diskStall) tick() {
	done := s.done.Load()
	if done != s.seen || done == s.submitted {
		s.ticks = 0
	} else {
		s.ticks++
	}
	s.seen = done
}

// mustBeSilent reports whether the disk has stalled for so long that a leader must stop sending
// messages.
func (s *diskStall) mustBeSilent() bool { return s.ticks >= silentTicks }

// transferIfStalled transfers leadership if this leader's disk has stalled for too long. It retries
// after every election timeout, which is when Raft aborts a transfer.
func (l *loop) transferIfStalled() {
	if !l.leading || l.onlyVoter || l.stall.ticks < stallTicks || l.stall.ticks%stallTicks != 0 {
		return
	}
	to, ok := l.successor()
	number, _ := l.peers.numberOf(to)
	l.log.Warn().Uint64("term", l.term).Int("member", number).Dur("took", tick*stallTicks).Msg("disk stalled, transferring leadership")
	if ok {
		l.raft.TransferLeader(to)
	}
}
