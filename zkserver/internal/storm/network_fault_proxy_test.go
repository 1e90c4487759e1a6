package storm

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// A wire is a simulated one-way network link between two nodes. It can be cut or delayed.
type wire struct {
	mu      sync.Mutex // protects the fields below
	cut     bool
	delay   time.Duration
	changed chan struct{} // closed and replaced on every change
}

func newWire() *wire { return &wire{changed: make(chan struct{})} }

// set cuts or restores the wire and sets its delay. As with TCP, data that was sent during a cut
// arrives after the wire is restored.
func (w *wire) set(cut bool, delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut, w.delay = cut, delay
	close(w.changed)
	w.changed = make(chan struct{})
}

// pass blocks for the wire's delay, and then until the wire is not cut. It returns false if ctx is
// done.
func (w *wire) pass(ctx context.Context) bool {
	w.mu.Lock()
	delay := w.delay
	w.mu.Unlock()
	if async.Sleep(ctx, delay) != nil {
		return false
	}
	for {
		w.mu.Lock()
		cut, changed := w.cut, w.changed
		w.mu.Unlock()
		if !cut {
			return ctx.Err() == nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// A proxy forwards the connections from one node to another. It applies the faults of one [wire] in
// each direction.
type proxy struct {
	ln            net.Listener
	target        string
	forward, back *wire
	ctx           context.Context
	stop          context.CancelFunc
	all           sync.WaitGroup // tracks the proxy's goroutines

	mu    sync.Mutex // protects conns
	conns map[*net.TCPConn]bool
}

// newProxy starts a proxy for target on a free port. The proxy is closed when the test ends.
func newProxy(t testing.TB, target string, there, back *wire) *proxy {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &proxy{ln: ln, target: target, forward: there, back: back, conns: map[*net.TCPConn]bool{}}
	l.ctx, l.stop = context.WithCancel(context.Background())
	l.all.Go(l.accept)
	t.Cleanup(func() {
		l.stop()
		ln.Close()
		l.reset()
		l.all.Wait()
	})
	return l
}

func (l *proxy) addr() string { return l.ln.Addr().String() }

// reset aborts all connections with a TCP reset.
func (l *proxy) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		c.SetLinger(0)
		c.Close()
	}
}

func (l *proxy) accept() {
	for {
		c, err := l.ln.Accept()
		if err != nil {
			return
		}
		l.all.Go(func() { l.serve(c.(*net.TCPConn)) })
	}
}

// serve connects to the target and forwards data until either side closes.
func (l *proxy) serve(from *net.TCPConn) {
	if !l.track(from) {
		return
	}
	defer l.untrack(from)
	// A TCP handshake needs one packet in each direction.
	if !l.forward.pass(l.ctx) || !l.back.pass(l.ctx) {
		return
	}
	d := net.Dialer{Timeout: 10 * time.Second}
	c, err := d.DialContext(l.ctx, "tcp", l.target)
	if err != nil {
		from.SetLinger(0)
		return
	}
	to := c.(*net.TCPConn)
	if !l.track(to) {
		return
	}
	defer l.untrack(to)
	var route sync.WaitGroup
	route.Go(func() { l.pump(l.forward, from, to) })
	l.pump(l.back, to, from)
	route.Wait()
}

// pump forwards data in one direction. At EOF it half-closes the destination, and on an error it
// closes both connections. A cut or delayed wire holds back the close, just as it holds back data.
func (l *proxy) pump(w *wire, from, to *net.TCPConn) {
	b := make([]byte, 64<<10)
	for {
		n, err := from.Read(b)
		if n > 0 && w.pass(l.ctx) {
			_, failed := to.Write(b[:n])
			err = errors.Join(err, failed)
		}
		if err != nil || l.ctx.Err() != nil {
			if w.pass(l.ctx) && err == io.EOF {
				to.CloseWrite()
				return
			}
			to.Close()
			from.Close()
			return
		}
	}
}

func (l *proxy) track(c *net.TCPConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		c.Close()
		return false
	}
	l.conns[c] = true
	return true
}

func (l *proxy) untrack(c *net.TCPConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
	c.Close()
}
