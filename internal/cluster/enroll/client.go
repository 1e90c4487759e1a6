package enroll

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/security/access"
)

const (
	dialTimeout   = 3 * time.Second
	maxReplyBytes = 1 << 20
)

var errWrongCA = errors.New("the server's CA does not match the hash in the join token")

// Join sends the request to the first available server among the "host:port" addresses. If the request
// has no address, Join uses the local address of its connection.
func Join(ctx context.Context, t Token, servers []string, q JoinRequest) (Grant, error) {
	q.TokenID, q.TokenSecret = t.ID, t.Secret
	pinned := &tls.Config{
		InsecureSkipVerify: true, // NB: VerifyConnection checks everything except the host name
		VerifyConnection:   func(s tls.ConnectionState) error { return verifyPinned(s.PeerCertificates, t.CAHash) },
	}
	return post(ctx, pinned, servers, joinRoute, func(localIP string) any {
		q := q
		if q.Address == "" {
			q.Address = localIP
		}
		return q
	})
}

// verifyPinned checks that the chain belongs to a server, and comes from the CA with the given hash.
func verifyPinned(chain []*x509.Certificate, caHash string) error {
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		if hashOf(c.Raw) == caHash {
			options.Roots.AddCert(c)
		} else {
			options.Intermediates.AddCert(c)
		}
	}
	_, err := chain[0].Verify(options)
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return errWrongCA
	}
	if name := chain[0].Subject.CommonName; err == nil && name != "mw-server" {
		return fmt.Errorf("the certificate is for %q, not for a server", name)
	}
	return err
}

// Renew sends the renewal to the first available server. The host's access file may have expired.
func Renew(ctx context.Context, file *access.File, servers []string, q Renewal) (Grant, error) {
	q.CAHash = CAHashes(file)[0]
	return post(ctx, file.TLS(), servers, renewRoute, func(localIP string) any {
		q.Address = localIP
		return q
	})
}

// Leave takes a temporary host off the cluster's list, unless its worker is still registered.
func Leave(ctx context.Context, file *access.File, servers []string, q Renewal) error {
	_, err := post(ctx, file.TLS(), servers, leaveRoute, func(string) any { return q })
	return err
}

// A bodyFunc returns the request for a connection with the given local address.
type bodyFunc func(localIP string) any

func post(ctx context.Context, cfg *tls.Config, servers []string, route string, body bodyFunc) (Grant, error) {
	var failures []string
	var wrongCA error
	for _, server := range servers {
		g, err := postTo(ctx, cfg, server, route, body)
		if _, isRefusal := errors.AsType[Refusal](err); err == nil || isRefusal || errors.Is(err, ErrRemoved) || errors.Is(err, ErrUnknown) {
			return g, err
		}
		if errors.Is(err, errWrongCA) {
			wrongCA = refusef("%s: %v; the token is for another cluster or predates a rotation, and was not sent", server, err)
		}
		failures = append(failures, fmt.Sprintf("%s (%v)", server, err))
	}
	if wrongCA != nil {
		return Grant{}, wrongCA
	}
	return Grant{}, fmt.Errorf("%w: %s", ErrUnreachable, strings.Join(failures, ", "))
}

func postTo(ctx context.Context, cfg *tls.Config, server, route string, body bodyFunc) (g Grant, err error) {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: cfg}
	conn, err := dialer.DialContext(ctx, "tcp", server)
	if err != nil {
		return g, err
	}
	defer conn.Close()
	localIP, _, _ := net.SplitHostPort(conn.LocalAddr().String())
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+server+route, bytes.NewReader(encode(body(localIP))))
	if err != nil {
		return g, err
	}
	client := http.Client{Timeout: 2 * requestTimeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialTLSContext:    func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}}
	reply, err := client.Do(request)
	if err != nil {
		return g, err
	}
	defer reply.Body.Close()
	data, err := io.ReadAll(io.LimitReader(reply.Body, maxReplyBytes))
	if err != nil {
		return g, err
	}
	switch text := strings.TrimSpace(string(data)); reply.StatusCode {
	case http.StatusOK:
		err = json.Unmarshal(data, &g)
		return g, err
	case http.StatusForbidden:
		if reply.Header.Get(detailHeader) == detailNameBusy {
			return g, NameBusy{Refusal(text)}
		}
		return g, Refusal(text)
	case http.StatusPreconditionFailed:
		return g, NameInUse{Refusal(text)}
	case http.StatusConflict:
		if reply.Header.Get(detailHeader) == detailRevoked {
			return g, ErrRevoked
		}
		return g, ErrUnknown
	case http.StatusGone:
		return g, ErrRemoved
	default:
		return g, fmt.Errorf("%s: %s", reply.Status, text)
	}
}
