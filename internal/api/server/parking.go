package server

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/task"
)

// A request that waits inside net/http takes about 60 KB: two goroutines, their stacks and two buffers. A busy
// server therefore parks each wait for a single task, and each idle reader of a task's stream: it takes the connection
// from net/http. When the task may have finished or emitted an item, the handler runs again, and either responds or parks
// again. The connection is closed after the response. The file parking_wakeups.go decides when the handler runs.

const (
	// defaultParkAbove is the number of requests in progress above which waits are parked.
	defaultParkAbove = 128

	// maxResuming limits the parked requests whose handlers run concurrently, because all can wake at the same time.
	maxResuming = 64

	// sweepInterval is the time between checks of the parked connections.
	sweepInterval = api.KeepAliveInterval / 2
)

// A parkRequest is the error with which a handler parks its request.
type parkRequest struct {
	task     task.ID
	deadline time.Time         // zero if the wait has no limit
	reader   *ops.StreamReader // if set, a new item also wakes the request

	keepAlive string // if set, the response has begun, and needs this text while it is silent
}

func (*parkRequest) Error() string { return "the request is parked" }

// mayPark reports whether the handler may return a [parkRequest]. It must be called before the response begins.
func (c *call) mayPark() bool {
	if c.parked != nil {
		return true
	}
	_, canHijack := c.w.(deadlineWriter).ResponseWriter.(http.Hijacker)
	if !canHijack || c.active.Load() <= c.cfg.parkAbove || c.r.Method == http.MethodHead {
		return false
	}
	c.w.Header().Set("Connection", "close")
	return true
}

// A parkingLot holds the parked requests.
type parkingLot struct {
	resuming chan struct{} // a semaphore

	mu      sync.Mutex // protects the fields below
	writers map[*parkedWriter]struct{}
	watched int // the sleepers that have their own goroutines
	polled  []*sleeper
	polling bool            // the goroutine that polls is running
	ctx     context.Context // the parent of all requests; nil unless the server runs
	wg      sync.WaitGroup  // counts the parked requests
}

// open lets requests park until ctx is done. The returned function then waits for the parked requests.
func (l *parkingLot) open(ctx context.Context) (wait func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ctx = ctx
	return func() {
		l.mu.Lock()
		l.ctx = nil
		l.mu.Unlock()
		defer time.AfterFunc(shutdownGrace, func() {
			for _, w := range l.list() {
				w.conn.Close()
			}
		}).Stop()
		l.wg.Wait()
	}
}

// park takes a request from net/http, and reports whether it could. It then owns the call.
func (c *call) park(p *parkRequest, serve func(context.Context) error) bool {
	lot := &c.parking
	lot.mu.Lock()
	defer lot.mu.Unlock()
	if lot.ctx == nil || lot.ctx.Err() != nil {
		return false
	}
	conn, _, err := http.NewResponseController(c.w).Hijack()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithCancelCause(lot.ctx)
	c.parked = &parkedWriter{conn: conn, cancel: cancel, timeout: c.cfg.writeTimeout, chunked: c.r.ProtoAtLeast(1, 1), filler: p.keepAlive, began: p.keepAlive != ""}
	c.w, c.r = c.parked, nil
	c.active.Add(1)
	c.connections.Add(1)
	lot.writers[c.parked] = struct{}{}
	stop := c.grant.OnRevoke(cancel)
	lot.wg.Add(1)
	lot.sleepLocked(&sleeper{call: c, ctx: ctx, serve: serve, stop: stop, request: *p})
	return true
}

// resume runs the handler of a parked request, and releases the semaphore that the caller has acquired. It
// returns nil if the response is complete.
func (c *call) resume(ctx context.Context, serve func(context.Context) error) (again *parkRequest) {
	release := sync.OnceFunc(func() { <-c.parking.resuming })
	defer release()
	c.parked.endTurn = release
	defer time.AfterFunc(time.Second, release).Stop() // A client that reads slowly must not delay the others.
	defer func() {
		if v := recover(); v != nil { // The unterminated response shows the client that it is incomplete.
			c.logPanic("a parked request", v)
		}
	}()
	err := serve(c.withCaller(ctx))
	if again, ok := err.(*parkRequest); ok {
		if ctx.Err() == nil {
			return again
		}
		return nil
	}
	if err != nil {
		c.writeError(ctx, err)
	}
	c.parked.finish()
	return nil
}

func (c *call) unpark() {
	c.parked.cancel(nil)
	c.parked.conn.Close()
	c.release()
	c.active.Add(-1)
	c.connections.Add(-1)
	c.parking.mu.Lock()
	defer c.parking.mu.Unlock()
	delete(c.parking.writers, c.parked)
	c.parking.wg.Done()
}

func (l *parkingLot) list() []*parkedWriter {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.writers))
}

func (l *parkingLot) sweepRegularly(ctx context.Context) {
	for async.Sleep(ctx, sweepInterval) == nil {
		l.sweep()
	}
}

// sweep ends the parked requests whose clients have disconnected, and keeps the parked streams alive.
func (l *parkingLot) sweep() {
	for _, w := range l.list() {
		if hasHungUp(w.conn) {
			w.cancel(context.Canceled)
		} else {
			w.keepAlive()
		}
	}
}

// A parkedWriter writes a response directly to a connection. Only keepAlive may be called concurrently.
type parkedWriter struct {
	conn    net.Conn
	cancel  context.CancelCauseFunc
	timeout time.Duration
	chunked bool   // false for HTTP/1.0, where closing the connection ends the body
	filler  string // see [parkRequest].keepAlive
	header  http.Header
	endTurn func() // lets another parked request resume, although this handler continues

	mu       sync.Mutex // is held during writes, and protects the fields below
	began    bool       // the header has been sent
	finished bool
}

func (w *parkedWriter) Header() http.Header {
	if w.header == nil {
		w.header = make(http.Header)
		setCommonHeaders(w.header)
	}
	return w.header
}

func (w *parkedWriter) WriteHeader(status int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.began {
		return
	}
	w.began = true
	h := w.Header()
	h.Set("Connection", "close")
	h.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	if w.chunked {
		h.Del("Content-Length")
		h.Set("Transfer-Encoding", "chunked")
	}
	text := bytes.NewBufferString(fmt.Sprintf("HTTP/1.1 %d %s\r\n", status, http.StatusText(status)))
	_ = h.Write(text) // Writing to a buffer cannot fail.
	_ = w.sendLocked(append(text.Bytes(), "\r\n"...), w.timeout)
}

func (w *parkedWriter) Write(data []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	w.mu.Lock()
	defer w.mu.Unlock()
	for left := data; len(left) > 0; left = left[min(len(left), writeChunk):] {
		if err := w.sendLocked(w.frame(left[:min(len(left), writeChunk)]), w.timeout); err != nil {
			return len(data) - len(left), err
		}
	}
	return len(data), nil
}

func (w *parkedWriter) frame(data []byte) []byte {
	if !w.chunked {
		return data
	}
	chunk := append(strconv.AppendInt(nil, int64(len(data)), 16), "\r\n"...)
	return append(append(chunk, data...), "\r\n"...)
}

// sendLocked ends the request if the write fails.
func (w *parkedWriter) sendLocked(data []byte, timeout time.Duration) error {
	if w.finished {
		return net.ErrClosed
	}
	err := w.conn.SetWriteDeadline(time.Now().Add(timeout))
	if err == nil {
		_, err = w.conn.Write(data)
	}
	if err != nil {
		w.finished = true
		w.cancel(err)
	}
	return err
}

// keepAlive sends the filler, if the response has one. It does not wait for a client that stopped reading.
func (w *parkedWriter) keepAlive() {
	if w.filler != "" && w.mu.TryLock() {
		defer w.mu.Unlock()
		_ = w.sendLocked(w.frame([]byte(w.filler)), time.Second)
	}
}

// finish ends the body.
func (w *parkedWriter) finish() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.chunked {
		_ = w.sendLocked(w.frame(nil), w.timeout)
	}
	w.finished = true
}

// A pacedListener slows down while many requests are being set up. Otherwise a burst of new waiters would
// take the memory that parking saves.
type pacedListener struct {
	net.Listener
	starting *atomic.Int64
}

const maxStarting = 64

// countStarting counts a request as being set up, until the returned function is called.
func (s *Server) countStarting() (done func()) {
	s.starting.Add(1)
	return func() { s.starting.Add(-1) }
}

func (l pacedListener) Accept() (net.Conn, error) {
	// The delay is bounded, so that idle connections cannot block other clients.
	for i := 0; i < 4 && l.starting.Load() > maxStarting; i++ {
		time.Sleep(time.Millisecond)
	}
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	// Raw system calls do not wake the runtime's monitor thread. In "make bench-python", they save three quarters
	// of the master's context switches per call on an idle queue, and 4 to 18 % of its CPU time.
	return socket.WrapTCP(conn), nil
}
