package difftest

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A Server holds the addresses of a server under test.
type Server struct {
	Addr string // plaintext address, as "host:port"

	// Secure is the TLS address, or "" if the server has none. A server with TLS must have
	// [SuperPerson] as its superuser. The TLS field returns the client configuration for the named
	// [Person], or a configuration without a certificate for [Nobody].
	Secure string
	TLS    func(person string) *tls.Config
}

// Nobody is the pseudo-[Person] that connects over TLS without a client certificate.
const Nobody = "nobody"

// SuperPerson is the name of the [Person] that is the superuser.
const SuperPerson = "root"

// dial connects over TLS as the named [Person]. If the name is empty, it connects without TLS.
func (s Server) dial(person string) (*conn, error) {
	dialer := &net.Dialer{Timeout: replyTimeout}
	if person == "" {
		nc, err := dialer.Dial("tcp", s.Addr)
		if err != nil {
			return nil, fmt.Errorf("difftest: connect: %w", err)
		}
		return &conn{nc: nc}, nil
	}
	nc, err := tls.DialWithDialer(dialer, "tcp", s.Secure, s.TLS(person))
	if err != nil {
		return nil, fmt.Errorf("difftest: connect as %s: %w", person, err)
	}
	nc.SetDeadline(time.Time{})
	return &conn{nc: nc}, nil
}

// janitorPerson returns the name of the [Person] that the janitor connects as: the superuser if the
// server has TLS, and otherwise "".
func (s Server) janitorPerson() string {
	if s.Secure == "" {
		return ""
	}
	return SuperPerson
}

// A Person is a client with a certificate.
type Person struct {
	Name    string
	Subject pkix.RDNSequence // the certificate's subject
	ID      string           // the subject as it appears in an x509 ACL
}

// People lists the test identities. Their names cover the hard cases: multi-valued RDNs, escaped
// characters, and attributes without a keyword.
var People = []Person{
	{Name: "ann", Subject: pkix.RDNSequence{{{Type: commonName, Value: "ann"}}}, ID: "CN=ann"},
	{Name: "bob", ID: `CN=bob+UID=b7,OU=ops,O=Example\, Inc.,C=DE`, Subject: pkix.RDNSequence{
		{{Type: country, Value: "DE"}}, {{Type: organization, Value: "Example, Inc."}}, {{Type: unit, Value: "ops"}},
		{{Type: commonName, Value: "bob"}, {Type: userID, Value: "b7"}},
	}},
	{Name: "odd", ID: `1.2.840.113549.1.9.1=#16036f4078,CN=\ \ \#ö\"\ \ `, Subject: pkix.RDNSequence{
		{{Type: commonName, Value: `  #ö"  `}},
		{{Type: email, Value: asn1.RawValue{Tag: asn1.TagIA5String, Bytes: []byte("o@x")}}},
	}},
	{Name: SuperPerson, Subject: pkix.RDNSequence{{{Type: commonName, Value: "root"}}}, ID: "CN=root"},
}

var (
	commonName   = asn1.ObjectIdentifier{2, 5, 4, 3}
	country      = asn1.ObjectIdentifier{2, 5, 4, 6}
	organization = asn1.ObjectIdentifier{2, 5, 4, 10}
	unit         = asn1.ObjectIdentifier{2, 5, 4, 11}
	userID       = asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 1}
	email        = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
)

// replyTimeout limits the wait for a server's reply. Each request that is never answered costs this
// much time, so such requests must be rare in a stream.
const replyTimeout = 20 * time.Second

// maxReply is the maximum reply size. It is large enough to list the children of the root.
const maxReply = 64 << 20

// A conn is one connection to a server under test.
type conn struct {
	nc    net.Conn
	ended string // why no more frames can be read; "" while the connection is usable
}

// write sends b. It ignores errors, because the next read detects a closed connection.
func (c *conn) write(b []byte) {
	c.nc.SetWriteDeadline(time.Now().Add(replyTimeout))
	c.nc.Write(b)
}

// read returns the next frame. On a timeout or disconnect, it sets c.ended and returns false.
func (c *conn) read() ([]byte, bool) {
	if c.ended != "" {
		return nil, false
	}
	c.nc.SetReadDeadline(time.Now().Add(replyTimeout))
	b, err := wire.ReadFrame(c.nc, nil, maxReply)
	switch {
	case err == nil:
		return slices.Clip(b), true
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.ended = "silent"
	default:
		c.ended = "closed"
	}
	return nil, false
}

func (c *conn) close() { c.nc.Close() }

// handshake sends q, followed by the bytes in the junk parameter. It returns the response and any
// trailing bytes, or false if no valid response arrived.
func (c *conn) handshake(q *wire.ConnectRequest, junk []byte) (*wire.ConnectResponse, []byte, bool) {
	b, start := wire.BeginFrame(nil)
	b = q.Append(b)
	c.write(wire.EndFrame(append(b, junk...), start))
	b, ok := c.read()
	if !ok {
		return nil, nil, false
	}
	var r wire.ConnectResponse
	d := wire.NewDecoder(b)
	r.Decode(&d)
	return &r, d.Rest(), d.Err() == nil
}
