package ensemble

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/internal/beat"
	"github.com/mwqueue/mw/zkserver/ensemble/commands"
	"github.com/mwqueue/mw/zkserver/ensemble/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// maxUnapplied is how many entries of a standalone server may wait on the disk while others are
// being applied. Then the writer waits for the machine.
const maxUnapplied = 16

// A standalone takes the place of raft and its loop in a server that runs alone: there an entry
// is committed when it is on the disk. It writes the log that raft writes for an only voter, a
// new term at each start, so that the server can become a member later.
//
//	writer  backlog -> entry -> disk. What arrives during one sync is written with the next.
//	        It applies, too, after a small batch and when the backlog is empty: to wake another
//	        thread costs more. After a small batch it may wait for more commands: see gather.go.
//	helper  applies during a sync, and serves readers and snapshots
type standalone struct {
	id          uint64 // raft ID
	appender    *appender
	backlog     *backlog
	reads       *reads
	roster      *roster
	batchLimit  int               // bytes
	inlineBytes int               // see Config.InlineBytes
	raiseTo     uint8             // see Config.RaiseTo
	lead        func(term uint64) // is called when the term begins

	markDue atomic.Bool // the writer is to write the log's watermark

	// The writer owns these fields.
	term      uint64      // 0 until the log of earlier terms is applied
	last      uint64      // index of the last entry made
	time      int64       // of the last batch, ms
	several   bool        // the last batch had several commands
	unwritten group       // has entries only while the disk is full
	alarm     *time.Timer // wakes the writer
	gatherer  gatherer

	mu        sync.Mutex    // protects unapplied
	unapplied []*pb.Entry   // on the disk, oldest first
	wake      chan struct{} // has a token when the helper is to apply them

	// free has a token while no thread uses the machine. The one that takes it owns the
	// fields below until it puts it back.
	free    chan struct{}
	applier *applier
	spent   []*pb.Entry // its memory is used again
	failed  error       // why the machine must not be used any more
}

// runWriter writes until ctx ends or the disk fails. Whatever it waits for comes through one
// channel: a select would lie between each request and its sync.
func (s *standalone) runWriter(ctx context.Context) error {
	defer context.AfterFunc(ctx, s.wakeWriter)()
	s.alarm = time.AfterFunc(fullRetry, s.wakeWriter)
	defer s.alarm.Stop()
	for ctx.Err() == nil {
		if s.inlineBytes > 0 && s.several {
			// Let runnable proposers add their commands first. Otherwise each could get a batch of its own.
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

// turn writes until the backlog is empty or the disk is full, and sees to it that all of that
// is applied.
func (s *standalone) turn(ctx context.Context) error {
	if s.term == 0 {
		if err := s.beginTerm(ctx); err != nil {
			return err
		}
	}
	for ctx.Err() == nil && (s.waitsForSpace() || s.nextBatch()) {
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
			written, waiting := s.backlog.underWay(), s.backlog.waiting()
			if err := s.applyIfFree(ctx); err != nil {
				return err
			}
			answered := written - s.backlog.underWay()
			s.gather(s.gatherer.plan(answered, waiting, time.Since(began)))
		}
	}
	return s.applyIfFree(ctx)
}

// applyIfFree applies all that is on the disk, or leaves that to the helper if the helper has the
// machine.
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

// beginTerm applies the log, and makes the first entries of the next term: an empty one, as
// every leader does, and one that raises the version if this program is a later one.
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
	if m := s.roster.get(); s.raiseTo > m.Version() {
		s.add(membership.Entry{Kind: membership.EntryVersion, Term: s.term, Base: m.Index, Version: s.raiseTo}.Encode())
	}
	return nil
}

// nextBatch makes an entry of the first commands of the backlog. ok is false if there are none.
func (s *standalone) nextBatch() (ok bool) {
	batch := s.backlog.peek(s.term, s.batchLimit)
	if len(batch) == 0 {
		return false
	}
	s.several = len(batch) > 1
	s.time = max(s.time, time.Now().UnixMilli())
	s.add(commands.EncodeBatch(s.term, s.time, batch))
	s.backlog.sent(len(batch), batch[0].Origin, s.term)
	return true
}

// add makes the next entry. The commit index is written with it, in one piece.
func (s *standalone) add(data []byte) {
	s.last++
	s.unwritten.entries = append(s.unwritten.entries, &pb.Entry{Index: new(s.last), Term: &s.term, Data: data})
	s.unwritten.hard = wal.HardState{Term: s.term, Vote: s.id, Commit: s.last}
}

func (s *standalone) waitsForSpace() bool { return len(s.unwritten.entries) > 0 }

// write makes the unwritten entries durable, as far as the disk has space.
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

// behind gives how many entries are on the disk that nobody has begun to apply.
func (s *standalone) behind() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.unapplied)
}

// runHelper applies what the writer leaves to it, and does for readers and snapshots what the
// apply thread of a member does, until ctx ends.
func (s *standalone) runHelper(ctx context.Context) error {
	a := s.applier
	tick := beat.NewTicker(markEvery)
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

// catchUp applies all that is on the disk, when any other thread has finished with the machine.
// Then it calls a function, unless that is nil, during which nothing is applied.
func (s *standalone) catchUp(ctx context.Context, then func()) error {
	<-s.free
	defer signal(s.free)
	if err := s.applyWritten(ctx); err != nil || then == nil {
		return err
	}
	then()
	return nil
}

// applyWritten applies all that is on the disk. The caller has the token of free.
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
