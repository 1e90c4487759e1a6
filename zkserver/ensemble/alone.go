package ensemble

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/internal/beat"
	"github.com/mwqueue/mw/internal/sysmon"
)

// runAlone does the work of the raft loop, of the append thread and of the apply thread in one
// goroutine, until ctx ends or the disk fails. A standalone server has nobody to talk to
// during a sync, and to wake another thread costs more than most of what it would do.
//
// What arrives during one sync is written with the next, as with three threads. If there is
// something to apply at that time as well, applyAside does it during the sync.
func (n *Node) runAlone(ctx context.Context) error {
	tick := beat.NewTicker(markEvery)
	defer tick.Stop()
	always := make(chan struct{})
	close(always)
	var retry <-chan time.Time // while the log waits for disk space
	for l := n.loop; ; {
		sysmon.Exempt()
		more, err := n.turnAlone(ctx)
		if err != nil {
			return err
		}
		var again <-chan struct{}
		if more {
			again = always
		}
		if n.append.current != nil && retry == nil {
			retry = time.After(fullRetry)
		}
		needSpace, requests, idle := n.snaps.NeedSpace, n.snaps.Requests(), n.snaps.Idle
		if n.aside.busy.Load() {
			needSpace, requests, idle = nil, nil, nil // they need the applier
		}
		select {
		case <-ctx.Done():
			return n.append.writeCommit()
		case <-again:
		case <-l.in.wake: // from applyAside
			l.step()
		case <-l.backlog.wake:
		case <-l.reads.wake:
		case <-l.unlogged.wake:
		case <-l.handOver.wake:
		case <-retry:
			retry = nil
			err = n.append.turn(ctx)
		case <-tick.C:
			err = n.append.idle()
		case <-needSpace:
			n.snaps.CaptureForSpace(n.apply.Position, n.apply.machine)
		case request := <-requests:
			n.snaps.Serve(request, n.apply.Position, n.apply.machine)
		case <-idle:
			n.snaps.Retry(n.apply.Position, n.apply.machine)
		}
		if err != nil {
			return err
		}
	}
}

// turnAlone takes the turns of the three threads, until something is applied or none of them has
// anything to do. more is false in the second case. It does not wait for applyAside.
func (n *Node) turnAlone(ctx context.Context) (more bool, err error) {
	for l := n.loop; ; l.step() {
		l.turn()
		free := !n.aside.busy.Load()
		if free && len(l.apply.wake) > 0 && l.append.hasEntries() {
			<-l.apply.wake
			n.aside.begin()
			free = false
		}
		switch {
		case free && tookToken(l.apply.wake):
			if err := n.apply.turn(ctx); err != nil {
				return false, err
			}
			l.step()
			return true, nil
		case tookToken(l.append.wake):
			if err := n.append.turn(ctx); err != nil {
				return false, err
			}
		case !tookToken(l.in.wake):
			return false, nil
		}
	}
}

// An aside has the applier of a standalone server while it is busy. At other times the loop has it.
type aside struct {
	wake chan struct{} // has a token from begin until applyAside takes it
	busy atomic.Bool
}

func newAside() *aside { return &aside{wake: make(chan struct{}, 1)} }

// begin has applyAside apply what is in the mailbox.
func (s *aside) begin() {
	s.busy.Store(true)
	s.wake <- struct{}{}
}

// applyAside applies while the loop writes, until ctx ends.
func (n *Node) applyAside(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.aside.wake:
		}
		if err := n.turnAside(ctx); err != nil {
			return err
		}
	}
}

// turnAside applies once, and gives the applier back to the loop. After an error it keeps it.
func (n *Node) turnAside(ctx context.Context) error {
	if err := n.apply.turn(ctx); err != nil {
		return err
	}
	n.aside.busy.Store(false)
	signal(n.loop.in.wake)
	return nil
}

// hasEntries reports whether a message has entries of the log.
func (m *mailbox) hasEntries() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.messages, func(message *pb.Message) bool { return len(message.GetEntries()) > 0 })
}

// tookToken takes the token from a channel, and returns false if there is none.
func tookToken(wake <-chan struct{}) bool {
	select {
	case <-wake:
		return true
	default:
		return false
	}
}
