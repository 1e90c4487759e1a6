package access

import (
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// A master's file has a second certificate for the same key, with which it serves the HTTP API. The
// main certificate cannot be used: if it permitted server authentication too, the members of an
// ensemble would accept the master as a member.
const (
	apiBlockType  = "MW API CERTIFICATE"
	apiCommonName = "mw-api"
)

// Apple's clients reject a server certificate that is valid for more than 825 days, even from a private CA. A file
// that can serve the API therefore has a series of overlapping certificates, which together last as long as the
// file.
//
// The block type omits the word CERTIFICATE. Apache ZooKeeper can use a server's file as its key store, and it
// presents every block that has this word in its type.
const (
	seriesBlockType = "MW API SERIES"
	seriesStep      = 730 * 24 * time.Hour
	seriesLifetime  = 790 * 24 * time.Hour
)

// issuerBlockType holds the intermediate certificate that signs the series from the second rotation on. GnuTLS
// looks for a trusted CA only at the last link of a chain, unless the chain contains a trusted certificate whose
// subject is also its issuer. That cannot be the current CA, because OpenSSL would stop there and never reach the
// links. So both the chain and [File.CACertificates] contain this intermediate. It has the CA's name and key, but
// another key identifier, which makes OpenSSL continue.
const issuerBlockType = "MW API ISSUER"

// agentBlockType holds a copy of a server's certificate that the intermediate has signed, for the agent's port. That
// port cannot use the series, because joining hosts require a server's name.
const agentBlockType = "MW AGENT LEAF"

// maxAgentChain is the longest chain that Java's clients accept by default, even from a CA that they trust.
const maxAgentChain = 10

// A link is the cross-signed CA certificate of a finished rotation. The API and the agent present the links, newest
// first, so that clients with an earlier CA can verify them. Links grant nothing to the holders of earlier access files.
// ZooKeeper's ports present none, because each of their clients has the current CA in its access file.
const (
	linkBlockType = "MW AUTHORITY LINK"
	maxLinks      = 16
)

func (d document) links() []*pem.Block {
	return slices.DeleteFunc(slices.Clone(d.blocks), func(b *pem.Block) bool { return b.Type != linkBlockType })
}

// apiIssuer returns the certificate for issuerBlockType, or nil if the API presents fewer than two links.
func (a *Authority) apiIssuer() (*x509.Certificate, error) {
	if len(a.links) == 0 || len(a.links) == 1 && a.crossSigned == nil {
		return nil, nil
	}
	id := sha256.Sum256(a.root.Raw)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), RawSubject: a.root.RawSubject, SubjectKeyId: id[:20], AuthorityKeyId: a.root.SubjectKeyId,
		NotBefore: a.root.NotBefore, NotAfter: a.root.NotAfter,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: a.root.KeyUsage,
	}
	// Without a source of randomness, the signature is deterministic (RFC 6979). All files need the same bytes.
	der, err := x509.CreateCertificate(nil, template, a.root, a.key.Public(), a.key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// apiBlocks returns the blocks that a file needs to verify the HTTP API, and to serve it if its role permits that.
func (a *Authority) apiBlocks(key crypto.Signer, r Request, now time.Time) (blocks []*pem.Block, err error) {
	issuer, err := a.apiIssuer()
	switch {
	case err != nil:
		return nil, err
	case issuer == nil:
		issuer = a.root
	default:
		blocks = append(blocks, &pem.Block{Type: issuerBlockType, Bytes: issuer.Raw})
	}
	if r.Role < task.RoleMaster {
		return blocks, nil
	}
	add := func(blockType string, template, parent *x509.Certificate) error {
		c, err := sign(template, parent, key.Public(), a.key)
		if err == nil {
			blocks = append(blocks, &pem.Block{Type: blockType, Bytes: c.Raw})
		}
		return err
	}
	whole := a.template(r, now, true)
	if r.Role == task.RoleMaster {
		if err := add(apiBlockType, whole, a.root); err != nil {
			return nil, err
		}
	}
	if r.Role == task.RoleServer && issuer != a.root {
		if err := add(agentBlockType, a.template(r, now, false), issuer); err != nil {
			return nil, err
		}
	}
	for start := now; start.Before(whole.NotAfter); start = start.Add(seriesStep) {
		part := a.template(r, start, true)
		if end := start.Add(seriesLifetime); end.Before(part.NotAfter) {
			part.NotAfter = end
		}
		if err := add(seriesBlockType, part, issuer); err != nil {
			return nil, err
		}
	}
	return append(blocks, a.links...), nil
}

// APICertificate returns the certificate with which a master serves HTTPS at this time. The result is false if
// the file has none, for example because an older version issued it.
func (f *File) APICertificate() (tls.Certificate, bool) { return f.apiCertificateAt(time.Now()) }

func (f *File) apiCertificateAt(now time.Time) (tls.Certificate, bool) {
	if len(f.certs) == 0 {
		return tls.Certificate{}, false
	}
	leaf := f.certs[0]
	if f.apiCert != nil {
		leaf = f.apiCert
	}
	for i, c := range f.apiSeries {
		if i == 0 || !now.Before(c.NotBefore.Add(backdate)) {
			leaf = c
		}
	}
	chain := [][]byte{leaf.Raw}
	if f.apiIssuer != nil && len(f.apiSeries) > 0 {
		chain = append(chain, f.apiIssuer.Raw)
	}
	for _, c := range f.certs[1:] {
		chain = append(chain, c.Raw)
	}
	for _, link := range f.links {
		chain = append(chain, link.Bytes)
	}
	return tls.Certificate{Certificate: chain, PrivateKey: f.key, Leaf: leaf}, slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
}

// AgentCertificate returns the certificate with which the agent of "mw cluster" serves HTTPS. The chain includes the
// roots, because a joining host has only the hash of one. The file must be a server's [X509] file.
func (f *File) AgentCertificate() tls.Certificate {
	head := f.certs
	if f.agentCert != nil && f.apiIssuer != nil {
		head = slices.Concat([]*x509.Certificate{f.agentCert, f.apiIssuer}, f.certs[1:])
	}
	cert := tls.Certificate{PrivateKey: f.key, Leaf: head[0]}
	for _, c := range head {
		cert.Certificate = append(cert.Certificate, c.Raw)
	}
	for _, link := range f.links {
		if len(cert.Certificate)+len(f.roots) < maxAgentChain {
			cert.Certificate = append(cert.Certificate, link.Bytes)
		}
	}
	for _, c := range f.roots { // They come last, because OpenSSL stops at a root.
		cert.Certificate = append(cert.Certificate, c.Raw)
	}
	return cert
}

// CACertificates returns the authority's certificates in PEM format, with the current CA first. They are not secret.
func (f *File) CACertificates() (text []byte) {
	for _, c := range append(slices.Clip(f.roots), f.apiIssuer) {
		if c != nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
		}
	}
	return text
}

// loadAPICertificate reads the valid certificates for the API. It needs the file's key and roots.
func (f *File) loadAPICertificate(d document) {
	f.links = d.links()
	for _, block := range d.blocks {
		if !slices.Contains([]string{apiBlockType, seriesBlockType, issuerBlockType, agentBlockType}, block.Type) {
			continue
		}
		switch c, err := x509.ParseCertificate(block.Bytes); {
		case err != nil:
		case block.Type == issuerBlockType && signedByAny(c, f.roots):
			f.apiIssuer = c
		case block.Type == seriesBlockType && matchesKey(c, f.key):
			f.apiSeries = append(f.apiSeries, c)
		case block.Type == apiBlockType && matchesKey(c, f.key):
			f.apiCert = c
		case block.Type == agentBlockType && matchesKey(c, f.key):
			f.agentCert = c
		}
	}
}
