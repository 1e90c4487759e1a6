package ensemble

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/zkserver/ensemble/diskhang"
	"github.com/mwqueue/mw/zkserver/ensemble/membership"
	"github.com/mwqueue/mw/zkserver/ensemble/raftlog"
	"github.com/mwqueue/mw/zkserver/ensemble/snapshot"
	"github.com/mwqueue/mw/zkserver/wal"
)

// A Node is one member of an ensemble. Its methods may be called from any goroutine.
type Node struct {
	cfg       Config
	wal       *wal.Log
	directory uint64 // ID of the data directory
	founded   bool   // when it was opened, it belonged to an ensemble already
	asksFirst bool   // has data of a standalone server: see membership.Bootstrap
	backlog   *backlog
	reads     *reads
	net       *inbox
	roster    *roster
	roles     *roles
	unlogged  *unlogged
	handOver  *handOver
	disk      *diskhang.Watch
	segments  segments        // owned by the goroutine that allocates them
	early     *earlyTransport // nil unless Open had to start the transport

	// What follows is set when joined is closed: the member belongs to an ensemble.
	joined    chan struct{}
	id        membership.Identity
	peers     *peers
	storage   *raftlog.Storage
	loop      *loop       // nil for a standalone server
	alone     *standalone // nil for a member
	append    *appender
	apply     *applier
	snaps     *snapshot.Store
	transfers *snapshot.Sender
	list      fileList

	maxCommand int // bytes of data

	ready   chan struct{}
	stopped chan struct{} // closed when Run has returned, or will never be called

	mu     sync.Mutex // protects the fields below
	cancel context.CancelCauseFunc
	ran    chan struct{} // closed when Run has returned; nil before Run
	closed bool
}

// Run drives the node until ctx ends, Close is called, or the disk fails: then the error is
// ErrDisk. A write that takes 30 s counts as a failure, and its goroutine is left behind.
// Run may be called once. After it has returned, nothing is applied or acknowledged.
//
//	bootstrap    finds the ensemble, or founds it; the others start afterwards
//	raft loop    decides; touches neither the disk nor the machine
//	append       writes the log, with one sync for all that is waiting
//	apply        applies what is committed to the machine
//	writer       of a standalone server, in place of these three: writes and applies
//	helper       applies while the writer writes
//	snapshots    writes snapshots, drops old log
//	lists        notices that people have edited the list of the members
//	transfers    sends snapshots to members that lag behind the log; not in a standalone server
//	segments     allocates the next segment of the log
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
		if n.alone != nil {
			start(n.alone.runWriter)
			start(n.alone.runHelper)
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

// threadError drops the errors that come from ctx's end. A failed disk is always reported.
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

// Members gives the members as this node has applied them, present and absent. They are nil for
// a standalone server, and while the node looks for its ensemble.
func (n *Node) Members() []Member { return n.roster.get().Members() }

// Voters gives how many servers have a vote, as this node has applied it: more than half of them
// must be up. It follows Members when a change is over. It is 0 while the node looks for its
// ensemble.
func (n *Node) Voters() int { return n.roster.get().Voters() }

// Ready is closed once the machine has everything that was acknowledged before the start.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Origin is a random ID that marks the commands of this member. It changes when the process
// starts, and when the machine is restored from another member's snapshot.
func (n *Node) Origin() uint64 { return n.backlog.number() }

// Propose queues a command. Once it is on the disks of a majority, every member applies it,
// after the commands that the same goroutine proposed before. Machine.Apply gets it with
// this node's Origin and seq. data is kept, and must not be changed.
//
// Propose blocks while too much is queued, until ctx ends. After ErrDiskFull, ErrTooLarge
// and ErrStopped the command is not queued. After nil it may still be lost if the process
// ends, or if the machine is restored from another member's snapshot, but not by a change of
// leader: then it is proposed again, in order, and applied once.
func (n *Node) Propose(ctx context.Context, seq uint64, data []byte) error {
	return n.Enqueue(ctx, Proposal{Seq: seq, Data: data})
}

// A Proposal is a command to be applied.
type Proposal struct {
	Seq  uint64
	Data []byte // kept, and must not be changed

	// Origin, if it is not 0, must still be the node's Origin when the command is queued.
	// Otherwise the error is ErrForgotten. So no command overtakes an earlier one whose fate
	// is unknown.
	Origin uint64

	// Reserved is for the few small commands that must be possible while the disk is full:
	// they may use the reserve of the log.
	Reserved bool

	// Version is the first version of the members that knows the command. While not all of
	// them speak it, the error is ErrVersion. Default: 1.
	Version uint8

	// Lone is ignored. It is kept for compatibility.
	Lone bool
}

// Enqueue is Propose with all options.
func (n *Node) Enqueue(ctx context.Context, p Proposal) error {
	if len(p.Data) > n.maxCommand {
		return fmt.Errorf("%w: %d bytes, limit %d", ErrTooLarge, len(p.Data), n.maxCommand)
	}
	if p.Version > n.Version() {
		return fmt.Errorf("%w: the command has version %d, the members write %d", ErrVersion, p.Version, n.Version())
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

// ReadIndex returns when everything that was committed before the call, on any member, is
// applied here. Reads after it are linearizable.
func (n *Node) ReadIndex(ctx context.Context) error {
	// The only voter of an ensemble answers before it has committed anything in its term, so
	// it must be ready first.
	select {
	case <-n.ready:
	case <-n.stopped:
		return ErrStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return n.reads.wait(ctx, n.stopped)
}

// Close ends Run, waits for it, and unlocks the data directory.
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

// DiskHangs says for how long the disk has kept the log from being written: by a write that
// is under way, or by being full while the others have committed more. It is 0 mostly: short
// times are not seen.
func (n *Node) DiskHangs() time.Duration { return n.disk.Age() }
