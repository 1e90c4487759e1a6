package streams

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/task"
)

// ErrCursor means that a reader's position is beyond the end of the stream.
var ErrCursor = errors.New("the cursor does not belong to this task's stream: use the cursor of one of its items, or none")

// readBatch limits the blocks that a reader holds in memory.
const readBatch = 32

// A Reader passes the items of a stream to a callback, and remembers its position. After an error, it can continue in
// another session. The session must have seen the write that produced the position. It returns the callback's error
// unchanged, and is not safe for concurrent use.
type Reader struct {
	Task     task.ID
	Position int64
	Deliver  func(stream.Item) error

	// These fields describe the finished task, for [Reader.Finish].
	LastAttempt int
	Ended       time.Time

	lastHead int64 // the offset of the block that was in the head at the last read
	headZxid int64 // the head's last change at that read
	hadGap   bool
}

// Head returns the path of the znode that changes with each new item, and the zxid of the last change that the reader
// has delivered.
func (r *Reader) Head() (path string, zxid int64) { return headPath(r.Task), r.headZxid }

// HasDeliveredGap reports whether the callback has received a gap.
func (r *Reader) HasDeliveredGap() bool { return r.hadGap }

func (r *Reader) deliverItem(item stream.Item) error {
	r.hadGap = r.hadGap || item.Gap
	return r.Deliver(item)
}

// Follow delivers items until ctx or the session ends. It returns nil if the finished channel is closed.
func (r *Reader) Follow(ctx context.Context, s *coordinator.Session, finished <-chan struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	heads := s.FollowData(ctx, headPath(r.Task))
	for {
		select {
		case <-finished:
			return nil
		case head, ok := <-heads:
			if !ok && ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if !ok {
				return context.Cause(s.Context())
			}
			if !head.Exists { // If the sweeper has deleted the stream, Finish delivers a gap.
				continue
			}
			if err := r.deliverHead(ctx, s, head.Bytes, head.Stat); err != nil {
				return err
			}
		}
	}
}

// ReadStored delivers the items that an unfinished task has emitted so far.
func (r *Reader) ReadStored(ctx context.Context, s *coordinator.Session) error {
	got := s.ReadEach(ctx, []coordinator.Read{coordinator.ReadSync("/"), coordinator.ReadData(headPath(r.Task))})
	if err := readError(got...); err != nil || got[1].Err != nil {
		return err
	}
	return r.deliverHead(ctx, s, got[1].Bytes, got[1].Stat)
}

func (r *Reader) deliverHead(ctx context.Context, s *coordinator.Session, head []byte, stat coordinator.Stat) error {
	if stat.Mzxid <= r.headZxid { // A watch that other readers share can lag behind ReadStored.
		return nil
	}
	err := r.deliverUpTo(ctx, s, stream.ParseHead(head).Block)
	if err == nil {
		r.headZxid = stat.Mzxid
	}
	return err
}

// Finish delivers the remaining items of a finished task. If the task has no stream, and hadNone is false, the sweeper
// may have deleted it. Finish then delivers a gap. If a plain task's last attempt was silent, it delivers a restart.
func (r *Reader) Finish(ctx context.Context, s *coordinator.Session, hadNone bool) error {
	got := s.ReadEach(ctx, []coordinator.Read{coordinator.ReadSync("/"), coordinator.ReadData(headPath(r.Task)), coordinator.ReadData(Root)})
	if err := readError(got...); err != nil {
		return err
	}
	head, root := got[1], got[2]
	if head.Err != nil && !hadNone && isDeleted(r.Task, task.ID(root.Bytes)) {
		gap := stream.GapAt(r.Position)
		if time.Since(r.Ended) < stream.Retention { // Only a lack of memory deletes a stream so early.
			gap.Cause = stream.CauseMemory
		}
		return r.deliverItem(gap)
	}
	last := stream.ParseHead(head.Bytes)
	if err := r.deliverUpTo(ctx, s, last.Block); err != nil || !last.IsSuperseded(r.LastAttempt) {
		return err
	}
	return r.deliverItem(stream.RestartAt(r.Position))
}

// isDeleted reports whether the sweeper may have deleted a stream, given the highest ID whose stream it has deleted.
func isDeleted(id, highest task.ID) bool { return highest != "" && task.CompareIDs(id, highest) <= 0 }

// deliverUpTo delivers the items up to the end of the head's block.
func (r *Reader) deliverUpTo(ctx context.Context, s *coordinator.Session, head stream.Block) error {
	if r.Position > head.End() {
		return ErrCursor
	}
	if r.Position < head.Offset { // A reader that keeps up lacks only the end of the block that has just left the head.
		got := s.GetEach(ctx, []string{blockPath(r.Task, r.lastHead)})[0]
		if err := r.deliverStored(ctx, s, r.lastHead, got); err != nil {
			return err
		}
	}
	if r.Position < head.Offset {
		if err := r.catchUp(ctx, s, head.Offset); err != nil {
			return err
		}
	}
	r.lastHead = head.Offset
	return r.deliver(ctx, s, head)
}

// catchUp delivers the blocks that begin before the given offset.
func (r *Reader) catchUp(ctx context.Context, s *coordinator.Session, end int64) error {
	names, _, err := s.Children(ctx, headPath(r.Task))
	if err := readError(coordinator.Got{Err: err}); err != nil {
		return err
	}
	offsets := slices.DeleteFunc(blockOffsets(names), func(offset int64) bool { return offset >= end })
	later, _ := slices.BinarySearch(offsets, r.Position+1)
	for some := range slices.Chunk(offsets[max(0, later-1):], readBatch) {
		paths := make([]string, len(some))
		for i, offset := range some {
			paths[i] = blockPath(r.Task, offset)
		}
		for i, got := range s.GetEach(ctx, paths) {
			if err := r.deliverStored(ctx, s, some[i], got); err != nil {
				return err
			}
		}
	}
	return nil
}

// deliverStored skips a block that is missing, so that the next block reports the gap.
func (r *Reader) deliverStored(ctx context.Context, s *coordinator.Session, offset int64, got coordinator.Got) error {
	if got.Err != nil {
		return readError(got)
	}
	return r.deliver(ctx, s, stream.Block{Offset: offset, Lines: got.Bytes})
}

func (r *Reader) deliver(ctx context.Context, s *coordinator.Session, b stream.Block) error {
	if r.Position < b.Offset {
		if err := r.deliverMissing(ctx, s, b.Offset); err != nil {
			return err
		}
	}
	for item := range b.Items(r.Position) {
		if err := r.deliverItem(item); err != nil {
			return err
		}
	}
	r.Position = max(r.Position, b.End())
	return nil
}

// deliverMissing delivers the gap of deleted blocks. If they are too new for [trim], the sweeper has evicted them.
func (r *Reader) deliverMissing(ctx context.Context, s *coordinator.Session, end int64) error {
	gap, got := stream.GapAt(end), s.GetEach(ctx, []string{headPath(r.Task)})[0] // The stream may have grown.
	if err := readError(got); err != nil {
		return err
	}
	if trimmed := trimmedBefore(stream.ParseHead(got.Bytes).End()); got.Err == nil && (trimmed <= 0 || end > trimmed+stream.MaxBlock) {
		gap.Cause = stream.CauseMemory
	}
	return r.deliverItem(gap)
}
