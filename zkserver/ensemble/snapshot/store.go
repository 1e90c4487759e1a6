package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble/membership"
	"github.com/mwqueue/mw/zkserver/ensemble/raftlog"
	"github.com/mwqueue/mw/zkserver/wal"
)

// maxRetry is the longest time in seconds before a required snapshot is tried again.
const maxRetry = 60

// A Machine is the state machine, as far as snapshots need it. See ensemble.Machine.
type Machine interface{ Capture() io.WriterTo }

// A Position says how much of the log the machine has applied.
type Position struct {
	Index, Term uint64 // of the last entry
	Time        int64  // of the last batch
}

// A Store has the snapshots of a member's data directory. The apply thread calls the methods
// that take a Machine.
type Store struct {
	log     *raftlog.Storage
	Members func() *membership.State // that are applied
	logger  zerolog.Logger

	schedule // owned by the apply thread

	// Work carries captures from the apply thread to Run. It has room for one, which is free
	// whenever busy is false.
	Work     chan capture
	busy     atomic.Bool
	size     atomic.Int64 // of the last file
	failures int          // in a row, for lack of disk space; owned by Run

	// retryIn is how many seconds a required snapshot waits after such a failure: 1, 2, 4 and
	// so on, as each try fills the disk. See Tick.
	retryIn atomic.Int32

	requests  chan request  // see Request
	asking    atomic.Int32  // callers of Request; they go before a snapshot that is due
	postponed *request      // see Serve; owned by the goroutine that receives requests
	Idle      chan struct{} // has a token when a snapshot has been written
	NeedSpace chan struct{} // has a token when the log cannot grow on a full disk

	writing sync.Mutex // held while a file is written, by Run or Receive

	// received is the last entry of a snapshot from another member, until the machine has it
	// or raft has no use for it; else 0. Meanwhile no other one is received, since the
	// directory keeps only the newest.
	received atomic.Uint64

	partMu sync.Mutex // protects part; taken after writing
	part   *partial   // nil if there is none
}

// A capture is the state to write. It is nil if the disk is full and a new snapshot would
// not free anything.
type capture struct {
	Position
	state     io.WriterTo
	members   *membership.State
	freeSpace bool
	request   request // whoever waits for it, if anybody
}

// NewStore makes a Store that takes a snapshot at the latest after so many entries, or after
// so many bytes of log.
func NewStore(log *raftlog.Storage, members func() *membership.State, maxEntries, maxBytes int64, logger zerolog.Logger) *Store {
	t := &Store{
		log: log, Members: members, logger: logger, schedule: schedule{maxEntries: maxEntries, maxBytes: maxBytes},
		Work: make(chan capture, 1), requests: make(chan request), Idle: make(chan struct{}, 1), NeedSpace: make(chan struct{}, 1),
	}
	t.rearm()
	return t
}

// Run writes snapshots until ctx ends or the disk fails.
func (t *Store) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case c := <-t.Work:
			if err := t.Turn(ctx, c); err != nil {
				return err
			}
		}
	}
}

// Turn writes one snapshot. If the disk has no space for it, it is given up, and the log
// stays as it is.
func (t *Store) Turn(ctx context.Context, c capture) error {
	var err error
	if c.state != nil {
		err = t.write(ctx, c)
	}
	switch {
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, wal.ErrDiskFull):
		t.retryIn.Store(int32(min(1<<min(t.failures, 6), maxRetry)))
		t.failures++
		t.logger.Error().Err(err).Msg("snapshot given up: disk full")
		if err := t.log.Log.Shed(); err != nil {
			return err
		}
	case err != nil:
		return fmt.Errorf("snapshot of entry %d: %w", c.Index, err)
	case c.state != nil:
		t.failures = 0
	}
	if c.freeSpace {
		if err := t.freeDisk(c.Index); err != nil {
			return err
		}
	}
	if c.request.done != nil {
		c.request.done <- result{id: wal.SnapshotID{Index: c.Index, Term: c.Term}, err: err}
	}
	t.busy.Store(false)
	wake(t.Idle)
	return nil
}

func (t *Store) write(ctx context.Context, c capture) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	start := time.Now()
	id := wal.SnapshotID{Index: c.Index, Term: c.Term}
	t.dropPartOf(id)
	w, err := t.create(id, c)
	if err != nil {
		discard(c.state)
		return err
	}
	if _, err := c.state.WriteTo(&throttledWriter{ctx: ctx, w: w, hurry: c.freeSpace || c.request.done != nil, rested: start}); err != nil {
		w.Abort()
		return err
	}
	size, err := w.Commit()
	if err != nil {
		return err
	}
	t.size.Store(size)
	t.log.SetSnapshot(id, c.members.Conf)
	t.DropPart() // this member did not need it after all
	t.logger.Debug().Str("path", t.log.Log.File(id)).Dur("took", time.Since(start)).Msg("snapshot written")
	return truncate(t.log.Log, 2, c.Index)
}

func (t *Store) create(id wal.SnapshotID, c capture) (*wal.SnapshotWriter, error) {
	b, err := Meta{Time: c.Time, Members: c.members}.Encode()
	if err != nil {
		return nil, err
	}
	return t.log.Log.CreateSnapshot(id, b)
}

// discard tells the machine that what it captured will not be written.
func discard(state io.WriterTo) {
	if d, ok := state.(interface{ Discard() }); ok {
		d.Discard()
	}
}

// wake puts a token into a channel with room for one.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
