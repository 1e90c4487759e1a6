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

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// maxRetry is the maximum delay, in seconds, before retrying a snapshot that [Store.Require]
// requested.
const maxRetry = 60

// A Machine is the part of ensemble.Machine that snapshots need.
type Machine interface{ Capture() io.WriterTo }

// A Position identifies the last entry that the machine has applied.
type Position struct {
	Index, Term uint64
	Time        int64 // time of the last batch
}

// A Store manages the snapshots in a member's data directory. Only the apply thread may call the
// methods that take a Machine.
type Store struct {
	log     *raftlog.Storage
	Members func() *membership.State // returns the applied membership state
	logger  zerolog.Logger

	schedule // owned by the apply thread

	// Work carries snapshot jobs from the apply thread to [Store.Run]. It has capacity 1, and is
	// empty whenever the busy flag is false.
	Work     chan capture
	busy     atomic.Bool
	size     atomic.Int64 // size of the last snapshot file
	failures int          // consecutive failures due to a full disk; only Store.Run uses it

	// retryIn is the number of seconds until the next attempt at a snapshot that [Store.Require]
	// requested and that failed on a full disk. The backoff is exponential, because each attempt
	// fills the disk again. See [Store.Tick].
	retryIn atomic.Int32

	requests   chan request  // see Request
	requesters atomic.Int32  // number of waiting Store.Request calls, which take priority over scheduled snapshots
	postponed  *request      // see Store.Serve; owned by the goroutine that reads the requests channel
	Idle       chan struct{} // signaled when a snapshot attempt has finished or a retry is due
	NeedSpace  chan struct{} // signaled when a full disk blocks the log

	// writing is a semaphore that Store.Run or Store.Receive holds while it writes a file. It is not a
	// mutex, because Store.Receive waits for the network while holding it.
	writing chan struct{}

	// received is the index of a snapshot from another member that is waiting to be restored or
	// released, or 0. While it is set, other transfers are rejected, because the directory keeps
	// only the newest snapshot.
	received atomic.Uint64

	partMu sync.Mutex // protects the part field; if both are needed, acquire the writing semaphore first
	part   *partial   // nil if there is no partial snapshot
}

// A capture is a snapshot job. Its state field is nil if the job only frees disk space and takes no
// new snapshot.
type capture struct {
	Position
	state     io.WriterTo
	members   *membership.State
	freeSpace bool
	request   request // the request that waits for this snapshot, if any
}

// NewStore returns a Store that takes a snapshot before the log has grown by more than maxEntries
// entries or maxBytes bytes.
func NewStore(log *raftlog.Storage, members func() *membership.State, maxEntries, maxBytes int64, logger zerolog.Logger) *Store {
	t := &Store{
		log: log, Members: members, logger: logger, schedule: schedule{maxEntries: maxEntries, maxBytes: maxBytes},
		Work: make(chan capture, 1), requests: make(chan request), Idle: make(chan struct{}, 1), NeedSpace: make(chan struct{}, 1),
		writing: make(chan struct{}, 1),
	}
	t.rearm()
	return t
}

// Run writes snapshots until ctx is done or the disk fails.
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

// Turn writes one snapshot. If the disk is full, the snapshot is abandoned.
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
		t.logger.Error().Err(err).Msg("snapshot abandoned: disk full")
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
	async.Wake(t.Idle)
	return nil
}

func (t *Store) write(ctx context.Context, c capture) error {
	select {
	case t.writing <- struct{}{}:
		defer func() { <-t.writing }()
	case <-ctx.Done():
		discard(c.state)
		return context.Cause(ctx)
	}
	start := time.Now()
	id := wal.SnapshotID{Index: c.Index, Term: c.Term}
	t.dropPartOf(id)
	w, err := t.create(id, c)
	if err != nil {
		discard(c.state)
		return err
	}
	if _, err := c.state.WriteTo(&throttledWriter{ctx: ctx, w: w, unthrottled: c.freeSpace || c.request.done != nil, rested: start}); err != nil {
		w.Abort()
		return err
	}
	size, err := w.Commit()
	if err != nil {
		return err
	}
	t.size.Store(size)
	t.log.SetSnapshot(id, c.members.Conf)
	t.DropPart() // the new local snapshot makes a partially received snapshot unnecessary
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

// discard releases a captured state that will not be written.
func discard(state io.WriterTo) {
	if d, ok := state.(interface{ Discard() }); ok {
		d.Discard()
	}
}

const (
	burstBytes = 256 << 10             // bytes written between pauses
	maxRest    = 20 * time.Millisecond // limits each pause, so that pauses do not further delay a snapshot on a slow disk
)

// A throttledWriter pauses after each burst for as long as the burst took. Otherwise encoding and
// syncing a large state would use a whole core and most of the disk bandwidth, which would delay
// clients' writes.
type throttledWriter struct {
	ctx         context.Context // writes fail once ctx is done
	w           io.Writer
	unthrottled bool // disables pauses, because a caller is waiting for the snapshot or for disk space
	bytes       int  // bytes written since the last pause
	rested      time.Time
}

func (p *throttledWriter) Write(b []byte) (int, error) {
	if p.ctx.Err() != nil {
		return 0, context.Cause(p.ctx)
	}
	n, err := p.w.Write(b)
	if p.bytes += n; p.bytes >= burstBytes && !p.unthrottled {
		p.bytes = 0
		_ = async.Sleep(p.ctx, min(time.Since(p.rested), maxRest))
		p.rested = time.Now()
	}
	return n, err
}
