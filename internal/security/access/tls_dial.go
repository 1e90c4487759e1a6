package access

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// Dial opens a TLS connection, and verifies that the peer has a server certificate from the file's
// authority. For a [Digest] file, it opens a plain connection.
func (f *File) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if f.Identity != X509 {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	if err := f.CheckTime(time.Now()); err != nil {
		return nil, err
	}
	cfg := f.TLS()
	var err error
	if cfg.ServerName, _, err = net.SplitHostPort(addr); err != nil {
		return nil, err
	}
	nc, err := Connect(ctx, network, addr, cfg)
	if err != nil {
		return nil, wrapFileError(f.path, err)
	}
	return tlsConn{Conn: nc, file: f.path}, nil
}

// CheckTime returns an error that wraps [ErrExpired] if the file's certificate has expired at the
// given time.
func (f *File) CheckTime(now time.Time) error {
	if f.Expires.IsZero() || now.Before(f.Expires) {
		return nil
	}
	return &FileError{Path: f.path, Err: fmt.Errorf("%w on %s", ErrExpired, f.Expires.UTC().Format(time.DateOnly))}
}

// TLS returns the client TLS configuration for an [X509] file. It accepts any server certificate
// from the file's authority, regardless of the host name.
func (f *File) TLS() *tls.Config {
	own := tls.Certificate{PrivateKey: f.key, Leaf: f.certs[0]}
	for _, c := range f.certs {
		own.Certificate = append(own.Certificate, c.Raw)
	}
	return &tls.Config{
		// Always send the client certificate, even if its CA is not one that the server asks for.
		// The server then rejects the certificate with a specific TLS alert.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil },
		InsecureSkipVerify:   true, // NB: VerifyConnection checks everything except the host name
		VerifyConnection:     func(s tls.ConnectionState) error { return f.checkServer(s.PeerCertificates) },
	}
}

func (f *File) checkServer(presented []*x509.Certificate) error {
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	for _, root := range f.roots {
		options.Roots.AddCert(root)
	}
	for _, c := range presented[1:] {
		options.Intermediates.AddCert(c)
	}
	_, err := presented[0].Verify(options)
	if err == nil && presented[0].Subject.CommonName == apiCommonName {
		err = errors.New("this is the HTTP API of a master, not a coordination server; use --url")
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("%w: %w", ErrStranger, err)
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: presented, Err: err}
	}
	return nil
}

// These errors explain why a TLS connection failed.
var (
	ErrNoTLS    = errors.New("the server does not speak TLS")
	ErrRefused  = errors.New("the server refuses the client's certificate")
	ErrStranger = errors.New("the server's certificate comes from another authority")
	ErrExpired  = errors.New("this file has expired")
)

// A FileError is a connection error that may be caused by the access file at Path.
type FileError struct {
	Path string
	Err  error
}

func (e *FileError) Error() string { return "access: " + e.Path + ": " + e.Err.Error() }

func (e *FileError) Unwrap() error { return e.Err }

// Connect opens a TLS connection. Its errors wrap [ErrNoTLS] or [ErrRefused] where those apply.
// ErrRefused can also come from the connection's first Read.
func Connect(ctx context.Context, network, addr string, cfg *tls.Config) (net.Conn, error) {
	nc, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(socket.WrapTCPInDaemon(nc), cfg)
	if err := secure.HandshakeContext(ctx); err != nil {
		nc.Close()
		if _, ok := errors.AsType[tls.RecordHeaderError](err); ok || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
			return nil, fmt.Errorf("%w: %w", ErrNoTLS, err)
		}
		return nil, wrapRefusal(err)
	}
	return tlsConn{Conn: secure}, nil
}

// refusalAlerts lists the TLS alerts with which a server rejects a client certificate (RFC 8446,
// section 6.2).
var refusalAlerts = []tls.AlertError{42, 43, 44, 45, 46, 48, 49, 116}

// wrapRefusal wraps err with ErrRefused if it is one of refusalAlerts. It compares error texts,
// because crypto/tls uses an unexported type for alerts received over TCP.
func wrapRefusal(err error) error {
	if errors.Is(err, ErrRefused) {
		return err
	}
	op, ok := errors.AsType[*net.OpError](err)
	if ok && op.Op == "remote error" && slices.ContainsFunc(refusalAlerts, func(a tls.AlertError) bool { return a.Error() == op.Err.Error() }) {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return err
}

// A tlsConn adds ErrRefused to read errors. In TLS 1.3, the server's rejection of a client
// certificate arrives only with the first read.
type tlsConn struct {
	net.Conn
	file string // path of the access file in use, or ""
}

func (c tlsConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		err = wrapFileError(c.file, wrapRefusal(err))
	}
	return n, err
}

// wrapFileError wraps err in a [FileError] if the access file may be its cause.
func wrapFileError(path string, err error) error {
	_, bad := errors.AsType[*tls.CertificateVerificationError](err)
	if path != "" && (bad || errors.Is(err, ErrNoTLS) || errors.Is(err, ErrRefused) || errors.Is(err, ErrStranger) || errors.Is(err, ErrExpired)) {
		return &FileError{Path: path, Err: err}
	}
	return err
}
