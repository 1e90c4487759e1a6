package server

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/submit"
)

func (s *Server) routeEvents() {
	handleDownload(s, api.ListEvents, func(c *call, ctx context.Context, in api.EventQuery) error {
		return c.sendLive(eventKeepAlive, func(w *liveWriter) error { return c.listEvents(ctx, in, w) })
	})
}

// listEvents writes server-sent events; see the HTML Standard, section 9.2. Queue events have no
// event name, so that an EventSource passes all of them to its onmessage handler.
func (c *call) listEvents(ctx context.Context, in api.EventQuery, w *liveWriter) error {
	since, err := parseSince(cmp.Or(in.LastID, in.Since))
	if err != nil {
		return err
	}
	// Send an ID immediately, so that a client misses nothing if it reconnects before the first event.
	if _, err := fmt.Fprintf(w, "retry: 1000\nid: %s\n\n", since); err != nil {
		return err
	}
	for e, err := range c.queue.Events(ctx, since, in.Follow == nil || *in.Follow) {
		if err != nil {
			return writeEvent(w, "event", api.EventError, c.problem(ctx, err))
		}
		if e.Task != "" && e.Error != "" && !c.mayReadTask(ctx, e.Task) {
			e.Error = ""
		}
		if err := writeEvent(w, "id", e.Cursor.String(), api.Event{Event: e, Cursor: e.Cursor.String()}); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return writeEvent(w, "event", api.EventError, c.problem(ctx, ctx.Err()))
	}
	return writeEvent(w, "event", api.EventEnd, api.None{})
}

// writeEvent writes a server-sent event with one field besides its data.
func writeEvent(w *liveWriter, field, value string, data any) error {
	line, err := encodeLine(data)
	if err == nil {
		_, err = fmt.Fprintf(w, "%s: %s\ndata: %s\n", field, value, line)
	}
	return err
}

func parseSince(text string) (submit.Cursor, error) {
	if cursor, err := submit.ParseCursor(text); err == nil {
		return cursor, nil
	}
	at, err := notation.FilterTime(cmp.Or(text, "0"), time.Now().UTC())
	if err != nil {
		return submit.Cursor{}, invalidf("%.60q is neither an event's ID, a time nor a duration such as 10m", text)
	}
	return submit.CursorAt(at), nil
}
