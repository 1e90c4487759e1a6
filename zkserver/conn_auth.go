package zkserver

import (
	"crypto"
	"crypto/hmac"
	_ "crypto/md5" // the blank imports register the values of Config.DigestHash
	_ "crypto/sha1"
	_ "crypto/sha256"
	_ "crypto/sha3"
	_ "crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

const (
	schemeDigest = "digest"
	schemeIP     = "ip"
	schemeSASL   = "sasl"
	schemeX509   = "x509"
	schemeSuper  = "super" // bypasses all ACLs; clients cannot request this scheme
)

// These ops handle an auth request that fails or cannot be decoded.
var (
	authFailed = &op{read: rejectAuth, zxid: zeroZxid}
	badAuth    = &op{read: closeWithoutReply}
)

// authRequired rejects a request from a client that has not authenticated as Config.EnforceAuth
// requires. Apache ZooKeeper uses this SASL error code for every scheme.
var authRequired = &op{kind: isLast, zxid: zeroZxid, read: func(_ *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) {
	return b, wire.SessionClosedRequireSASLAuth
}}

// aclSkipped is the identity that Config.SkipACL gives to every connection. It cannot collide with
// a real super user's identity, whose ID is either empty (digest scheme) or a certificate subject
// that contains "=".
var aclSkipped = tree.ID{Scheme: schemeSuper, ID: "skipACL"}

// addrIdentity returns the identity in the "ip" scheme that every connection starts with.
func addrIdentity(addr netip.Addr) []tree.ID {
	if !addr.IsValid() {
		return nil
	}
	return []tree.ID{{Scheme: schemeIP, ID: addr.WithZone("").String()}}
}

// hasRequiredAuth reports whether the connection has an identity that satisfies Config.EnforceAuth.
// It needs no lock, because it runs on readLoop, the only goroutine that adds identities.
func (c *conn) hasRequiredAuth() bool {
	schemes := c.srv.cfg.EnforceAuth
	return len(schemes) == 0 || slices.ContainsFunc(c.ids, func(id tree.ID) bool { return slices.Contains(schemes, id.Scheme) })
}

// auth answers an auth request. If authentication fails, the connection is closed after the reply.
// If the request cannot be decoded, the connection is closed without a reply.
func (c *conn) auth(xid int32, o *op, body []byte) (more bool, err error) {
	var q wire.AuthRequest
	if wire.Decode(body, &q) != nil {
		return false, c.serve(xid, badAuth, nil)
	}
	if !c.authenticate(&q) {
		c.srv.stats.AuthFailed.Add(1)
		return false, c.serve(xid, authFailed, nil)
	}
	return true, c.serve(xid, o, nil)
}

// authenticate adds the identity from an auth request to the connection, and reports whether the
// request was valid.
func (c *conn) authenticate(q *wire.AuthRequest) bool {
	switch q.Scheme {
	case schemeDigest:
		return q.Auth != nil && !c.srv.cfg.NoDigest && c.authenticateDigest(string(q.Auth))
	case schemeIP:
		return c.addr.IsValid() // newConn has added the identity
	case schemeX509:
		return c.certificate() != nil // the handshake has added the identity
	default:
		c.log.Warn().Str("scheme", strconv.Quote(q.Scheme[:min(len(q.Scheme), 32)])).Msg("authentication refused")
		return false
	}
}

// authenticateDigest accepts any user and password, up to the connection's identity limits. The
// resulting identity grants access only to znodes whose ACL lists it.
func (c *conn) authenticateDigest(secret string) bool {
	id := digestID(c.srv.cfg.DigestHash, secret)
	isSuper := hmac.Equal([]byte(id), []byte(c.srv.cfg.SuperDigest))
	if isSuper && !c.addIdentity(tree.ID{Scheme: schemeSuper}) {
		return false
	}
	return c.addIdentity(tree.ID{Scheme: schemeDigest, ID: id})
}

// addCertIdentity adds the identity of the client's certificate, if there is one. If it returns
// false, the caller must close the connection.
func (c *conn) addCertIdentity() bool {
	cert := c.certificate()
	if cert == nil {
		return true
	}
	name, err := certs.Subject(cert.RawSubject)
	if err != nil {
		c.log.Warn().Err(err).Msg("certificate refused")
		return false
	}
	if name == c.srv.cfg.SuperX509 && name != "" && !c.addIdentity(tree.ID{Scheme: schemeSuper, ID: name}) {
		return false
	}
	return c.addIdentity(tree.ID{Scheme: schemeX509, ID: name})
}

// certificate returns the client's certificate, or nil if there is none or Config.X509 is off.
func (c *conn) certificate() *x509.Certificate {
	secure, ok := c.nc.(interface{ ConnectionState() tls.ConnectionState })
	if !ok || !c.srv.cfg.X509 {
		return nil
	}
	chain := secure.ConnectionState().PeerCertificates
	if len(chain) == 0 {
		return nil
	}
	return chain[0]
}

// addIdentity adds id to the connection. It returns false, and changes nothing, if id is too long
// or the connection has too many identities.
func (c *conn) addIdentity(id tree.ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(c.ids, id) {
		return true
	}
	if len(c.ids) >= maxIdentities || len(id.ID) > maxIdentityBytes {
		return false
	}
	ids := append(slices.Clip(c.ids), id)
	set := command.AppendIdentities(nil, ids)
	if len(set) > maxIdentitiesBytes {
		return false
	}
	c.ids, c.identities = ids, set
	return true
}

// digestID converts "user:password" to the form used in ACLs: the user name and the unsalted hash
// of the whole string. It matches ZooKeeper's DigestAuthenticationProvider.generateDigest.
func digestID(hash crypto.Hash, secret string) string {
	user, _, _ := strings.Cut(secret, ":")
	h := hash.New()
	h.Write([]byte(secret))
	return user + ":" + base64.StdEncoding.EncodeToString(h.Sum(nil))
}
