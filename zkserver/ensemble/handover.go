package ensemble

import (
	"context"
	"errors"
	"slices"
	"sync"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/mwqueue/mw/zkserver/ensemble/membership"
)

// ErrNoSuccessor says that no other member can lead.
var ErrNoSuccessor = errors.New("ensemble: no other member can lead")

// A handOver hands the lead to another member, for all callers of HandOver that wait.
type handOver struct {
	wake chan struct{} // has a token when a caller has arrived

	mu      sync.Mutex // protects arrived
	arrived []chan error

	// Owned by the raft loop.
	waiting []chan error // each has room for its answer
	age     int          // ticks since raft was asked to transfer the lead; 0 if it was not
	asked   []uint64     // raft IDs of the successors asked, the present one last
}

const (
	handOverTicks = electionTicks        // then raft gives up the transfer
	unheardTicks  = 3*heartbeatTicks + 1 // a successor that is silent for longer is replaced by another
)

func newHandOver() *handOver { return &handOver{wake: make(chan struct{}, 1)} }

// HandOver hands the lead to another member, and returns when that one leads. Before a planned
// stop it saves the clients an election. If this member does not lead, or is the only voter,
// it does nothing. ErrNoSuccessor says that the ensemble has no service without this member.
func (n *Node) HandOver(ctx context.Context) error {
	if !n.hasRaft() {
		return nil
	}
	done := make(chan error, 1)
	h := n.handOver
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

// handOverLead begins to hand over the lead for the callers that wait, and answers them when
// another member leads.
func (l *loop) handOverLead() {
	h := l.handOver
	h.mu.Lock()
	h.waiting = append(h.waiting, h.arrived...)
	h.arrived = nil
	h.mu.Unlock()
	if len(h.waiting) == 0 {
		return
	}
	switch {
	case l.single || l.removed || l.leader != 0 && !l.leading || !l.leading && h.age == 0:
		h.answer(nil)
	case !l.leading && h.age > handOverTicks:
		h.answer(ErrNoSuccessor)
	case !l.leading:
	case h.age == 0, h.age > handOverTicks, h.age > unheardTicks && l.unheard(h.asked[len(h.asked)-1]):
		l.askSuccessor()
	}
}

// askSuccessor transfers the lead to a member that was not asked yet.
func (l *loop) askSuccessor() {
	h := l.handOver
	to, ok := l.successor(h.asked...)
	if !ok {
		h.answer(ErrNoSuccessor)
		return
	}
	h.age, h.asked = 1, append(h.asked, to)
	number, _ := l.peers.numberOf(to)
	l.log.Info().Uint64("term", l.term).Int("member", number).Msg("handing over the lead")
	l.raft.TransferLeader(to)
}

// unheard reports whether the successor is silent.
func (l *loop) unheard(id uint64) bool { return l.clock-l.heard[id] > unheardTicks }

func (h *handOver) tick() {
	if h.age > 0 {
		h.age++
	}
}

func (h *handOver) answer(err error) {
	for _, done := range h.waiting {
		done <- err
	}
	h.waiting, h.age, h.asked = nil, 0, nil
}

// successor gives the raft ID of the voter that should lead next: of those with the most disk
// space the one with the most of the log. It must be active and lack few entries, since
// nothing is proposed until it has them all.
func (l *loop) successor(except ...uint64) (id uint64, ok bool) {
	best, most := uint64(0), spaceNone
	commit := l.raft.BasicStatus().HardState.GetCommit()
	l.raft.WithProgress(func(other uint64, kind raft.ProgressType, p tracker.Progress) {
		if other == l.peers.self || kind != raft.ProgressTypePeer || slices.Contains(except, other) || !l.heardLately(other) {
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
