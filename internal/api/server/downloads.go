package server

import (
	"context"
	"io"
	"net"
	"net/http"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/submit"
)

// maxBufferedDownload is the size up to which content of unknown length is kept in memory. Larger content is
// produced twice.
const maxBufferedDownload = 4 << 20

// handleDownload registers a route that responds with bytes. The serve function must respond through
// [call.sendContent] or [call.sendLive], so that the client cannot mistake a part for the whole.
func handleDownload[In any](s *Server, route api.Download[In], serve func(*call, context.Context, In) error) {
	register(s, api.Operation{Route: api.Route(route)}, func(ctx context.Context, c *call, in In) error {
		c.w.Header().Set("Content-Type", route.Media)
		return serve(c, ctx, in)
	})
}

func (c *call) sendContent(content blob.Download) error { return blob.ServeDownload(c.w, c.r, content) }

// sendMeasured sends content whose size is not recorded. See [blob.MeasureDownload].
func (c *call) sendMeasured(write func(io.Writer) error) error {
	content, err := blob.MeasureDownload(write, func(size int64) bool {
		return size <= maxBufferedDownload && c.reserveResponseTotal(2*size) == nil
	})
	if err != nil {
		return err
	}
	return c.sendContent(content)
}

// attemptTag returns the ETag of something that a finished attempt has produced. The time distinguishes tasks
// that have the same ID before and after a restore.
func attemptTag(r submit.Result, what ...any) string {
	return blob.EntityTag(r.ID, r.Attempts, r.Last.Worker, r.Last.Started.UnixMilli(), what)
}

// sendLive sends a response that has no length, because it is produced over time. After an error within the
// body, it aborts the connection.
//
// In HTTP/1.0, which nginx uses by default, closing the connection is the regular end of a body. An abort must
// therefore be a TCP reset. The reset is set up in advance, so that it also happens if the master is killed.
// A response that can be parked must mark its end in the body instead.
func (c *call) sendLive(keepAlive string, write func(*liveWriter) error) error {
	var conn *socket.RawTCPConn
	var resets bool
	if c.parked == nil && !c.r.ProtoAtLeast(1, 1) {
		conn, resets = c.r.Context().Value(connectionKey{}).(*socket.RawTCPConn)
	}
	if resets {
		_ = conn.SetLinger(0) // It fails only if the connection is closed.
		defer conn.SetLinger(-1)
	}
	out := newLiveWriter(c.w, c.w.Header().Get("Content-Type"), keepAlive)
	defer out.close()
	err := write(out)
	_, parks := err.(*parkRequest)
	if began := out.close(); err == nil || !began || parks || c.parked != nil {
		return err
	}
	if resets {
		_ = conn.Close() // Otherwise TLS would announce a regular end first.
	}
	panic(http.ErrAbortHandler)
}

// connectionKey is the context key of a request's connection, without TLS.
type connectionKey struct{}

func withConnection(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := conn.(interface{ NetConn() net.Conn }); ok {
		conn = c.NetConn()
	}
	return context.WithValue(ctx, connectionKey{}, conn)
}
