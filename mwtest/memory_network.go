package mwtest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"syscall"

	"github.com/mwqueue/mw/zkserver/zktest"
)

// memoryNetwork holds the in-memory listeners of a [Queue]'s workers.
type memoryNetwork struct {
	mu   sync.Mutex // protects open
	open map[string]*memoryListener
}

// A memoryListener is an in-memory listener with a unique address.
type memoryListener struct {
	*zktest.Listener
	name string
}

func (p *memoryListener) Addr() net.Addr { return p }

func (p *memoryListener) Network() string { return "memory" }

func (p *memoryListener) String() string { return p.name }

func (p *memoryNetwork) listen() net.Listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil {
		p.open = make(map[string]*memoryListener)
	}
	l := &memoryListener{zktest.NewListener(), fmt.Sprintf("worker-%d:80", len(p.open)+1)}
	p.open[l.name] = l
	return l
}

func (p *memoryNetwork) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	p.mu.Lock()
	l := p.open[addr]
	p.mu.Unlock()
	if l == nil {
		return nil, &net.OpError{Op: "dial", Net: "memory", Err: syscall.ECONNREFUSED}
	}
	return l.Dial(ctx, network, addr)
}

// client returns an HTTP client that dials only this network. Keep-alives are disabled, because the
// goroutines of idle connections would outlive the test.
func (p *memoryNetwork) client() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: p.dial, DisableKeepAlives: true}}
}
