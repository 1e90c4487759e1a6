package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/store/streams"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A Streamer reads the items that tasks emit.
type Streamer interface {
	Stream(ctx context.Context, id task.ID, after string, deliver func(stream.Item) error) error
}

// Stream delivers a task's items that follow the cursor, and returns nil when the task has finished.
func (d Direct) Stream(ctx context.Context, id task.ID, after string, deliver func(stream.Item) error) error {
	r, err := d.OpenStream(id, after)
	if err != nil {
		return err
	}
	return r.Follow(ctx, 0, deliver)
}

// A StreamReader reads a task's stream in several calls. It holds no goroutine and no watch between them. Its methods
// return nil when the task has finished, and [submit.ErrNotEnded] if another call must follow.
type StreamReader struct {
	d      Direct
	ref    Ref
	reader streams.Reader

	isResumed  bool // the reader has started at a cursor
	isFollowed bool // the reader has seen the task unfinished
}

// OpenStream returns a reader of the items that follow the cursor.
func (d Direct) OpenStream(id task.ID, after string) (*StreamReader, error) {
	position, err := stream.ParseCursor(after)
	if err != nil {
		return nil, InvalidError(err.Error())
	}
	reader := streams.Reader{Task: id, Position: position}
	return &StreamReader{d: d, ref: d.Attach(Ref{ID: id}), reader: reader, isResumed: position > 0}, nil
}

// Head implements [streams.Reader.Head].
func (r *StreamReader) Head() (path string, zxid int64) { return r.reader.Head() }

// ReadStored delivers the items that exist, and does not wait for more.
func (r *StreamReader) ReadStored(ctx context.Context, deliver func(stream.Item) error) error {
	return r.read(ctx, deliver, func() (submit.Result, error) {
		err := r.d.withSession(ctx, func(s *coordinator.Session) error { return r.reader.ReadStored(ctx, s) })
		return submit.Result{}, cmp.Or(err, submit.ErrNotEnded)
	})
}

// Follow delivers items until the task has finished. If maxIdle is not 0, it also returns after that time without an item.
func (r *StreamReader) Follow(ctx context.Context, maxIdle time.Duration, deliver func(stream.Item) error) error {
	if maxIdle == 0 {
		return r.read(ctx, deliver, func() (submit.Result, error) { return r.follow(ctx) })
	}
	active, stop := context.WithCancel(ctx)
	defer stop()
	idle := time.AfterFunc(maxIdle, stop)
	defer idle.Stop()
	deliverAndExtend := func(item stream.Item) error {
		idle.Reset(maxIdle)
		return deliver(item)
	}
	return r.read(ctx, deliverAndExtend, func() (submit.Result, error) {
		result, err := r.follow(active)
		if err != nil && active.Err() != nil && ctx.Err() == nil {
			err = submit.ErrNotEnded
		}
		return result, err
	})
}

var errReaderStopped = errors.New("the reader has stopped")

// read calls readUnfinished if the task is unfinished. If the task has finished after that, it delivers the last items.
func (r *StreamReader) read(ctx context.Context, deliver func(stream.Item) error, readUnfinished func() (submit.Result, error)) error {
	var deliverErr error
	r.reader.Deliver = func(item stream.Item) error {
		if deliverErr = deliver(item); deliverErr != nil {
			return errReaderStopped // The callback's own error might look temporary.
		}
		return nil
	}
	defer func() { r.reader.Deliver = nil }() // The callback can refer to large buffers.

	result, err := r.d.Result(ctx, r.ref)
	if errors.Is(err, submit.ErrNotEnded) {
		r.isFollowed = true
		result, err = readUnfinished()
	}
	if err == nil {
		err = r.finish(ctx, result)
	}
	switch {
	case deliverErr != nil:
		return deliverErr
	case errors.Is(err, streams.ErrCursor):
		return InvalidError(fmt.Sprintf("%s: %v", r.ref.ID, err))
	default:
		return err
	}
}

// finish delivers the remaining items of a finished task.
func (r *StreamReader) finish(ctx context.Context, result submit.Result) error {
	reader := &r.reader
	// The sweeper deletes no head of an unfinished task, so a follower knows if the task has emitted nothing.
	hadNone := r.isFollowed && reader.Position == 0
	reader.LastAttempt, reader.Ended = result.Attempts, result.Ended
	err := r.d.withSession(ctx, func(s *coordinator.Session) error { return reader.Finish(ctx, s, hadNone) })
	if err != nil || reader.HasDeliveredGap() || !warning.Has(result.Last, warning.StreamItem) {
		return err
	}
	if r.isResumed { // The warning's gap may precede the cursor.
		all := &streams.Reader{Task: reader.Task, Deliver: func(stream.Item) error { return nil }}
		err := r.d.withSession(ctx, func(s *coordinator.Session) error { return all.Finish(ctx, s, false) })
		if err != nil || all.HasDeliveredGap() {
			return err
		}
	}
	return reader.Deliver(stream.GapAt(reader.Position)) // A worker of 1.6.0 has failed to store the gap too.
}

// follow returns when the task has finished.
func (r *StreamReader) follow(ctx context.Context) (submit.Result, error) {
	defer parent.Lend(ctx)()
	var waiting sync.WaitGroup
	defer waiting.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var result submit.Result
	var waitErr error
	finished := make(chan struct{})
	waiting.Go(func() {
		defer close(finished)
		result, waitErr = r.d.Wait(ctx, r.ref)
	})
	err := r.d.withSession(ctx, func(s *coordinator.Session) error {
		if err := s.Sync(ctx, "/"); err != nil { // The cursor may come from a server that is ahead.
			return err
		}
		return r.reader.Follow(ctx, s, finished)
	})
	if err != nil {
		return submit.Result{}, err
	}
	return result, waitErr
}
