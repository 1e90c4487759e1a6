package server

import (
	"net/http"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/api"
)

// flushDelay is how long written data may wait for more data before it is sent.
const flushDelay = 2 * time.Millisecond

// These texts keep a silent response alive.
const (
	frameKeepAlive = "\n"    // between JSON frames
	eventKeepAlive = ":\n\n" // between server-sent events
)

// A liveWriter writes a response that is produced over time. It sends the header with the first
// data, so an earlier error can still set the status. It is safe for concurrent use.
type liveWriter struct {
	w     http.ResponseWriter
	media string

	// mu protects the fields below. It is held during writes, which must not interleave.
	mu        sync.Mutex
	keepAlive string      // written after api.KeepAliveInterval of silence, unless it is empty
	timer     *time.Timer // flushes or writes the keep-alive text
	began     bool        // the header has been written
	unflushed bool
	closed    bool
}

func newLiveWriter(w http.ResponseWriter, media, keepAlive string) *liveWriter {
	l := &liveWriter{w: w, media: media, keepAlive: keepAlive}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timer = time.AfterFunc(api.KeepAliveInterval, l.tick)
	return l
}

func (l *liveWriter) Write(data []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.writeLocked(data)
}

func (l *liveWriter) writeLocked(data []byte) (int, error) {
	if !l.began {
		l.began = true
		l.w.Header().Set("Content-Type", l.media)
		l.w.Header().Set("X-Accel-Buffering", "no") // Otherwise nginx buffers the response.
		l.w.WriteHeader(http.StatusOK)
	}
	if !l.unflushed && !l.closed {
		l.unflushed = true
		l.timer.Reset(flushDelay)
	}
	return l.w.Write(data)
}

// begin sends the header, unless it has been sent.
func (l *liveWriter) begin() { _, _ = l.Write(nil) }

func (l *liveWriter) writeJSON(v any) error {
	line, err := encodeLine(v)
	if err == nil {
		_, err = l.Write(line)
	}
	return err
}

func (l *liveWriter) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || !l.unflushed && l.keepAlive == "" {
		return
	}
	if !l.unflushed {
		_, _ = l.writeLocked([]byte(l.keepAlive)) // A failed write cancels the request's context.
	}
	l.flushLocked()
	l.timer.Reset(api.KeepAliveInterval)
}

// flush sends the written data without the usual delay.
func (l *liveWriter) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unflushed {
		l.flushLocked()
	}
}

func (l *liveWriter) flushLocked() {
	l.unflushed = false
	_ = http.NewResponseController(l.w).Flush()
}

// finish is like close, for a handler that is about to return. It does not flush, so a short response takes one write.
func (l *liveWriter) finish() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed, l.unflushed = true, false
	l.timer.Stop()
}

// close flushes and stops the timer, and reports whether the header has been sent. The handler can
// still write afterwards; net/http sends that data when the handler returns.
func (l *liveWriter) close() (began bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unflushed {
		l.flushLocked()
	}
	l.closed = true
	l.timer.Stop()
	return l.began
}
