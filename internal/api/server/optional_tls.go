package server

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"io"
	"net"
)

// While a master is stopped, another account can listen on its loopback port. A plain port therefore also accepts TLS,
// from the clients that have received the master's certificate as a pin. Browsers and curl use plain HTTP.

// Pin returns the PEM text with which a client verifies a [Config].Pinned certificate. It returns "" for nil.
func Pin(cert *tls.Certificate) string {
	if cert == nil {
		return ""
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}))
}

// An optionalTLSListener accepts both plain and TLS connections.
type optionalTLSListener struct {
	net.Listener
	tls *tls.Config
}

func (l optionalTLSListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &optionalTLSConn{Conn: conn, stream: conn, undecided: l.tls}, nil
}

// An optionalTLSConn switches to TLS if its first read returns the start of a handshake. That read must finish before
// the first write begins.
type optionalTLSConn struct {
	net.Conn
	stream    io.ReadWriter
	undecided *tls.Config // nil once data has arrived
}

func (c *optionalTLSConn) Read(b []byte) (int, error) {
	const handshakeRecord = 22
	n, err := c.stream.Read(b)
	cfg := c.undecided
	if cfg == nil || n == 0 {
		return n, err
	}
	if c.undecided = nil; b[0] != handshakeRecord {
		return n, err
	}
	c.stream = tls.Server(replayingConn{c.Conn, io.MultiReader(bytes.NewReader(bytes.Clone(b[:n])), c.Conn)}, cfg)
	return c.stream.Read(b)
}

func (c *optionalTLSConn) Write(b []byte) (int, error) { return c.stream.Write(b) }

// ReadFrom lets a plain connection use sendfile(2).
func (c *optionalTLSConn) ReadFrom(r io.Reader) (int64, error) { return io.Copy(c.stream, r) }

// CloseWrite lets package http deliver its response to a request that it has not read completely.
func (c *optionalTLSConn) CloseWrite() error {
	if stream, ok := c.stream.(interface{ CloseWrite() error }); ok {
		return stream.CloseWrite()
	}
	return nil
}

// NetConn returns the underlying connection, like [tls.Conn.NetConn].
func (c *optionalTLSConn) NetConn() net.Conn { return c.Conn }

// A replayingConn returns bytes that have already been read, before the rest of its connection.
type replayingConn struct {
	net.Conn
	in io.Reader
}

func (c replayingConn) Read(b []byte) (int, error) { return c.in.Read(b) }
