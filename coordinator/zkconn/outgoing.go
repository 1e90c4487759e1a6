package zkconn

import (
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/socket"
)

// keepBuffer is how large an empty buffer may be that is kept for the next requests.
const keepBuffer = 512 << 10

// yieldTime is for how long frames may have waited for company when another yield begins. Beside goroutines that
// compute, each yield takes a time slice of 10 ms or more.
const yieldTime = 200 * time.Microsecond

// outgoing writes requests to a server. Whoever has one writes it, and what others have added
// meanwhile: so a request costs no goroutine, and many cost one system call.
//
// What the socket does not take at once, and all that goes through TLS, is written by a goroutine of its
// own, which ends with the connection at the latest: nobody who sends a request waits for the network.
type outgoing struct {
	to      net.Conn
	maxWait func() time.Duration // for one write

	socket *socket.Conn // of a plain TCP connection, else nil

	mu      sync.Mutex // protects the fields below
	waiting []byte     // whole frames
	spare   []byte     // empty; waiting and spare take turns
	writing bool       // somebody writes
	broken  bool       // a write has failed, or the connection is closed
}

func newOutgoing(to net.Conn, maxWait func() time.Duration) *outgoing {
	o := &outgoing{to: to, maxWait: maxWait}
	o.socket, _ = to.(*socket.Conn)
	return o
}

// send has a frame written, after those before it. It keeps no part of b.
func (o *outgoing) send(b []byte) {
	o.mu.Lock()
	o.addLocked(b)
	o.mu.Unlock()
	o.flush()
}

// addLocked adds frames to what the next flush writes.
func (o *outgoing) addLocked(b []byte) {
	if !o.broken {
		o.waiting = append(o.waiting, b...)
	}
}

// flush has all written that waits, unless somebody else is at it.
func (o *outgoing) flush() {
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

// flushAfter yields at most n times, and then flushes: goroutines that are about to send add their frames, and all go
// in one write.
func (o *outgoing) flushAfter(n int) {
	for began := time.Now(); n > 0 && o.needsFlush() && time.Since(began) < yieldTime; n-- {
		runtime.Gosched()
	}
	o.flush()
}

func (o *outgoing) needsFlush() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.needsFlushLocked()
}

func (o *outgoing) needsFlushLocked() bool { return len(o.waiting) > 0 && !o.writing && !o.broken }

// takeLocked returns what waits. Until doneLocked, nobody else writes.
func (o *outgoing) takeLocked() []byte {
	frames := o.waiting
	o.waiting, o.spare, o.writing = o.spare, nil, true
	return frames
}

func (o *outgoing) doneLocked(frames []byte) {
	o.writing = false
	if cap(frames) <= keepBuffer {
		o.spare = frames[:0]
	}
}

// write writes frames from n on, and what has come meanwhile. Started by flush.
func (o *outgoing) write(frames []byte, n int) {
	for {
		_ = o.to.SetWriteDeadline(time.Now().Add(o.maxWait()))
		_, err := o.to.Write(frames[n:])
		if err != nil {
			_ = o.to.Close()
		}
		_ = o.to.SetWriteDeadline(time.Time{}) // which TryWrite would meet
		o.mu.Lock()
		o.broken = o.broken || err != nil
		o.doneLocked(frames)
		if o.broken || len(o.waiting) == 0 {
			o.mu.Unlock()
			return
		}
		frames, n = o.takeLocked(), 0
		o.mu.Unlock()
	}
}
