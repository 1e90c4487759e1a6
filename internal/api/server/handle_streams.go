package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/submit"
)

func (s *Server) routeStreams() {
	handleDownload(s, api.ReadStream, (*call).readStream)
	handle(s, api.AppendStreamItems, func(c *call, ctx context.Context, in api.Named[api.StreamItems]) (api.None, error) {
		return acknowledge(s.remoteWorkers.AppendItems(ctx, c.asWorker(), in.Name, in.Body))
	})
}

// maxStreamIdle is how long a busy server follows a stream without an item, before it parks the request again.
const maxStreamIdle = 2 * time.Second

// readStream writes server-sent events in the same form as [call.listEvents]. It may park the request instead of waiting.
func (c *call) readStream(ctx context.Context, in api.StreamQuery) (err error) {
	if c.parked == nil {
		if c.reader, err = c.queue.OpenStream(in.ID, cmp.Or(in.LastID, in.After)); err != nil {
			return err
		}
	}
	mayPark := c.mayPark()
	return c.sendLive(eventKeepAlive, func(w *liveWriter) (err error) {
		if c.parked == nil {
			if _, err := io.WriteString(w, "retry: 1000\n\n"); err != nil {
				return err
			}
		}
		deliver := func(item stream.Item) error { return writeEvent(w, "id", item.Cursor, item) }
		if mayPark {
			err = c.readUntilIdle(ctx, deliver)
		} else {
			err = c.reader.Follow(ctx, 0, deliver)
		}
		if errors.Is(err, submit.ErrNotEnded) && ctx.Err() == nil {
			return &parkRequest{task: in.ID, reader: c.reader, keepAlive: eventKeepAlive}
		}
		if err != nil {
			return writeEvent(w, "event", api.EventError, c.problem(ctx, cmp.Or(context.Cause(ctx), err)))
		}
		return writeEvent(w, "event", api.EventEnd, api.None{})
	})
}

// readUntilIdle delivers the stored items. If they are new to a parked request, the task is emitting, and
// readUntilIdle follows it. A wake-up for each item would cost more time.
func (c *call) readUntilIdle(ctx context.Context, deliver func(stream.Item) error) error {
	_, before := c.reader.Head()
	done := c.countStarting()
	err := c.reader.ReadStored(ctx, deliver)
	done()
	if _, after := c.reader.Head(); c.parked == nil || after == before || !errors.Is(err, submit.ErrNotEnded) {
		return err
	}
	c.parked.endTurn()
	return c.reader.Follow(ctx, maxStreamIdle, deliver)
}
