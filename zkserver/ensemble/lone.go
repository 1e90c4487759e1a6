package ensemble

import (
	"context"
	"time"
)

// Waking the writer of a standalone server also wakes an idle thread, even if the proposer's thread is about to be free
// (func ready in runtime/proc.go). In a virtual machine that takes a tenth as long as a fast sync. So while the writer
// rests, the proposer of a lone command may do its work.
//
// The price is that no other thread may be polling meanwhile. Then nobody notices network input or timers until the
// sync has ended, or for 10 to 20 ms (func sysmon).

// slowSync is so long that waking a thread costs little beside it.
const slowSync = time.Millisecond

// rest blocks until the writer has been woken and any proposer that stands in for it has finished. The error is one
// that a proposer has met.
func (s *standalone) rest(ctx context.Context) error {
	s.resting <- ctx
	<-s.backlog.wake
	<-s.resting
	return s.loneErr
}

// writeLone queues a command and makes the next batch in the writer's place: it blocks until that is on the disk, and
// mostly until it is applied. taken is false if it has done nothing.
func (s *standalone) writeLone(p Proposal) (taken bool) {
	var ctx context.Context // the writer's
	select {
	case ctx = <-s.resting:
		defer func() { s.resting <- ctx }()
	default:
		return false
	}
	// After several commands, or a slow sync, others would wait for this one too often, or too long.
	if s.several || s.slow || len(p.Data) >= s.inlineBytes {
		return false
	}
	if ctx.Err() != nil || s.loneErr != nil || s.waitsForSpace() || s.behind() > 0 {
		return false
	}
	if _, room, err := s.backlog.put(p); room != nil || err != nil {
		return false
	}
	s.nextBatch()
	if s.loneErr = s.write(); s.loneErr == nil {
		s.loneErr = s.applyIfFree(ctx)
	}
	if s.loneErr != nil || s.waitsForSpace() || s.backlog.waiting() > 0 {
		s.wakeWriter()
	}
	return true
}
