package certexpiry

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"
)

// This file determines when the certificates in a PEM file expire.

// ReadChain returns the certificate whose expiry makes a PEM file unusable, or nil.
func ReadChain(path string) *x509.Certificate {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // reading a pipe would block
		return nil
	}
	text, _ := os.ReadFile(path)
	var certs []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); block.Type == "CERTIFICATE" && err == nil {
			certs = append(certs, c)
		}
	}
	if len(certs) == 0 {
		return nil
	}
	return limiting(certs)
}

// limiting returns the certificate of a chain that expires first. For a bundle of CAs, it returns the CA that expires
// last, because bundles keep CAs that were replaced.
func limiting(certs []*x509.Certificate) *x509.Certificate {
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	if certs[0].IsCA {
		return slices.MaxFunc(certs, byExpiry)
	}
	chain := []*x509.Certificate{certs[0]}
	for len(chain) < len(certs) {
		issuers := slices.DeleteFunc(slices.Clone(certs[1:]), func(c *x509.Certificate) bool {
			return !bytes.Equal(c.RawSubject, chain[len(chain)-1].RawIssuer)
		})
		if len(issuers) == 0 {
			break
		}
		chain = append(chain, slices.MaxFunc(issuers, byExpiry))
	}
	return slices.MinFunc(chain, byExpiry)
}
