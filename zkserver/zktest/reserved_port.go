package zktest

import (
	"fmt"
	"net"
	"sync"
	"syscall"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// A port is a loopback TCP listener that keeps its port reserved while it is closed. Between Close
// and Reopen, connections are refused and no other process can take the port.
type port struct {
	addr *net.TCPAddr

	mu   sync.Mutex // protects the fields below
	ln   net.Listener
	hold int // bound, non-listening socket that reserves the port, or -1
}

// openPort listens on a free port.
func openPort() (*port, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	return &port{addr: ln.Addr().(*net.TCPAddr), ln: ln, hold: -1}, nil
}

func (p *port) Addr() net.Addr { return p.addr }

// Accept waits for a connection. It returns net.ErrClosed after Close.
func (p *port) Accept() (net.Conn, error) {
	p.mu.Lock()
	ln := p.ln
	p.mu.Unlock()
	if ln == nil {
		return nil, net.ErrClosed
	}
	return ln.Accept()
}

// Close stops listening but keeps the port reserved.
func (p *port) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ln == nil {
		return net.ErrClosed
	}
	err := p.ln.Close()
	p.ln = nil
	p.hold, _, _ = socket.ReservePort(p.addr.Port) // best effort: on failure, the port is not reserved
	return err
}

// Reopen listens again.
func (p *port) Reopen() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ln != nil {
		return nil
	}
	p.releaseLocked()
	ln, err := net.Listen("tcp", p.addr.String())
	if err != nil {
		return fmt.Errorf("listen on %s again: %w", p.addr, err)
	}
	p.ln = ln
	return nil
}

// release stops listening and frees the port.
func (p *port) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ln != nil {
		p.ln.Close()
		p.ln = nil
	}
	p.releaseLocked()
}

func (p *port) releaseLocked() {
	if p.hold >= 0 {
		syscall.Close(p.hold)
		p.hold = -1
	}
}
