package certs

import (
	"errors"
	"net"
)

// tlsRecord is the first byte of a TLS handshake. It is unambiguous: no four-letter command, such
// as "ruok", starts with this byte, and neither does the length prefix of a valid first frame.
const tlsRecord = 0x16

// SniffTLS reads the first byte of a connection to detect whether the peer uses TLS. The returned
// connection replays that byte.
func SniffTLS(nc net.Conn) (conn net.Conn, isTLS bool, err error) {
	first := make([]byte, 1)
	n, err := nc.Read(first)
	return &peekedConn{Conn: nc, first: first[:n]}, n > 0 && first[0] == tlsRecord, err
}

// A peekedConn is a connection whose first bytes have already been read.
type peekedConn struct {
	net.Conn
	first []byte
}

// Read returns the peeked bytes before it reads from the connection.
func (s *peekedConn) Read(p []byte) (int, error) {
	if len(s.first) > 0 {
		n := copy(p, s.first)
		s.first = s.first[n:]
		return n, nil
	}
	return s.Conn.Read(p)
}

// CloseWrite half-closes the connection, if the underlying connection supports that.
func (s *peekedConn) CloseWrite() error {
	if half, ok := s.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
