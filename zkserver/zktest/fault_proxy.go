package zktest

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// A Mode selects how a [Proxy] treats connections and their data.
type Mode int

const (
	// Pass forwards everything.
	Pass Mode = iota

	// Refuse refuses new connections. Existing connections keep working; use [Proxy.Cut] to close
	// them.
	Refuse

	// Silence simulates a network partition or a frozen peer. The proxy still accepts connections,
	// but holds back all data until the mode changes.
	Silence

	// DropReplies forwards requests and drops replies. When the mode changes, connections that lost
	// a reply are closed, because the client could not parse the rest of the stream.
	DropReplies
)

// A Direction is one of the two streams of a connection.
type Direction int

const (
	Requests Direction = iota // from the client to the server
	Replies                   // from the server to the client
)

// A Proxy sits between clients and a server and injects network faults. It starts in mode [Pass].
// It is safe for concurrent use.
type Proxy struct {
	t    testing.TB
	ln   endpoint
	dial func(context.Context) (net.Conn, error)
	wg   sync.WaitGroup // tracks all goroutines of the Proxy

	// ctx is cancelled by Close.
	ctx    context.Context
	cancel context.CancelFunc

	mu       sync.Mutex // protects the fields below
	mode     Mode
	changed  chan struct{} // closed, and replaced, when mode changes
	delay    [2]time.Duration
	rng      *rand.Rand
	cutAfter [2]int // for each Direction, the bytes left until CutAfter triggers, or -1
	links    map[*link]struct{}
}

// An endpoint is a listener that can be reopened. [Listener] and [port] implement it.
type endpoint interface {
	net.Listener
	Reopen() error
}

// NewProxy starts a Proxy for the server at target, on a free loopback port. The Proxy is closed
// when the test ends.
func NewProxy(t testing.TB, target string) *Proxy {
	t.Helper()
	ln, err := openPort()
	if err != nil {
		t.Fatalf("zktest: start proxy: %v", err)
	}
	p := newProxy(t, ln, func(ctx context.Context) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "tcp", target)
	})
	t.Cleanup(ln.release)
	t.Cleanup(p.Close)
	return p
}

// NewMemoryProxy returns a Proxy between two in-memory Listeners, for synctest bubbles. Clients
// dial the front Listener, and the server accepts connections on the back Listener. The Proxy is
// closed when the test ends.
func NewMemoryProxy(t testing.TB, front, back *Listener) *Proxy {
	p := newProxy(t, front, func(ctx context.Context) (net.Conn, error) {
		return back.Dial(ctx, "pipe", "")
	})
	t.Cleanup(p.Close)
	return p
}

func newProxy(t testing.TB, ln endpoint, dial func(context.Context) (net.Conn, error)) *Proxy {
	p := &Proxy{
		t:        t,
		ln:       ln,
		dial:     dial,
		changed:  make(chan struct{}),
		rng:      rand.New(rand.NewPCG(1, 1)),
		cutAfter: [2]int{-1, -1},
		links:    map[*link]struct{}{},
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.wg.Go(p.accept)
	return p
}

// Addr returns the address for clients, as "host:port".
func (p *Proxy) Addr() string { return p.ln.Addr().String() }

// Seed seeds the random numbers of [Proxy.SetDelay]. Default: 1.
func (p *Proxy) Seed(seed uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rng = rand.New(rand.NewPCG(seed, seed))
}

// SetMode changes the mode. The new mode also applies to bytes that are being held back.
func (p *Proxy) SetMode(m Mode) {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil || m == p.mode {
		return
	}
	was := p.mode
	p.mode = m
	close(p.changed) // wakes the links that are blocked in waitWhile
	p.changed = make(chan struct{})
	switch {
	case m == Refuse:
		p.ln.Close()
	case was == Refuse:
		if err := p.ln.Reopen(); err != nil {
			p.t.Errorf("zktest: proxy: %v", err)
			return
		}
		p.wg.Go(p.accept)
	}
	for l := range p.links {
		if l.lost && m != DropReplies {
			l.cut()
		}
	}
}

// SetDelay delays every chunk of data by a random time between min and max. Chunks are never
// reordered.
func (p *Proxy) SetDelay(min, max time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = [2]time.Duration{min, max}
}

// Cut closes all current connections. It does not affect new connections.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.cut()
	}
}

// CutAfter forwards n more bytes in direction d, counted across all connections, and then closes
// the connection that carries the next byte. It triggers only once.
func (p *Proxy) CutAfter(d Direction, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cutAfter[d] = n
}

// Conns returns the number of open connections.
func (p *Proxy) Conns() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.links)
}

// Close closes the Proxy and its connections, and returns when its goroutines have ended.
func (p *Proxy) Close() {
	p.mu.Lock()
	p.cancel() // prevents SetMode from reopening the listener
	p.ln.Close()
	p.mu.Unlock()
	p.Cut()
	p.wg.Wait()
}

// accept accepts connections until the listener is closed.
func (p *Proxy) accept() {
	for {
		c, err := p.ln.Accept()
		if err != nil {
			return
		}
		l := newLink(p, c)
		p.mu.Lock()
		p.links[l] = struct{}{}
		p.mu.Unlock()
		if p.ctx.Err() != nil {
			l.cut() // Close may have run before l was registered
		}
		p.wg.Go(l.run)
	}
}

// A link is one proxied connection: a client connection paired with a server connection.
type link struct {
	p *Proxy

	// ctx is cancelled when the link is cut.
	ctx    context.Context
	cancel context.CancelFunc

	lost bool // a reply was dropped; protected by p.mu

	mu    sync.Mutex // protects conns; lock order: p.mu first, then this mutex
	conns []net.Conn // the client connection and, once dialed, the server connection
}

func newLink(p *Proxy, client net.Conn) *link {
	l := &link{p: p, conns: []net.Conn{client}}
	l.ctx, l.cancel = context.WithCancel(p.ctx)
	return l
}

// run dials the server and forwards bytes until the link is cut or either side closes.
func (l *link) run() {
	defer func() {
		l.cut()
		l.p.mu.Lock()
		delete(l.p.links, l)
		l.p.mu.Unlock()
	}()
	if !l.waitWhile(Silence) {
		return
	}
	server, err := l.p.dial(l.ctx)
	if err != nil {
		return
	}
	l.mu.Lock()
	client := l.conns[0]
	l.conns = append(l.conns, server)
	l.mu.Unlock()
	if l.ctx.Err() != nil {
		return // link.cut may have run before the server connection was added
	}
	var wg sync.WaitGroup
	wg.Go(func() { l.pump(Requests, client, server) })
	wg.Go(func() { l.pump(Replies, server, client) })
	wg.Wait()
}

// cut closes the link. It is idempotent and safe to call at any time.
func (l *link) cut() {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		c.Close()
	}
}

// pump forwards bytes in one direction until either side closes, and then cuts the link.
func (l *link) pump(d Direction, from, to net.Conn) {
	defer l.cut()
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		if n > 0 && !l.deliver(d, buf[:n], to) {
			return
		}
		if err != nil {
			return
		}
	}
}

// deliver forwards, delays or drops b according to the proxy's settings. It returns false if the
// link must be closed.
func (l *link) deliver(d Direction, b []byte, to net.Conn) bool {
	if async.Sleep(l.ctx, l.p.randomDelay()) != nil || !l.waitWhile(Silence) {
		return false
	}
	n, last := l.p.admit(l, d, len(b))
	if n > 0 {
		if _, err := to.Write(b[:n]); err != nil {
			return false
		}
	}
	return !last
}

// waitWhile blocks while the proxy is in mode m. It returns false if the link is cut.
func (l *link) waitWhile(m Mode) bool {
	for {
		l.p.mu.Lock()
		mode, changed := l.p.mode, l.p.changed
		l.p.mu.Unlock()
		if mode != m {
			return l.ctx.Err() == nil
		}
		select {
		case <-changed:
		case <-l.ctx.Done():
			return false
		}
	}
}

// randomDelay returns the delay for the next chunk.
func (p *Proxy) randomDelay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	low, high := p.delay[0], p.delay[1]
	if high <= low {
		return low
	}
	return low + time.Duration(p.rng.Int64N(int64(high-low)+1))
}

// admit returns how many of the next n bytes may be forwarded on the link in direction d, and
// whether the link must be closed afterwards.
func (p *Proxy) admit(l *link, d Direction, n int) (pass int, last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if left := p.cutAfter[d]; left >= 0 {
		if n > left {
			p.cutAfter[d] = -1
			n, last = left, true
		} else {
			p.cutAfter[d] -= n
		}
	}
	switch {
	case d == Requests:
	case p.mode == DropReplies:
		l.lost = true
		n = 0
	case l.lost: // the link lost a reply in DropReplies mode, and that mode has ended
		return 0, true
	}
	return n, last
}
