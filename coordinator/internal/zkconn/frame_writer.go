package zkconn

import (
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// maxSpareBuffer is the largest write buffer that is kept for reuse.
const maxSpareBuffer = 512 << 10

// yieldTime limits how long flushAfter keeps yielding. Next to CPU-bound goroutines, each yield
// costs a time slice of 10 ms or more.
const yieldTime = 200 * time.Microsecond

// A frameWriter coalesces requests into few writes. Each sender writes its own request along with
// any requests that others have queued. A request therefore needs no goroutine, and many requests
// share one system call.
//
// Senders never block on the network. A temporary goroutine writes whatever the socket does not
// accept immediately, and everything on TLS connections. It ends with the connection at the latest.
type frameWriter struct {
	to      net.Conn
	maxWait func() time.Duration // timeout for one write

	socket *socket.RawTCPConn // set for a plain TCP connection, otherwise nil

	mu      sync.Mutex // protects the fields below
	queued  []byte     // whole frames, not yet written
	spare   []byte     // an empty buffer that is swapped with the queued field
	writing bool       // a write is in progress
	broken  bool       // a write has failed, or the connection is closed
}

func newFrameWriter(to net.Conn, maxWait func() time.Duration) *frameWriter {
	o := &frameWriter{to: to, maxWait: maxWait}
	o.socket, _ = to.(*socket.RawTCPConn)
	return o
}

// send queues a copy of a frame and flushes.
func (o *frameWriter) send(b []byte) {
	o.mu.Lock()
	o.addLocked(b)
	o.mu.Unlock()
	o.flush()
}

// addLocked queues frames for the next flush.
func (o *frameWriter) addLocked(b []byte) {
	if !o.broken {
		o.queued = append(o.queued, b...)
	}
}

// flush writes the queued frames, unless a write is already in progress.
func (o *frameWriter) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.needsFlushLocked() {
		frames := o.takeLocked()
		o.mu.Unlock()
		n := 0
		if o.socket != nil {
			n = o.socket.TryWrite(frames)
		}
		o.mu.Lock()
		if n < len(frames) {
			go o.write(frames, n)
			return
		}
		o.doneLocked(frames)
	}
}

// flushAfter yields at most n times and then flushes. This lets goroutines that are about to send
// share the write.
func (o *frameWriter) flushAfter(n int) {
	for began := time.Now(); n > 0 && o.needsFlush() && time.Since(began) < yieldTime; n-- {
		runtime.Gosched()
	}
	o.flush()
}

func (o *frameWriter) needsFlush() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.needsFlushLocked()
}

func (o *frameWriter) needsFlushLocked() bool { return len(o.queued) > 0 && !o.writing && !o.broken }

// takeLocked removes and returns the queued frames. The caller is the only writer until it calls
// doneLocked.
func (o *frameWriter) takeLocked() []byte {
	frames := o.queued
	o.queued, o.spare, o.writing = o.spare, nil, true
	return frames
}

func (o *frameWriter) doneLocked(frames []byte) {
	o.writing = false
	if cap(frames) <= maxSpareBuffer {
		o.spare = frames[:0]
	}
}

// write writes frames[n:], and then any frames that were queued meanwhile. flush starts it as a
// goroutine.
func (o *frameWriter) write(frames []byte, n int) {
	for {
		_ = o.to.SetWriteDeadline(time.Now().Add(o.maxWait()))
		_, err := o.to.Write(frames[n:])
		if err != nil {
			_ = o.to.Close()
		}
		_ = o.to.SetWriteDeadline(time.Time{}) // an expired deadline would make later TryWrite calls fail
		o.mu.Lock()
		o.broken = o.broken || err != nil
		o.doneLocked(frames)
		if o.broken || len(o.queued) == 0 {
			o.mu.Unlock()
			return
		}
		frames, n = o.takeLocked(), 0
		o.mu.Unlock()
	}
}
