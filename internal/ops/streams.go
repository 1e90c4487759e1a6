package ops

import (
	"context"
	"errors"
	"fmt"
	"sync"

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
	position, err := stream.ParseCursor(after)
	if err != nil {
		return InvalidError(err.Error())
	}
	var deliverErr error
	reader := &streams.Reader{Task: id, Position: position, Deliver: func(item stream.Item) error {
		if deliverErr = deliver(item); deliverErr != nil {
			return errReaderStopped // The callback's own error might look temporary.
		}
		return nil
	}}
	switch err := d.readStream(ctx, reader); {
	case deliverErr != nil:
		return deliverErr
	case errors.Is(err, streams.ErrCursor):
		return InvalidError(fmt.Sprintf("%s: %v", id, err))
	default:
		return err
	}
}

var errReaderStopped = errors.New("the reader has stopped")

func (d Direct) readStream(ctx context.Context, reader *streams.Reader) error {
	isResumed := reader.Position > 0
	result, err := d.Result(ctx, Ref{ID: reader.Task})
	isFollowed := errors.Is(err, submit.ErrNotEnded)
	if isFollowed {
		result, err = d.followStream(ctx, reader)
	}
	if err != nil {
		return err
	}
	// The sweeper deletes no head of an unfinished task, so a follower knows if the task has emitted nothing.
	hadNone := isFollowed && reader.Position == 0
	reader.LastAttempt = result.Attempts
	err = d.withSession(ctx, func(s *coordinator.Session) error { return reader.Finish(ctx, s, hadNone) })
	if err != nil || reader.HasDeliveredGap() || !warning.Has(result.Last, warning.StreamItem) {
		return err
	}
	if isResumed { // The warning's gap may precede the cursor.
		all := &streams.Reader{Task: reader.Task, Deliver: func(stream.Item) error { return nil }}
		err := d.withSession(ctx, func(s *coordinator.Session) error { return all.Finish(ctx, s, false) })
		if err != nil || all.HasDeliveredGap() {
			return err
		}
	}
	return reader.Deliver(stream.GapAt(reader.Position)) // A worker of 1.6.0 has failed to store the gap too.
}

// followStream returns when the task has finished.
func (d Direct) followStream(ctx context.Context, reader *streams.Reader) (submit.Result, error) {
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
		result, waitErr = d.Wait(ctx, Ref{ID: reader.Task})
	})
	err := d.withSession(ctx, func(s *coordinator.Session) error {
		if err := s.Sync(ctx, "/"); err != nil { // The cursor may come from a server that is ahead.
			return err
		}
		return reader.Follow(ctx, s, finished)
	})
	if err != nil {
		return submit.Result{}, err
	}
	return result, waitErr
}
