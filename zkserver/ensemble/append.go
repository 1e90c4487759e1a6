package ensemble

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/diskhang"
	"github.com/mwqueue/mw/zkserver/ensemble/raftlog"
	"github.com/mwqueue/mw/zkserver/wal"
)

const (
	maxGroupBytes = 1 << 20                // of entries in one write, if the log takes that much
	slowAppend    = time.Second            // is logged
	fullRetry     = 100 * time.Millisecond // while the disk is full
	markEvery     = time.Second
)

// An appender is the append thread: only it writes to the log.
type appender struct {
	in      *mailbox // raft's MsgStorageAppend
	storage *raftlog.Storage
	deliver func([]*pb.Message) // sends responses, once the disk has what they promise
	log     zerolog.Logger

	// restore has the apply thread restore the machine from a snapshot, send the responses
	// and call resume. Until then nothing is written: it could not be applied anyway.
	restore   func(s *pb.Snapshot, responses []*pb.Message)
	restoring atomic.Bool

	disk    *diskhang.Watch
	done    func(messages int) // is told how many messages are finished
	taken   []*pb.Message      // from the mailbox; its memory is used again
	rest    []*pb.Message      // of taken: not in a group yet
	current *group             // is being written, or waits for disk space; nil for none
	limit   int                // bytes of entries in one write
	durable wal.HardState      // on the disk
	hard    wal.HardState      // the newest; its Commit may be ahead of durable's
	before  wal.HardState      // was hard at the last idle
}

func newAppender(in *mailbox, s *raftlog.Storage, deliver func([]*pb.Message), log zerolog.Logger) *appender {
	hard := s.Log.HardState()
	limit := int(min(maxGroupBytes, s.Log.MaxEntryBytes()))
	return &appender{in: in, storage: s, deliver: deliver, log: log, disk: &diskhang.Watch{}, limit: limit, durable: hard, hard: hard}
}

// run writes until ctx ends or the disk fails. All that arrives during one sync is written
// with the next.
func (a *appender) run(ctx context.Context) error {
	tick := time.NewTicker(markEvery)
	defer tick.Stop()
	for {
		wake, retry := a.in.wake, (<-chan time.Time)(nil)
		if a.current != nil { // for lack of disk space
			wake, retry = nil, time.After(fullRetry)
		}
		select {
		case <-ctx.Done():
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

// turn writes what is in the mailbox. While the disk is full the first group stays for the
// next turn. Nothing acknowledged is in danger, but raft's order must be kept.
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

// next makes the next group the current one. ok is false if there is none.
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

// resume goes on after restore.
func (a *appender) resume() {
	a.restoring.Store(false)
	signal(a.in.wake)
}

// idle is called every markEvery. If nothing was committed since the last time, it writes the
// commit index, which other writes carry along. Otherwise a member that is killed long after
// a change of the members could start in the joint configuration before it, and need a
// server that is gone for good.
func (a *appender) idle() error {
	if err := a.mark(); err != nil {
		return err
	}
	quiet := a.hard == a.before
	a.before = a.hard
	if !quiet || a.restoring.Load() {
		return nil
	}
	return a.writeCommit()
}

// mark writes the log's watermark.
func (a *appender) mark() error { return a.disk.Write(a.storage.Log.Mark) }

// writeCommit writes the commit index, so that the next start knows it without an election.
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

// A group is one write for several messages.
type group struct {
	hard      wal.HardState // zero if there is none
	snapshot  *pb.Snapshot  // replaces all entries before; nil if there is none
	installed bool          // the log goes on behind the snapshot
	entries   []*pb.Entry
	responses []*pb.Message
	messages  int // that it was made of
}

// nextGroup merges the first messages, as long as their entries follow one another and are
// within limit bytes, and gives the rest.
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

// write makes a group durable and then delivers its responses. A group that only has a newer
// commit index is not written: raft can learn that again. done is false if the disk is full;
// then the rest of the group is written later.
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
		n := cutGroup(g.entries, a.limit)
		hard := a.hard
		if n < len(g.entries) {
			hard = partState(a.durable, a.hard, g.entries[n-1].GetIndex())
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

// partState gives the hard state to write with a part of a group that ends with entry last.
// Its commit index must be as high as the part allows, in case the process ends before the
// rest is written: raft must not find an entry that leaves a joint configuration without
// knowing that the entry which began it is committed.
func partState(durable, hard wal.HardState, last uint64) wal.HardState {
	hard.Commit = max(durable.Commit, min(hard.Commit, last))
	return hard
}

// cutGroup gives how many of the first entries are within limit bytes, and at least one if
// there is one.
func cutGroup(entries []*pb.Entry, limit int) int {
	bytes := 0
	for i, e := range entries {
		if bytes += raftlog.EntryBytes(e); bytes > limit && i > 0 {
			return i
		}
	}
	return len(entries)
}

// persist makes one write. done is false if the disk is full.
func (a *appender) persist(write func() error) (done bool, err error) {
	start := time.Now()
	err = a.disk.Write(write)
	if errors.Is(err, wal.ErrTooLarge) {
		err = fmt.Errorf("another member takes larger requests (jute.maxbuffer): this one must, too: %w", err)
	}
	if took := time.Since(start); took > slowAppend {
		a.log.Warn().Dur("took", took).Msg("disk slow")
	}
	full := errors.Is(err, wal.ErrDiskFull)
	switch was := a.disk.Full.Swap(full); {
	case full && !was:
		a.log.Error().Err(err).Msg("log waits for disk space")
	case full:
	case err == nil && was:
		a.log.Info().Msg("log continues: the disk has space again")
	}
	if full {
		return false, nil
	}
	return true, err
}
