package ensemble

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// maxUnapplied limits how far a standalone server's writer runs ahead of the machine. The writer
// waits once this many entries are durable but not applied. The limit is low, so that a slow machine
// gets a few large batches. Each batch has a fixed cost, which is high on an overloaded server.
const maxUnapplied = 2

// A standalone replaces Raft and its loop in a standalone server, where an entry is committed as
// soon as it is durable. It writes the same log as a single Raft voter, with a new term at each
// start, so the server can become an ensemble member later. It has two goroutines:
//
//   - The writer turns the backlog into entries and writes them with group commit. After a small
//     batch, or when the backlog is empty, it also applies the entries, which is cheaper than
//     waking another goroutine. After a small batch it may wait for more commands: see
//     group_commit_delay.go.
//   - The helper applies entries during a sync, and serves ReadIndex calls and snapshot requests.
type standalone struct {
	id          uint64 // Raft ID
	appender    *appender
	backlog     *backlog
	reads       *readIndexQueue
	roster      *roster
	batchLimit  int               // maximum size of a batch, in bytes
	inlineBytes int               // see Config.InlineBytes
	raiseTo     uint8             // see Config.RaiseTo
	lead        func(term uint64) // called when the term begins

	markDue atomic.Bool // asks the writer to write the log's watermark

	// The writer owns these fields.
	term      uint64      // 0 until the entries of earlier terms are applied
	last      uint64      // index of the last entry created
	several   bool        // the last batch had more than one command
	unwritten group       // entries to write; they remain here between turns only while the disk is full
	alarm     *time.Timer // wakes the writer
	delay     commitDelay

	raisedFor *membership.State // the membership for which the writer has created a version upgrade

	mu        sync.Mutex    // protects the unapplied field
	unapplied []*pb.Entry   // durable entries, oldest first
	wake      chan struct{} // wakes the helper goroutine to apply the unapplied entries

	// free is a semaphore: the channel holds a token while the machine is idle. The goroutine that
	// takes the token owns the fields below until it returns the token.
	free    chan struct{}
	applier *applier
	spent   []*pb.Entry // reused buffer
	failed  error       // the error that made the machine unusable
}

// runWriter writes until ctx is done or the disk fails. All wake-ups arrive on one channel, because
// a select would add latency between each request and its sync.
func (s *standalone) runWriter(ctx context.Context) error {
	defer context.AfterFunc(ctx, s.wakeWriter)()
	s.alarm = time.AfterFunc(fullRetry, s.wakeWriter)
	defer s.alarm.Stop()
	for ctx.Err() == nil {
		if s.inlineBytes > 0 && s.several {
			// Yield, so that runnable proposers can add their commands first. Otherwise each
			// command could get a batch of its own.
			runtime.Gosched()
		}
		if s.markDue.Swap(false) {
			if err := s.appender.mark(); err != nil {
				return err
			}
		}
		if err := s.turn(ctx); err != nil {
			return err
		}
		if s.waitsForSpace() {
			s.alarm.Reset(fullRetry)
		}
		<-s.backlog.wake
	}
	return nil
}

func (s *standalone) wakeWriter() { signal(s.backlog.wake) }

// turn writes until the backlog is empty or the disk is full. It applies the written entries or
// passes them to the helper goroutine.
func (s *standalone) turn(ctx context.Context) error {
	if s.term == 0 {
		if err := s.beginTerm(ctx); err != nil {
			return err
		}
	}
	for ctx.Err() == nil && (s.waitsForSpace() || s.raiseVersion() || s.nextBatch()) {
		switch behind := s.behind(); {
		case behind >= maxUnapplied:
			if err := s.catchUp(ctx, nil); err != nil {
				return err
			}
		case behind > 0:
			signal(s.wake)
		}
		small, began := len(s.unwritten.entries[0].Data) < s.inlineBytes, time.Now()
		if err := s.write(); err != nil {
			return err
		}
		if s.waitsForSpace() {
			break
		}
		if small {
			written, waiting := s.backlog.inFlight(), s.backlog.waiting()
			if err := s.applyIfFree(ctx); err != nil {
				return err
			}
			answered := written - s.backlog.inFlight()
			s.awaitCommands(s.delay.plan(answered, waiting, time.Since(began)))
		}
	}
	return s.applyIfFree(ctx)
}

// applyIfFree applies all durable entries. If the machine is busy, it wakes the helper goroutine
// instead.
func (s *standalone) applyIfFree(ctx context.Context) error {
	select {
	case <-s.free:
		defer signal(s.free)
		return s.applyWritten(ctx)
	default:
		signal(s.wake)
		return nil
	}
}

// beginTerm replays the log and creates the first entries of the next term. The first entry is
// empty, as with any Raft leader. A second entry upgrades the format version if necessary.
func (s *standalone) beginTerm(ctx context.Context) error {
	<-s.free
	defer signal(s.free)
	storage := s.appender.storage
	_, s.last = storage.Log.Bounds()
	if s.failed = s.applier.replay(ctx, storage, s.last); s.failed != nil {
		return s.failed
	}
	s.term = storage.Log.HardState().Term + 1
	s.lead(s.term)
	s.add(nil)
	s.raiseVersion()
	return nil
}

// nextBatch creates an entry from the oldest waiting commands. It returns false if no command is
// waiting.
func (s *standalone) nextBatch() (ok bool) {
	batch := s.backlog.peek(s.term, s.batchLimit)
	if len(batch) == 0 {
		return false
	}
	s.several = len(batch) > 1
	s.add(commands.EncodeBatch(s.term, s.roster.clock.now().UnixMilli(), batch))
	s.backlog.markSent(len(batch), batch[0].Origin, s.term)
	return true
}

// add creates the next entry. The commit index is written atomically with the entry.
func (s *standalone) add(data []byte) {
	s.last++
	s.unwritten.entries = append(s.unwritten.entries, &pb.Entry{Index: new(s.last), Term: &s.term, Data: data})
	s.unwritten.hard = wal.HardState{Term: s.term, Vote: s.id, Commit: s.last}
}

func (s *standalone) waitsForSpace() bool { return len(s.unwritten.entries) > 0 }

// write makes the unwritten entries durable, as far as disk space allows.
func (s *standalone) write() error {
	entries := s.unwritten.entries
	if _, err := s.appender.write(&s.unwritten); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unapplied = append(s.unapplied, entries[:len(entries)-len(s.unwritten.entries)]...)
	return nil
}

// behind returns the number of durable entries that no goroutine has started to apply.
func (s *standalone) behind() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.unapplied)
}

// runHelper applies the entries that the writer has not applied, and serves ReadIndex calls and
// snapshot requests, until ctx is done.
func (s *standalone) runHelper(ctx context.Context) error {
	a := s.applier
	tick := async.NewAlignedTicker(watermarkInterval)
	defer tick.Stop()
	for {
		var then func()
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			s.markDue.Store(true)
			s.wakeWriter()
			continue
		case <-s.wake:
		case <-s.reads.wake:
			arrived := s.reads.take()
			then = func() { release(arrived) }
		case <-a.snapshots.NeedSpace:
			then = func() { a.snapshots.CaptureForSpace(a.Position, a.machine) }
		case request := <-a.snapshots.Requests():
			then = func() { a.snapshots.Serve(request, a.Position, a.machine) }
		case <-a.snapshots.Idle:
			then = func() { a.snapshots.Retry(a.Position, a.machine) }
		}
		if err := s.catchUp(ctx, then); err != nil {
			return err
		}
	}
}

// catchUp waits until the machine is idle and applies all durable entries. If the "then" callback
// is not nil, catchUp calls it before releasing the machine.
func (s *standalone) catchUp(ctx context.Context, then func()) error {
	<-s.free
	defer signal(s.free)
	if err := s.applyWritten(ctx); err != nil || then == nil {
		return err
	}
	then()
	return nil
}

// applyWritten applies all durable entries. The caller must hold the token from s.free.
func (s *standalone) applyWritten(ctx context.Context) error {
	if s.failed != nil {
		return s.failed
	}
	s.mu.Lock()
	entries := s.unapplied
	s.unapplied = s.spent[:0]
	s.mu.Unlock()

	s.failed = s.applier.applyAll(ctx, entries)
	clear(entries)
	s.spent = entries
	return s.failed
}
