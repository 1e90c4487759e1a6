package faultproxy

import (
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A Transport is an [http.RoundTripper] that loses requests and responses. Set its fields before the first call.
type Transport struct {
	Next http.RoundTripper

	// FaultAt is called for each request except GET and HEAD. It returns nil to forward the request.
	FaultAt func([]Change) *Fault

	isDown atomic.Bool
}

// Disconnect refuses new requests until [Transport.Reconnect].
func (t *Transport) Disconnect() { t.isDown.Store(true) }

// Reconnect accepts requests again.
func (t *Transport) Reconnect() { t.isDown.Store(false) }

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.isDown.Load() {
		closeBody(r)
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	var fault *Fault
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		fault = t.FaultAt([]Change{{r.Method, r.URL.Path}})
	}
	if fault == nil {
		return t.Next.RoundTrip(r)
	}
	if !fault.Applied {
		closeBody(r)
	} else if response, err := t.Next.RoundTrip(r); err == nil {
		_, _ = io.Copy(io.Discard, response.Body) // A stream does its work while it is read.
		response.Body.Close()
		time.Sleep(applyTime)
	}
	if fault.Then != nil {
		fault.Then()
	}
	return nil, io.ErrUnexpectedEOF
}

func closeBody(r *http.Request) {
	if r.Body != nil {
		r.Body.Close()
	}
}

// A Listener can end its connections as the death of its process would.
type Listener struct {
	net.Listener
	accepted sync.Map // a set of net.Conn
}

// Accept implements [net.Listener].
func (l *Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Store(conn, nil)
	}
	return conn, err
}

// Kill closes the listener and all its connections.
func (l *Listener) Kill() {
	l.closeConnections() // first, because a server whose listener fails can still send errors
	l.Close()
	l.closeConnections()
}

func (l *Listener) closeConnections() {
	for conn := range l.accepted.Range {
		conn.(net.Conn).Close()
	}
}
