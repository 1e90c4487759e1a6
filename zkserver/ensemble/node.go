package ensemble

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/diskhang"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// A Node is one member of an ensemble. Its methods may be called from any goroutine.
type Node struct {
	cfg            Config
	wal            *wal.Log
	directory      uint64 // ID of the data directory
	founded        bool   // the directory already belonged to an ensemble when it was opened
	wasStandalone  bool   // the directory has a standalone server's data: see membership.Bootstrap
	backlog        *backlog
	reads          *readIndexQueue
	net            *inbox
	roster         *roster
	roles          *roles
	unlogged       *unlogged
	memory         *memoryTable
	leaderTransfer *leaderTransfer
	disk           *diskhang.Watch
	segments       segments        // owned by the allocateSegments goroutine
	waiting        atomic.Value    // the string for Status.Waiting
	early          *earlyTransport // nil unless Open had to start the transport

	// joined is closed once the member belongs to an ensemble. The fields below are valid from then
	// on.
	joined     chan struct{}
	id         membership.Identity
	peers      *peers
	storage    *raftlog.Storage
	loop       *loop       // nil for a standalone server
	standalone *standalone // nil for a member
	append     *appender
	apply      *applier
	snaps      *snapshot.Store
	transfers  *snapshot.Sender
	list       fileList

	maxCommand int // maximum size of a command's data

	ready   chan struct{}
	stopped chan struct{} // closed when Run has returned, or when the node was closed without running

	mu     sync.Mutex // protects the fields below
	cancel context.CancelCauseFunc
	ran    chan struct{} // closed when Run has returned; nil until Run is called
	closed bool
}

// Run drives the node until ctx is done, Close is called, or the disk fails. A disk failure returns
// ErrDisk. A write that takes 30 s counts as a failure, and its goroutine is abandoned. Run may be
// called only once. Nothing is applied or acknowledged after it returns.
//
// Run starts these goroutines:
//
//	bootstrap    joins or founds the ensemble; the Raft goroutines start afterwards
//	Raft loop    runs the protocol; uses neither the disk nor the machine
//	append       writes the log with group commit
//	apply        applies committed entries to the machine
//	writer       standalone only: replaces the three above, and both writes and applies
//	helper       standalone only: applies while the writer writes
//	snapshots    writes snapshots and truncates the log
//	lists        detects an edited member list
//	transfers    ensemble only: sends snapshots to members that are too far behind
//	segments     preallocates the next log segment
//	transport    connects the members
func (n *Node) Run(ctx context.Context) error {
	ctx, ran, err := n.begin(ctx)
	if err != nil {
		return err
	}
	defer close(ran)
	defer close(n.stopped)

	g, threads := errgroup.WithContext(ctx)
	start := func(thread func(context.Context) error) {
		g.Go(func() error { return threadError(ctx, thread(threads)) })
	}
	start(n.allocateSegments)
	if n.cfg.Transport != nil {
		start(n.runTransport)
	}
	start(func(ctx context.Context) error {
		if !n.inEnsemble() {
			if err := n.bootstrap(ctx); err != nil {
				return err
			}
		}
		if n.standalone != nil {
			start(n.standalone.runWriter)
			start(n.standalone.runHelper)
		} else {
			start(n.transfers.Run)
			start(n.loop.run)
			start(n.append.run)
			start(n.apply.run)
		}
		start(n.compareLists)
		start(n.snaps.Run)
		return nil
	})
	end := func() error {
		err := g.Wait()
		if n.inEnsemble() {
			n.snaps.DropPart()
		}
		return err
	}
	if err := n.disk.Wait(threads, n.cancel, end); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// threadError returns err, or nil if err only results from the cancellation of ctx. A disk failure
// is always returned.
func threadError(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, ErrDisk):
		return err
	case errors.Is(err, wal.ErrFailed):
		return fmt.Errorf("%w: %w", ErrDisk, err)
	case ctx.Err() != nil:
		return nil
	}
	return err
}

func (n *Node) begin(ctx context.Context) (context.Context, chan struct{}, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed || n.ran != nil {
		return nil, nil, ErrStopped
	}
	n.ran = make(chan struct{})
	ctx, n.cancel = context.WithCancelCause(ctx)
	return ctx, n.ran, nil
}

// Members returns the applied member list, including members that have not joined yet. It returns
// nil on a standalone server and during bootstrap.
func (n *Node) Members() []Member { return n.roster.get().Members() }

// Voters returns the number of voters in the applied configuration. A majority of them must be up.
// During a membership change, the count may lag behind the list that [Node.Members] returns. It is
// 0 during bootstrap.
func (n *Node) Voters() int { return n.roster.get().Voters() }

// Ready returns a channel that is closed once the machine has applied every command that was
// acknowledged before the node started.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Origin is a random ID that marks the commands of this member. It changes when the process
// starts, and when the machine is restored from another member's snapshot.
func (n *Node) Origin() uint64 { return n.backlog.currentOrigin() }

// Propose queues a command. Once the command is durable on a quorum, every member applies it, after
// earlier commands from the same goroutine. Machine.Apply receives it with this node's Origin and
// seq. The node retains data, so the caller must not modify it.
//
// Propose blocks while the backlog is full, until ctx is done. If it returns ErrDiskFull,
// ErrTooLarge or ErrStopped, the command is not queued. A queued command may still be lost if the
// process exits or the machine is restored from another member's snapshot. A leader change does not
// lose it: the command is proposed again, in order, and applied once.
func (n *Node) Propose(ctx context.Context, seq uint64, data []byte) error {
	return n.Enqueue(ctx, Proposal{Seq: seq, Data: data})
}

// A Proposal is a command to be applied.
type Proposal struct {
	Seq  uint64
	Data []byte // retained by the node; must not be modified

	// Origin, if not 0, must equal [Node.Origin] when the command is queued. If it differs, Enqueue
	// returns ErrForgotten. This check prevents a command from overtaking an earlier command whose
	// outcome is unknown.
	Origin uint64

	// Reserved lets the command use the log's reserved space. It is for the few small commands that
	// must succeed while the disk is full.
	Reserved bool

	// Version is the format version that introduced the command. Enqueue returns ErrVersion until
	// all members support that version. Default: 1.
	Version uint8
}

// Enqueue is like Propose, but accepts all Proposal options.
func (n *Node) Enqueue(ctx context.Context, p Proposal) error {
	if len(p.Data) > n.maxCommand {
		return fmt.Errorf("%w: %d bytes, limit %d", ErrTooLarge, len(p.Data), n.maxCommand)
	}
	if p.Version > n.Version() {
		return fmt.Errorf("%w: the command needs version %d, but the ensemble uses version %d", ErrVersion, p.Version, n.Version())
	}
	if space := n.diskSpace(); space == spaceNone || space == spaceReserved && !p.Reserved {
		return ErrDiskFull
	}
	select {
	case <-n.stopped:
		return ErrStopped
	default:
	}
	return n.backlog.add(ctx, n.stopped, p)
}

// ReadIndex blocks until this member has applied every entry that was committed before the call.
// Reads that follow it are linearizable.
func (n *Node) ReadIndex(ctx context.Context) error {
	// Wait until the node is ready. With a single voter, Raft answers a ReadIndex request even
	// before it has committed an entry of its own term, and that answer may be out of date.
	select {
	case <-n.ready:
	case <-n.stopped:
		return ErrStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return n.reads.wait(ctx, n.stopped)
}

// Close stops Run, waits for it to return, and unlocks the data directory.
func (n *Node) Close() error {
	n.mu.Lock()
	if n.closed {
		n.mu.Unlock()
		return nil
	}
	n.closed = true
	cancel, ran := n.cancel, n.ran
	n.mu.Unlock()
	if ran != nil {
		cancel(ErrStopped)
		<-ran
	} else {
		close(n.stopped)
		n.early.stop()
	}
	return n.disk.Close(n.wal.Close)
}

// DiskHangs returns how long the disk has been blocking the log. The disk blocks the log during a
// write, or while the disk is full and the other members commit entries. Short delays are not
// measured, so the result is usually 0.
func (n *Node) DiskHangs() time.Duration { return n.disk.Age() }
