package access

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"slices"
)

// A master's file has a second certificate for the same key, with which it serves the HTTP API. The
// main certificate cannot be used: if it permitted server authentication too, the members of an
// ensemble would accept the master as a member. Older versions ignore the second certificate's block.
const (
	apiBlockType  = "MW API CERTIFICATE"
	apiCommonName = "mw-api"
)

// A link is the cross-signed CA certificate of a finished rotation. The API presents the links, newest first, so
// that clients with an earlier CA can verify it. Links grant nothing to the holders of earlier access files.
const (
	linkBlockType = "MW AUTHORITY LINK"
	maxLinks      = 16
)

func (d document) links() []*pem.Block {
	return slices.DeleteFunc(slices.Clone(d.blocks), func(b *pem.Block) bool { return b.Type != linkBlockType })
}

// APICertificate returns the certificate with which a master serves HTTPS. The result is false if
// the file has none, for example because an older version issued it.
func (f *File) APICertificate() (tls.Certificate, bool) {
	if len(f.certs) == 0 {
		return tls.Certificate{}, false
	}
	leaf := f.certs[0]
	if f.apiCert != nil {
		leaf = f.apiCert
	}
	chain := [][]byte{leaf.Raw}
	for _, c := range f.certs[1:] {
		chain = append(chain, c.Raw)
	}
	for _, link := range f.links {
		chain = append(chain, link.Bytes)
	}
	return tls.Certificate{Certificate: chain, PrivateKey: f.key, Leaf: leaf}, slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
}

// CACertificates returns the authority's certificates in PEM format. They are not secret.
func (f *File) CACertificates() (text []byte) {
	for _, root := range f.roots {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Raw})...)
	}
	return text
}

// loadAPICertificate reads the second certificate, if the file has a valid one.
func (f *File) loadAPICertificate(d document) {
	f.links = d.links()
	for _, block := range d.blocks {
		if block.Type != apiBlockType {
			continue
		}
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && matchesKey(c, f.key) {
			f.apiCert = c
		}
	}
}
