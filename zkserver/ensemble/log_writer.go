package ensemble

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/diskhang"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
	"github.com/mwqueue/mw/zkserver/wal"
)

const (
	maxGroupBytes     = 1 << 20                // maximum bytes of entries per write; the log may impose a lower limit
	slowAppend        = time.Second            // a write that takes longer than this is logged
	fullRetry         = 100 * time.Millisecond // retry interval while the disk is full
	watermarkInterval = time.Second
)

// An appender is the append thread, the only writer of the log.
type appender struct {
	in      *mailbox // Raft's MsgStorageAppend messages
	storage *raftlog.Storage
	deliver func([]*pb.Message) // sends responses once the entries that they acknowledge are durable
	log     zerolog.Logger

	// restore asks the apply thread to restore the state machine from a snapshot, to send the
	// responses, and then to call [appender.resume]. The appender writes nothing in the meantime,
	// because new entries could not be applied anyway.
	restore   func(s *pb.Snapshot, responses []*pb.Message)
	restoring atomic.Bool

	disk           *diskhang.Watch
	done           func(messages int) // reports the number of completed messages
	taken          []*pb.Message      // messages taken from the mailbox; the buffer is reused
	rest           []*pb.Message      // the messages from the taken buffer that are not in a write group yet
	current        *group             // the write group that is in progress or waiting for disk space, or nil
	limit          int                // maximum bytes of entries per write
	durable        wal.HardState      // the hard state on disk
	hard           wal.HardState      // the latest hard state; its Commit may be ahead of durable.Commit
	hardAtLastIdle wal.HardState      // the value of the hard field at the last call of appender.idle
}

func newAppender(in *mailbox, s *raftlog.Storage, deliver func([]*pb.Message), log zerolog.Logger) *appender {
	hard := s.Log.HardState()
	limit := int(min(maxGroupBytes, s.Log.MaxEntryBytes()))
	return &appender{in: in, storage: s, deliver: deliver, log: log, disk: &diskhang.Watch{}, limit: limit, durable: hard, hard: hard}
}

// run writes until ctx is done or the disk fails. Messages that arrive during one sync share the
// next sync (group commit).
func (a *appender) run(ctx context.Context) error {
	tick := async.NewAlignedTicker(watermarkInterval)
	defer tick.Stop()
	for {
		wake, retry := a.in.wake, (<-chan time.Time)(nil)
		if a.current != nil { // the current write group is waiting for disk space
			wake, retry = nil, time.After(fullRetry)
		}
		select {
		case <-ctx.Done():
			a.takeCommit()
			return a.writeCommit()
		case <-retry:
		case <-tick.C:
			if err := a.idle(); err != nil {
				return err
			}
			continue
		case <-wake:
		}
		if err := a.turn(ctx); err != nil {
			return err
		}
	}
}

// turn writes the messages in the mailbox. If the disk is full, the current write group is kept for
// the next turn, because Raft requires writes to happen in order. A full disk puts no acknowledged
// data at risk.
func (a *appender) turn(ctx context.Context) error {
	for !a.restoring.Load() && ctx.Err() == nil {
		if !a.next() {
			return nil
		}
		if done, err := a.write(a.current); !done || err != nil {
			return err
		}
		messages := a.current.messages
		a.current = nil
		a.done(messages)
	}
	return nil
}

// next makes sure that a.current is set. It returns false if there is nothing to write.
func (a *appender) next() (ok bool) {
	if a.current != nil {
		return true
	}
	if len(a.rest) == 0 {
		a.taken = a.in.take(a.taken)
		a.rest = a.taken
	}
	if len(a.rest) == 0 {
		return false
	}
	var g group
	before := len(a.rest)
	g, a.rest = nextGroup(a.rest, a.limit)
	g.messages = before - len(a.rest)
	a.current = &g
	return true
}

// resume restarts writing after a snapshot has been restored.
func (a *appender) resume() {
	a.restoring.Store(false)
	signal(a.in.wake)
}

// idle runs every watermarkInterval. It persists the commit index if the hard state has not changed
// since the last call. On a busy member, the commit index is persisted along with new entries
// instead. Without this write, a member that is killed long after a membership change could restart
// with an old commit index. It would be back in joint consensus, and might need a server that is
// permanently gone.
func (a *appender) idle() error {
	if err := a.mark(); err != nil {
		return err
	}
	quiet := a.hard == a.hardAtLastIdle
	a.hardAtLastIdle = a.hard
	if !quiet || a.restoring.Load() {
		return nil
	}
	return a.writeCommit()
}

// mark writes the log's watermark, which records how far the log must reach after a restart.
func (a *appender) mark() error { return a.disk.Write(a.storage.Log.Mark) }

// takeCommit adopts the commit index from the queued messages, up to the first message that needs a
// write. It is called only when the append thread stops.
func (a *appender) takeCommit() {
	if a.current != nil || a.restoring.Load() {
		return
	}
	for _, m := range append(a.rest, a.in.take(nil)...) {
		if len(m.GetEntries()) > 0 || m.GetSnapshot() != nil || m.GetTerm() != a.hard.Term || m.GetVote() != a.hard.Vote {
			return
		}
		a.hard.Commit = m.GetCommit()
	}
}

// writeCommit persists the commit index, so that it is available after a restart without an
// election.
func (a *appender) writeCommit() error {
	if a.current != nil || a.hard == a.durable {
		return nil
	}
	err := a.disk.Write(func() error { return a.storage.Append(a.hard, nil) })
	switch {
	case errors.Is(err, wal.ErrDiskFull):
		return nil
	case err != nil:
		return err
	}
	a.durable = a.hard
	return nil
}

// A group combines several append messages into one write.
type group struct {
	hard      wal.HardState // zero if no message has a hard state
	snapshot  *pb.Snapshot  // if not nil, a snapshot that replaces all earlier entries
	installed bool          // the log has been reset to continue after the snapshot
	entries   []*pb.Entry
	responses []*pb.Message
	messages  int // number of messages in the group
}

// nextGroup merges the leading messages into one write group, as long as their entries are
// contiguous and fit in limit bytes. It returns the group and the remaining messages.
func nextGroup(messages []*pb.Message, limit int) (g group, rest []*pb.Message) {
	bytes := 0
	for i, m := range messages {
		if i > 0 && (m.GetSnapshot() != nil || g.snapshot != nil) {
			return g, messages[i:]
		}
		g.snapshot = m.GetSnapshot()
		entries := m.GetEntries()
		for _, e := range entries {
			bytes += raftlog.EntryBytes(e)
		}
		if n := len(g.entries); n > 0 && len(entries) > 0 {
			if entries[0].GetIndex() != g.entries[n-1].GetIndex()+1 || bytes > limit {
				return g, messages[i:]
			}
		}
		if m.GetTerm() != 0 || m.GetVote() != 0 || m.GetCommit() != 0 {
			g.hard = wal.HardState{Term: m.GetTerm(), Vote: m.GetVote(), Commit: m.GetCommit()}
		}
		g.entries = append(g.entries, entries...)
		g.responses = append(g.responses, m.GetResponses()...)
	}
	return g, nil
}

// write makes a write group durable and then delivers its responses. A group that only advances the
// commit index is not written, because Raft can recover the commit index. If the disk is full, the
// done result is false, and the caller must write the rest of the group later.
func (a *appender) write(g *group) (done bool, err error) {
	if g.hard != (wal.HardState{}) {
		a.hard = g.hard
	}
	if g.snapshot != nil && !g.installed {
		done, err := a.persist(func() error { return a.storage.Install(a.hard, g.snapshot) })
		if !done || err != nil {
			return false, err
		}
		a.durable, g.installed = a.hard, true
	}
	for len(g.entries) > 0 || a.hard.Term != a.durable.Term || a.hard.Vote != a.durable.Vote {
		n := entriesWithin(g.entries, a.limit)
		hard := a.hard
		if n < len(g.entries) {
			hard = partialHardState(a.durable, a.hard, g.entries[n-1].GetIndex())
		}
		done, err := a.persist(func() error { return a.storage.Append(hard, g.entries[:n]) })
		if !done || err != nil {
			return false, err
		}
		a.durable = hard
		g.entries = g.entries[n:]
	}
	if g.snapshot != nil {
		a.restoring.Store(true)
		a.restore(g.snapshot, g.responses)
		return true, nil
	}
	a.deliver(g.responses)
	return true, nil
}

// partialHardState returns the hard state to store when only part of a write group is written. The
// last parameter is the index of the final entry in that part. The process may crash before the
// rest is written, so the commit index must be as high as the written entries allow. If a restarted
// Raft finds an entry that leaves joint consensus, the entry that began joint consensus must be
// marked as committed.
func partialHardState(durable, hard wal.HardState, last uint64) wal.HardState {
	hard.Commit = max(durable.Commit, min(hard.Commit, last))
	return hard
}

// entriesWithin returns the number of leading entries that fit in limit bytes. The first entry is
// included even if it exceeds the limit.
func entriesWithin(entries []*pb.Entry, limit int) int {
	bytes := 0
	for i, e := range entries {
		if bytes += raftlog.EntryBytes(e); bytes > limit && i > 0 {
			return i
		}
	}
	return len(entries)
}

// persist performs one disk write. The done result is false if the disk is full.
func (a *appender) persist(write func() error) (done bool, err error) {
	start := time.Now()
	err = a.disk.Write(write)
	if errors.Is(err, wal.ErrTooLarge) {
		err = fmt.Errorf("another member accepts larger requests; raise jute.maxbuffer on this member to match: %w", err)
	}
	if took := time.Since(start); took > slowAppend {
		a.log.Warn().Dur("took", took).Msg("disk slow")
	}
	full := errors.Is(err, wal.ErrDiskFull)
	switch was := a.disk.Full.Swap(full); {
	case full && !was:
		a.log.Error().Err(err).Msg("disk full, log writes paused")
	case full:
	case err == nil && was:
		a.log.Info().Msg("disk has space again, log writes resumed")
	}
	if full {
		return false, nil
	}
	return true, err
}

// segments tracks the preallocation of log segments. Preallocation fails while the disk is full,
// and Propose then rejects commands.
type segments struct {
	full  bool
	tries int // consecutive failures since the disk became full
}

// segmentRetry is the retry interval for preallocation on a full disk.
const segmentRetry = time.Second

// allocateSegments preallocates log segments until ctx is done or the disk fails.
func (n *Node) allocateSegments(ctx context.Context) error {
	retry := async.NewAlignedTicker(segmentRetry)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.wal.Wanted():
		case <-retry.C:
			if n.inEnsemble() {
				n.snaps.Tick()
			}
			if !n.segments.full {
				continue
			}
		}
		if err := n.prepareSegment(); err != nil {
			return err
		}
	}
}

// prepareSegment makes one attempt to preallocate a segment. A full disk is not an error:
// prepareSegment requests a snapshot, which may free space by truncating the log.
func (n *Node) prepareSegment() error {
	s := &n.segments
	err := n.wal.Prepare()
	if s.tries++; !errors.Is(err, wal.ErrDiskFull) {
		s.tries = 0
		// After 1, 2, 4, … failed attempts, and once per minute.
	} else if n.inEnsemble() && (s.tries&(s.tries-1) == 0 || s.tries%60 == 0) {
		n.snaps.FreeSpace()
	}
	switch {
	case err == nil && s.full:
		n.cfg.Log.Info().Msg("disk has space again")
	case errors.Is(err, wal.ErrDiskFull) && !s.full:
		n.cfg.Log.Error().Err(err).Msg("writes refused: disk full")
	case err != nil && !errors.Is(err, wal.ErrDiskFull):
		return err
	}
	s.full = err != nil
	return nil
}
